// Goal: after a restore, a retry neither runs twice nor reports a write that no host has.
// Method: a store in a file is restored from its own backup, and the test plays the peer that sends its writes back.

import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct RestoredKeysTests {
    private final class Host {
        private let folder = FileManager.default.temporaryDirectory.appending(path: "patina-restored-keys-\(UUID().uuidString)")
        var database: String { folder.appending(path: "db").path }
        private var backup: String { folder.appending(path: "backup").path }
        private(set) var store: Store

        init() throws {
            try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
            store = try Store(.file(folder.appending(path: "db").path), options: StoreOptions())
            _ = try store.applySchema([SchemaFile(path: "s", text: "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)")])
            try store.run("INSERT INTO t VALUES (1, 0)")
        }

        deinit {
            store.close()
            try? FileManager.default.removeItem(at: folder)
        }

        func add(key: String, owner: String? = nil) throws -> TransactionOutcome {
            var key = RequestKey(key)
            key?.owner = owner
            return try store.transact([Statement("UPDATE t SET n = n + 10 RETURNING n")], key: key)
        }

        func backUp() throws { _ = try Backup.write(.file(database), to: backup) }

        /// Returns why keys were lost in the last restore.
        @discardableResult
        func restore(as identity: Backup.Identity, times: Int = 1) throws -> String? {
            store.close()
            let results = try (0..<times).map { _ in try Backup.restore(backup, to: database, as: identity) }
            store = try Store(.file(database), options: StoreOptions())
            return results.last?.keyFailure
        }
    }

    @Test(
        "restored keys: a retry is repeated once its write is back, and unknown until then (same actor)", arguments: [true, false], [1, 2])
    func kept(keepsActor: Bool, restores: Int) throws {
        let host = try Host()
        let before = try host.add(key: "before", owner: "app")
        try host.backUp()
        let after = try host.add(key: "after")
        #expect(try host.restore(as: keepsActor ? .ofDatabase : .fresh, times: restores) == nil)
        let first = try host.add(key: "before", owner: "app")
        #expect(first.isRepeated && first.version == (keepsActor ? before.version : nil))
        #expect(throws: StoreError.keyOfMissingTransaction) { try host.add(key: "after") }
        #expect(StoreError.keyOfMissingTransaction.code == .outcomeUnknown)
        host.store.take(after.chunks)
        let second = try host.add(key: "after")
        #expect(second.isRepeated && second.version == (keepsActor ? after.version : nil))
        #expect(second.results.map(\.rows) == after.results.map(\.rows))
        #expect(try host.store.text("SELECT n FROM t") == ["20"])
        #expect(try !host.add(key: "before").isRepeated, "the key belongs to a token")
        try host.store.expectSound()
    }

    @Test("restored keys: a backup from before the first key gets them, and a damaged entry loses only itself")
    func damaged() throws {
        let host = try Host()
        try host.backUp()
        let chunks = try host.add(key: "damaged").chunks + host.add(key: "sound").chunks
        host.store.context.setCapturing(false)
        try host.store.connection.execute("UPDATE __patina_requests SET answer = x'01' WHERE key = 'damaged'")
        #expect(try host.restore(as: .ofDatabase) != nil)
        host.store.take(chunks)
        #expect(try host.add(key: "sound").isRepeated)
        try host.store.expectSound()
    }
}
