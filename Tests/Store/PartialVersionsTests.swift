import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite("Partial versions")
struct PartialVersionsTests {
    private static let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, v)"

    /// Versions of ten chunks with about 1,000 bytes each.
    private func versions(_ harness: StoreHarness, _ count: Int) throws -> [[Chunk]] {
        let writer = try harness.store(1, schema: Self.schema, chunkBytes: 1_000)
        defer { writer.close() }
        return try (0..<count).map { version in
            let rows = (1...10).map { "(\(version * 10 + $0), zeroblob(900))" }.joined(separator: ", ")
            return try writer.run("INSERT INTO t VALUES \(rows)").chunks
        }
    }

    private func refused(_ store: Store, _ chunks: [Chunk]) -> [ChunkID]? {
        guard case .applied(_, let refused) = store.perform(.apply(chunks: chunks, empties: [])) else { return nil }
        return refused.map(\.id)
    }

    @Test("partial versions: none begins beyond the limit, and it is accepted once there is space")
    func bound() throws {
        let harness = StoreHarness("partial-bound")
        let versions = try versions(harness, 3)
        var options = StoreOptions()
        options.simulated = true
        options.identity = harness.actor(2)
        options.partialBytes = 5_500
        let reader = try Store(.memory(name: "partial-bound-reader"), options: options)
        defer { reader.close() }
        _ = try reader.applySchema([SchemaFile(path: "s", text: Self.schema)])
        let (dead, late, small) = (versions[0], versions[1], versions[2])
        #expect(refused(reader, Array(dead[..<5])) == [])
        #expect(refused(reader, [late[0]]) == [late[0].id])
        #expect(reader.ledger[late[0].id.actor]?.partials[2] == nil)
        // A complete version needs no buffer space.
        #expect(refused(reader, small) == [])
        // A version that has begun continues, and frees space.
        #expect(refused(reader, Array(dead[5...])) == [])
        #expect(refused(reader, [late[0]]) == [])
        #expect(refused(reader, Array(late[1...])) == [])
        #expect(try reader.text("SELECT count(*) FROM t") == ["30"])
        try reader.expectSound()
    }

    @Test("partial versions: opening the database takes the oldest away, and they can come again")
    func opening() throws {
        let harness = StoreHarness("partial-opening")
        let versions = try versions(harness, 3)
        let directory = FileManager.default.temporaryDirectory.appendingPathComponent("patina-store-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: directory) }
        var options = StoreOptions()
        let location = StoreLocation.file(directory.appendingPathComponent("db").path)
        let first = try Store(location, options: options)
        _ = try first.applySchema([SchemaFile(path: "s", text: Self.schema)])
        for version in versions { first.take(Array(version[..<5])) }
        first.close()
        options.partialBytes = 11_000
        let reader = try Store(location, options: options)
        defer { reader.close() }
        #expect(reader.ledger[versions[0][0].id.actor]?.partials.keys.map { $0 } == [3])
        for version in versions { reader.take(version) }
        #expect(try reader.text("SELECT count(*) FROM t") == ["30"])
        try reader.expectSound()
    }
}
