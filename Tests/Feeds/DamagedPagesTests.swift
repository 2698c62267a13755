import Foundation
import PatinaFeeds
import PatinaProtocol
import RandomQueries
import Testing

@testable import PatinaStore

@Suite("Subscriptions on damaged pages")
struct DamagedPagesTests {
    @Test("subscriptions: damaged database pages are reported as such, and not only as the end of a query")
    func damage() throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("patina-damaged-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let file = folder.appendingPathComponent("a.db")
        let mark = String(repeating: "w", count: 1_000)
        var store = try Store(.file(file.path), options: StoreOptions())
        _ = try store.applySchema([SchemaFile(path: "s", text: "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)")])
        for id in 1...40 { _ = try store.transact([Statement("INSERT INTO t VALUES (\(id), '\(mark)')")]) }
        store.close()
        // The type of each page with rows of the table.
        var bytes = try Data(contentsOf: file)
        for start in stride(from: 4_096, to: bytes.count, by: 4_096) where bytes[start] == 13 {
            if bytes[start..<start + 4_096].range(of: Data(mark.utf8)) != nil { bytes[start] = 99 }
        }
        try bytes.write(to: file)
        let feed = CommitFeed()
        var options = StoreOptions()
        options.feed = feed
        store = try Store(.file(file.path), options: options)
        defer { store.close() }
        let subscriptions = try Subscriptions(
            store.readers(), feed: feed, log: nil, boot: "", random: Random(seed: 1), now: { .zero }, resumed: { _ in })
        defer { subscriptions.close() }
        _ = subscriptions.subscribe(SubscriptionRequest(.query(Statement("SELECT id, length(v) FROM t"))), ReplayingClient())
        subscriptions.turn()
        guard case .corrupt(let message)? = subscriptions.damage else {
            Issue.record("no damage was told: \(String(describing: subscriptions.damage))")
            return
        }
        #expect(message.contains(file.path))
    }
}
