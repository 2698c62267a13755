import Testing

@testable import PatinaCore
@testable import PatinaProtocol
@testable import PatinaStore

/// What a store notes while it merges, and what it does with quarantined work.
@Suite("Quarantined merges")
final class QuarantineTests {
    private static let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, v)"
    private let note = UnsafeMutablePointer<UInt64>.allocate(capacity: 4)

    deinit { note.deallocate() }

    private func stores(_ name: String, schema: String = schema, chunkBytes: Int = 16_384) throws -> (writer: Store, guarded: Store) {
        let harness = StoreHarness("quarantine-\(name)")
        let guarded = try harness.store(2, schema: schema)
        note.initialize(repeating: 0, count: 4)
        guarded.guardMerges(note: note) {}
        return (try harness.store(1, schema: Self.schema, chunkBytes: chunkBytes), guarded)
    }

    private func policy(_ quarantined: GuardedWork..., isIsolating: Bool = false) -> MergePolicy {
        var policy = MergePolicy()
        (policy.quarantined, policy.isIsolating) = (Set(quarantined), isIsolating)
        return policy
    }

    @Test("quarantine: all chunks of the version are refused, the others are merged, and it is not served", arguments: [false, true])
    func refusal(isIsolating: Bool) throws {
        let (writer, store) = try stores("refusal-\(isIsolating)", chunkBytes: 256)
        let first = try writer.run("INSERT INTO t VALUES (1, 'a')").chunks
        let bad = try writer.run("INSERT INTO t VALUES (2, zeroblob(200)), (3, zeroblob(200)), (4, zeroblob(200))").chunks
        let last = try writer.run("INSERT INTO t VALUES (5, 'b')").chunks
        #expect(bad.count > 1)
        store.adopt(policy(GuardedWork(writer.actor, version: bad[0].id.version), isIsolating: isIsolating))
        guard case .applied(let changes, let refused) = store.perform(.apply(chunks: first + bad + last, empties: [])) else {
            throw StoreError.closed
        }
        #expect(refused == bad.map { CrashGuard.refusal(of: $0.id) })
        #expect(changes == (first + last).map { .completed(writer.actor, versions: $0.id.version...$0.id.version) })
        #expect(note[0] == 0)
        let served = try store.serve([.versions(writer.actor, bad[0].id.version...bad[0].id.version)])
        #expect(served.chunks == [] && served.empties == [])
        #expect(store.adopt(policy()))
        store.take(bad)
        #expect(try store.rows("SELECT count(*) FROM t") == [[.integer(5)]])
    }

    @Test("quarantine: with all merges stopped, empty versions are not taken either")
    func allMerges() throws {
        let (writer, store) = try stores("all")
        store.adopt(policy(.merges))
        let chunks = try writer.run("INSERT INTO t VALUES (1, 'a')").chunks
        let result = store.perform(.apply(chunks: chunks, empties: [EmptyVersions(actor: writer.actor, versions: 2...3)]))
        #expect(result == .applied(changes: [], refused: [CrashGuard.refusal(of: chunks[0].id)]))
    }

    @Test("quarantine: a held value stays held while the others are retried, and is written after its release")
    func heldValue() throws {
        let (writer, store) = try stores("held", schema: Self.schema + "; CREATE INDEX overflows ON t (abs(v))")
        let chunks = try writer.run("INSERT INTO t VALUES (1, \(Int64.min)), (2, \(Int64.min))").chunks
        store.take(chunks)
        let key = try ChangesetCodec.decode(chunks[0].body).rows[0].key
        let work = GuardedWork(table: "t", key: key)
        #expect(work.table == "t")
        store.adopt(policy(work, isIsolating: true))
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: Self.schema)], allowDestructive: true)
        _ = try store.finishUpkeep()
        #expect(try store.rows("SELECT v FROM t ORDER BY id") == [[.null], [.integer(.min)]])
        store.adopt(policy())
        _ = try store.finishUpkeep()
        #expect(try store.rows("SELECT v FROM t ORDER BY id") == [[.integer(.min)], [.integer(.min)]])
    }

    @Test("quarantine: the note names the work at hand, and no single version while several are committed")
    func notes() throws {
        var crashGuard = CrashGuard()
        crashGuard.note = note
        crashGuard.policy.isIsolating = true
        func noted() -> (work: GuardedWork, flags: GuardedWork.Flags)? { GuardedWork.read(note: (0..<4).map { note[$0] }) }
        let (first, second) = (GuardedWork(.version, 1, 2, 3), GuardedWork(.version, 1, 2, 4))
        _ = crashGuard.admit(first)
        crashGuard.willCommit()
        #expect(try #require(noted()) == (first, .isolated))
        _ = crashGuard.admit(second)
        #expect(try #require(noted()) == (second, []))
        crashGuard.willCommit()
        #expect(noted()?.work == .merges)
        crashGuard.endTransaction()
        #expect(noted() == nil)
    }
}
