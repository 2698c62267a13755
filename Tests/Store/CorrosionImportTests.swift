// Goal: a database of Corrosion goes on with the clocks that it had, and what no version can carry is not lost.
// Method: the file of a real agent (Vectors/corrosion) is opened as it is, or after a change by hand; a new node then asks it for all.

import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct CorrosionImportTests {
    private static let vectors = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Vectors/corrosion")
    private static let own = "3ec959b5847b465e83849407b8e76146"
    private let folder: DatabaseFolder

    init() throws { folder = try DatabaseFolder() }

    private func takeOver(after changes: String...) throws -> Store {
        try FileManager.default.copyItem(atPath: Self.vectors.appending(path: "agent.db.gz").path, toPath: folder.path + ".gz")
        let unpacking = try Process.run(URL(filePath: "/usr/bin/env"), arguments: ["gzip", "-d", folder.path + ".gz"])
        unpacking.waitUntilExit()
        let connection = try Connection.beside(.file(folder.path))
        for change in changes { try connection.execute(change) }
        connection.close()
        let store = try folder.open()
        try store.expectSound()
        return store
    }

    /// Merges everything that a store has, as sync would.
    private func sync(from server: Store, to client: Store) throws {
        var wants = server.ledger.actors.map { ReadRequest.Want.versions($0, 1...server.ledger.head(of: $0)) }
        while !wants.isEmpty {
            let answer = try server.serve(wants)
            client.take(answer.chunks, answer.empties)
            wants = answer.remaining
        }
        try client.finishUpkeep()
        try client.expectSound()
    }

    private func expectServesAll(_ store: Store, _ name: String) throws {
        let schema = try store.text("SELECT sql FROM sqlite_schema WHERE name IN ('services', 'routes', 'flags')").joined(separator: ";")
        let new = try StoreHarness("import-\(name)").store(schema: schema)
        try sync(from: store, to: new)
        #expect(try new.clockedCells() == store.clockedCells())
    }

    /// As the lines of agent-changes.txt.
    private func changes(of store: Store) throws -> [String] {
        try store.clockedCells().map { cell in
            "\(cell.table)|\(cell.key)|\(cell.column)|\(text(of: cell.value))|\(cell.columnVersion)|\(cell.version)|\(cell.site)|"
                + "\(cell.causalLength)|\(cell.sequence)"
        }.sorted()
    }

    private func recordedChanges() throws -> [String] {
        try String(contentsOf: Self.vectors.appending(path: "agent-changes.txt"), encoding: .utf8).split(separator: "\n").map(String.init)
            .sorted()
    }

    @Test("import: the file of a real agent keeps every clock, its actor, heads, gaps, pieces and members")
    func recorded() throws {
        let store = try takeOver()
        defer { store.close() }
        #expect(try changes(of: store) == recordedChanges())
        #expect(store.actor.hexadecimal == Self.own)
        let behind = try #require(store.ledger[ActorID(high: 0x0D0D_0D0D_0D0D_0D0D, low: 0x0D0D_0D0D_0D0D_0D0D)])
        #expect(behind.complete.ranges == [1...1, 4...4])
        #expect(behind.partials[5]?.received.ranges == [0...1, 3...3])
        #expect(try store.members().map(\.address.description) == ["127.0.0.1:27720", "127.0.0.1:27730"])
        #expect(try store.text("SELECT name FROM sqlite_schema WHERE name LIKE '%crsql%' OR name LIKE '%corro%'") == [])
        #expect(store.notes.count == 1 && store.notes[0].contains("db.corrosion"))
        try expectServesAll(store, "recorded")
        #expect(try store.run("INSERT INTO services (id) VALUES ('never seen')").version == 10)
        #expect(try store.clockedCells().contains { $0.version == 10 && $0.causalLength == 3 })
    }

    @Test(
        "import: clocks that no version can carry move to a new one, and win what they won",
        arguments: [
            "UPDATE services__crsql_clock SET db_version = 0 WHERE site_id = 0", "UPDATE routes__crsql_clock SET seq = 0",
            "UPDATE services__crsql_clock SET seq = 1 WHERE site_id = 0 AND db_version = 1",
            // As with cr-sqlite 0.16.
            "DROP TABLE crsql_db_versions",
        ])
    func reissued(change: String) throws {
        let store = try takeOver(after: change, "DELETE FROM __corro_seq_bookkeeping")
        defer { store.close() }
        func withoutOrigin(_ line: String) -> [Substring] {
            let fields = line.split(separator: "|", omittingEmptySubsequences: false)
            return fields[...4] + [fields[7]]
        }
        #expect(try changes(of: store) != recordedChanges())
        #expect(try changes(of: store).map(withoutOrigin) == recordedChanges().map(withoutOrigin))
        let new = try StoreHarness("import-\(change)").store(
            schema: store.text("SELECT sql FROM sqlite_schema WHERE name IN ('services', 'routes', 'flags')").joined(separator: ";"))
        try sync(from: store, to: new)
        #expect(try changes(of: new).map(withoutOrigin) == recordedChanges().map(withoutOrigin))
    }

    @Test("import: a row without a clock reaches others, with cells that lose against any")
    func withoutClock() throws {
        let store = try takeOver(after: "DELETE FROM services__crsql_clock WHERE key = 2", "DELETE FROM flags__crsql_clock WHERE key = 1")
        defer { store.close() }
        #expect(try store.clockedCells().filter { $0.version == 10 }.map(\.columnVersion) == [1, 0, 0, 0, 0, 0])
        try expectServesAll(store, "without-clock")
    }

    @Test("import: a backup of Corrosion gets an actor of its own")
    func backup() throws {
        let renumber = ["services", "routes", "flags"].map { "UPDATE \($0)__crsql_clock SET site_id = 9 WHERE site_id = 0" }
        let store = try takeOver(
            after: "DROP TRIGGER crsql_site_id_update_trig", "UPDATE crsql_site_id SET ordinal = 9 WHERE ordinal = 0", renumber[0],
            renumber[1], renumber[2])
        defer { store.close() }
        #expect(store.actor.hexadecimal != Self.own)
        #expect(try changes(of: store) == recordedChanges())
    }

    @Test("import: a deletion that has a hash alone finds its row, before or after it", arguments: [true, false])
    func hashedDeletion(isRowFirst: Bool) throws {
        let harness = StoreHarness("import-hashed-\(isRowFirst)")
        let schema = "CREATE TABLE t (k TEXT NOT NULL PRIMARY KEY, v)"
        let (writer, store, third) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema), harness.actor(3))
        // More rows than one step of the search looks at.
        let rows = try writer.run(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 600) INSERT INTO t SELECT 'k' || i, i FROM n")
        let key = HashedKey.make(hash: HashedKey.hash(of: PackedKey.encode([.text(Array("k99".utf8))])))
        let deletion = RowChange(table: 0, key: key, causalLength: 2, sentinel: .init(columnVersion: 2, sequence: 0), cells: [])
        let chunk = Chunk(
            id: try #require(ChunkID(actor: third, version: 1, sequences: 0...0, lastSequence: 0)), timestamp: .zero,
            body: ChangesetCodec.encode(Changeset(tables: [.init(name: "t", columns: [])], rows: [deletion])))
        for chunks in isRowFirst ? [rows.chunks, [chunk]] : [[chunk], rows.chunks] {
            store.take(chunks)
            try store.finishUpkeep()
        }
        try sync(from: store, to: writer)
        for node in [store, writer] { #expect(try node.text("SELECT count(*), sum(k = 'k99') FROM t") == ["599|0"]) }
        writer.take(try store.run("INSERT INTO t VALUES ('k99', 'again')").chunks)
        #expect(try writer.text("SELECT v FROM t WHERE k = 'k99'") == ["again"])
        try store.expectSound()
    }

    @Test("import: the hash is that of libxxhash, for every kind of length")
    func hash() throws {
        let library = try #require(dlopen("libxxhash.so.0", RTLD_NOW))
        defer { dlclose(library) }
        // Two numbers of 64 bits, the low one first, come back as those of `lldiv` do.
        typealias Function = @convention(c) (UnsafeRawPointer, Int) -> lldiv_t
        let theirs = unsafeBitCast(try #require(dlsym(library, "XXH3_128bits")), to: Function.self)
        for count in Array(1...330) + [1_023, 1_024, 1_025, 1_088, 1_089, 2_048, 2_049, 5_000] {
            let input = (0..<count).map { UInt8(truncatingIfNeeded: (($0 + count) * 2_654_435_761) >> 11) }
            let (ours, expected) = (XXH3.hash128(input), theirs(input, count))
            #expect([ours.low, ours.high] == [expected.quot, expected.rem].map { UInt64(bitPattern: $0) }, "\(count) bytes")
        }
    }
}
