// Goal: what a released build stored opens whole in every later one, and goes on.
// Method: Tests/Released has, for each release, files that it left and the rows that all of them hold. Tests work on unpacked copies.

import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct ReleasedTests {
    /// The folders of Tests/Released.
    static let releases = ["4660e67", "f7fdc83", "ffa9591c", "c1130ce5", "ab1d7fcf", "b6794d96", "711884df"]

    /// A copy of what a release left, and the rows that it held.
    private final class Files {
        private let folder = FileManager.default.temporaryDirectory.appending(path: "patina-released-\(UUID().uuidString)")
        /// By table, in the order of their texts; each a JSON array.
        let rows: [String: [String]]

        init(_ release: String) throws {
            let kept = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../Released/\(release)")
            rows = try FileManager.default.contentsOfDirectory(at: kept.appending(path: "rows"), includingPropertiesForKeys: nil)
                .reduce(into: [:]) { rows, file in
                    rows[file.deletingPathExtension().lastPathComponent] =
                        try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map(String.init).sorted()
                }
            try FileManager.default.copyItem(at: kept.appending(path: "databases"), to: folder)
            let unpacking = Process()
            unpacking.executableURL = URL(filePath: "/usr/bin/env")
            unpacking.arguments = ["gzip", "-dr", folder.path]
            try unpacking.run()
            unpacking.waitUntilExit()
            try #require(unpacking.terminationStatus == 0)
        }

        deinit { try? FileManager.default.removeItem(at: folder) }

        func path(_ name: String) -> String { folder.appending(path: name).path }
    }

    private func open(_ path: String) throws -> Store {
        var options = StoreOptions()
        options.cacheKiB = 2_048
        return try Store(.file(path), options: options)
    }

    /// Every row of the tables that `Files.rows` has, as it has them. Those of services are the concern of agents.
    private func rows(_ store: Store) throws -> [String: [String]] {
        try store.catalog.tables.filter { !$0.name.hasPrefix("consul_") }.reduce(into: [:]) { rows, table in
            rows[table.name] = try store.rows("SELECT * FROM \(quoted(table.name))").map { row in
                "[" + row.map(Self.json).joined(separator: ",") + "]"
            }.sorted()
        }
    }

    private static func json(_ value: Value) -> String {
        switch value {
        case .null: "null"
        case .integer(let number): "\(number)"
        case .real(let number): "\(number)"
        case .text(let bytes):
            "\"" + String(decoding: bytes, as: UTF8.self).replacing("\"", with: "\\\"").replacing("\0", with: "\\u0000") + "\""
        case .blob(let bytes): "[" + bytes.map { "\($0)" }.joined(separator: ",") + "]"
        }
    }

    /// Expects all rows and a sound database; writes, and expects the write to be there when the database is opened again.
    private func expectWhole(_ path: String, _ files: Files) throws {
        let store = try open(path)
        defer { store.close() }
        #expect(store.damagedLog == nil)
        #expect(try rows(store) == files.rows)
        try store.expectSound()
        let head = store.ledger.head(of: store.actor)
        let version = try #require(try store.run("INSERT INTO numbers VALUES (900000, 1, 'new')").version)
        #expect(version > head)
        try store.expectSound()
        store.close()

        let again = try open(path)
        defer { again.close() }
        #expect(again.actor == store.actor)
        var expected = files.rows
        expected["numbers"] = (expected["numbers", default: []] + ["[900000,1,\"new\"]"]).sorted()
        #expect(try rows(again) == expected)
        again.close()
        #expect(try DatabaseCheck.run(path: path).violations == [])
    }

    @Test("released: a database opens whole after a clean stop and after a kill", arguments: releases, ["stopped", "killed"])
    func database(release: String, state: String) throws {
        let files = try Files(release)
        let path = files.path("\(state)/state.db")
        let found = try DatabaseCheck.run(path: path)
        #expect(found.violations == [])
        #expect(try DatabaseLook.unapplied(path: path) == [])
        #expect(found.head > 0, "the node that wrote it is not the one that opens it")
        try expectWhole(path, files)
    }

    @Test("released: a backup is restored whole, as somebody new and in place of the database that it was made of", arguments: releases)
    func backup(release: String) throws {
        let files = try Files(release)
        #expect(try Backup.restore(files.path("backup.db"), to: files.path("new.db"), as: .fresh).actor == nil)
        try expectWhole(files.path("new.db"), files)
        let actor = try DatabaseCheck.run(path: files.path("stopped/state.db")).actor
        #expect(try Backup.restore(files.path("backup.db"), to: files.path("stopped/state.db"), as: .ofDatabase).actor == actor)
        try expectWhole(files.path("stopped/state.db"), files)
    }
}
