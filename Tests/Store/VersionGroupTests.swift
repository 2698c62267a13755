// Goal: reduced and empty versions are never committed without a refused version that may have overwritten them.
// Method: one store serves its history to another, which refuses one version of it.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol
@testable import PatinaStore

@Suite struct VersionGroupTests {
    private static let items = "CREATE TABLE items (id INTEGER PRIMARY KEY, name, size);"
    private static let jobs = "CREATE TABLE jobs (id INTEGER PRIMARY KEY, n);"

    /// A reader that refuses changes of job 1 for the cause, and the writer that has that job.
    private func stores(_ harness: StoreHarness, _ cause: RefusedChunk.Cause) throws -> (writer: Store, reader: Store) {
        let writer = try harness.store(1, schema: Self.items + Self.jobs, retention: .seconds(60))
        var options = writer.options
        (options.identity, options.limits.waitingVersions) = (harness.actor(2), 0)
        let reader = try Store(.memory(name: "\(harness.name)-reader"), options: options)
        _ = try reader.applySchema([SchemaFile(path: "s", text: cause == .deferralLimit ? Self.items : Self.items + Self.jobs)])
        let inserted = try writer.run("INSERT INTO jobs VALUES (1, 0)").chunks
        if cause != .deferralLimit { reader.take(inserted) }
        if cause == .forgottenDeletion {
            try reader.run("DELETE FROM jobs")
            harness.clock.nanoseconds += 100_000_000_000
            for task in [MaintenanceTask.clocks, .tombstones] { while try reader.maintain(task) {} }
        }
        if cause == .unknownPause { _ = try writer.pause("jobs", host: "writer") }
        return (writer, reader)
    }

    private func offer(from first: UInt64, of writer: Store, to reader: Store) throws -> [RefusedChunk] {
        let served = try writer.serve([.versions(writer.actor, first...writer.ledger.head(of: writer.actor))])
        guard case .applied(_, let refused) = reader.perform(.apply(chunks: served.chunks, empties: served.empties)) else {
            throw StoreError.closed
        }
        return refused
    }

    @Test(
        "version groups: a refused version takes the reduced and empty versions with it, and not the independent ones (cause)",
        arguments: [.deferralLimit, .forgottenDeletion, .unknownPause] as [RefusedChunk.Cause])
    func withheld(cause: RefusedChunk.Cause) throws {
        let (writer, reader) = try stores(StoreHarness("group-\(cause)"), cause)
        defer { for store in [writer, reader] { store.close() } }
        let first = writer.ledger.head(of: writer.actor) + 1
        let overwritten = try writer.run("INSERT INTO items VALUES (1, 'a', 1)").chunks + writer.run("UPDATE items SET size = 2").chunks
        try writer.run("UPDATE items SET name = 'b', size = 3", "UPDATE jobs SET n = 1")
        try writer.run("INSERT INTO items VALUES (2, 'free', 1)")

        #expect(try offer(from: first, of: writer, to: reader).map { [$0.id.version: $0.cause] } == [[first + 2: cause]])
        #expect((0..<4).map { reader.ledger.isComplete(writer.actor, first + $0) } == [false, false, false, true])
        reader.take(overwritten)
        #expect(try reader.text("SELECT name || size FROM items ORDER BY id") == ["a2", "free1"])
    }

    @Test("version groups: later versions of the same writer do not depend on a refused one")
    func later() throws {
        let (writer, reader) = try stores(StoreHarness("group-later"), .forgottenDeletion)
        defer { for store in [writer, reader] { store.close() } }
        for sql in ["UPDATE jobs SET n = 1", "INSERT INTO items VALUES (1, 'a', 1)", "UPDATE items SET name = 'b'"] { try writer.run(sql) }
        #expect(try offer(from: 2, of: writer, to: reader).map(\.id.version) == [2])
        #expect(try reader.text("SELECT name || size FROM items") == ["b1"])
    }
}
