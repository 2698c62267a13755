import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

/// What an operator sees of changes that no table shows, beside a store that goes on writing.
@Suite struct DatabaseInspectionTests {
    @Test("database look: what waits and what breaks a CHECK is listed while the file is in use, and when it is not")
    func lists() throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "patina-look-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let path = folder.appending(path: "state.db").path
        let writer = try StoreHarness("look").store(
            1, schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, a, b); CREATE TABLE u (id INTEGER PRIMARY KEY)")
        defer { writer.close() }
        let store = try Store(.file(path), options: StoreOptions())
        let text = "CREATE TABLE t (id INTEGER PRIMARY KEY, a NOT NULL DEFAULT 0, b CHECK (b < 10))"
        _ = try store.applySchema([SchemaFile(path: "s", text: text)])
        #expect(try DatabaseLook.unapplied(path: path) == [])
        store.take(try writer.run("INSERT INTO t VALUES (1, NULL, 1), (2, 2, 20)").chunks + writer.run("INSERT INTO u VALUES (1)").chunks)
        let held = UnappliedChange(
            table: "t", key: "1", column: "a", reason: "NOT NULL constraint failed: t.a", actor: writer.actor, version: 1, bytes: 3)
        for _ in 0..<2 {
            let found = try DatabaseLook.unapplied(path: path)
            #expect(found.first == held)
            #expect(found.map(\.table) == ["t", nil] && found.last?.version == 2)
            #expect(
                try DatabaseLook.violations(path: path).map { "\($0.table) \($0.key): \($0.reason)" } == [
                    "t 2: CHECK constraint failed: b < 10"
                ])
            store.close()
        }
        #expect(throws: StoreError.self) { try DatabaseLook.unapplied(path: path + "-none") }
    }
}
