import PatinaFeeds
import PatinaProtocol
import PatinaStore
import TestSupport
import Testing

// Goal: a subscriber to all changes misses none and sees none twice, whatever stops it or the node.

@Suite struct ChangeHistoryTests {
    /// Unchecked: a test has one thread.
    final class Reader: ChangeFeedSink, @unchecked Sendable {
        var position: UInt64?
        var events: [RowChangeEvent] = []
        var missing: [String] = []
        var refusal: SubscriptionRefusal?
        var end: SubscriptionEnd?

        func open() {}
        func refuse(_ refusal: SubscriptionRefusal) { self.refusal = refusal }
        func end(_ reason: SubscriptionEnd) { end = reason }
        func send(_ part: ChangeFeedPart, resume: @escaping @Sendable () -> Void) -> RowSinkState {
            switch part {
            case .position(let id): position = id
            case .changes(let new): events += new
            case .missing(let tables, _): missing += tables
            }
            return .ready
        }

        /// `+1`, `~1`, `-1`: the rows of a table whose key is an integer.
        var text: [String] {
            events.map { event in
                let key = event.table.key[0]
                let value = (event.after ?? event.before ?? [])[key]
                let sign = event.before == nil ? "+" : event.after == nil ? "-" : "~"
                if case .integer(let number) = value { return "\(sign)\(number)" }
                return sign
            }
        }
    }

    /// A node whose process may end and begin again.
    private final class Node {
        let path: String
        var options = StoreOptions()
        var store: Store
        var subscriptions: Subscriptions

        init(_ path: String, historyBytes: Int = 64 << 20) throws {
            self.path = path
            options.feed = CommitFeed()
            options.historyBytes = historyBytes
            store = try Store(.file(path), options: options)
            let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT NOT NULL DEFAULT '')"
            _ = try store.applySchema([SchemaFile(path: "schema.sql", text: schema)])
            subscriptions = try Self.subscriptions(store, options)
        }

        static func subscriptions(_ store: Store, _ options: StoreOptions) throws -> Subscriptions {
            let feed = try #require(options.feed)
            return try Subscriptions(
                store.readers(), feed: feed, log: nil, boot: "", random: Random(seed: 1), now: { .zero }, resumed: { _ in })
        }

        func restart() throws {
            subscriptions.close()
            store.close()
            store = try Store(.file(path), options: options)
            subscriptions = try Self.subscriptions(store, options)
        }

        func follow(after last: UInt64? = nil) throws -> Reader {
            try store.keepChangeHistory()
            let reader = Reader()
            _ = subscriptions.subscribeToChanges(after: last, reader)
            subscriptions.turn()
            return reader
        }

        func write(_ statements: String...) throws { _ = try store.transact(statements.map { Statement($0) }) }
    }

    @Test func everyChangeComesOnce() async throws {
        try await withTemporaryDirectory { directory in
            let node = try Node(directory + "/state.db")
            try node.write("INSERT INTO t (id) VALUES (1)")
            let first = try node.follow()
            try node.write("INSERT INTO t (id) VALUES (2), (3)", "UPDATE t SET v = 'x' WHERE id = 1")
            try node.write("DELETE FROM t WHERE id = 2")
            node.subscriptions.turn()
            #expect(first.text == ["+2", "+3", "~1", "-2"])
            #expect(first.events[2].before == [.integer(1), .text([])])
            #expect(first.events[2].after == [.integer(1), .text(Array("x".utf8))])
            #expect(first.events.map(\.commit) == [first.events[2].id, first.events[2].id, first.events[2].id, first.events[3].id])
            #expect(first.events.allSatisfy { $0.origin?.actor == node.store.actor })
            // There is no subscriber, and the process ends.
            try node.restart()
            try node.write("INSERT INTO t (id) VALUES (4)")
            let last = try #require(first.events.last?.id)
            let second = try node.follow(after: last)
            #expect(second.refusal == nil)
            try node.write("INSERT INTO t (id) VALUES (5)")
            node.subscriptions.turn()
            #expect(second.text == ["+4", "+5"])
            // In the middle of a commit.
            let middle = try node.follow(after: first.events[0].id)
            #expect(middle.text == ["+3", "~1", "-2", "+4", "+5"])
            let unknown = try node.follow(after: last + 1)
            #expect(unknown.refusal != nil)
        }
    }

    @Test func aChangedKeyIsAnotherRowAtEveryNode() async throws {
        try await withTemporaryDirectory { directory in
            let (here, there) = (try Node(directory + "/here.db"), try Node(directory + "/there.db"))
            let readers = [try here.follow(), try there.follow()]
            for statement in ["INSERT INTO t (id) VALUES (1)", "UPDATE t SET id = 101 WHERE id = 1"] {
                let outcome = try here.store.transact([Statement(statement)])
                _ = there.store.perform(.apply(chunks: outcome.chunks, empties: []))
            }
            for node in [here, there] { node.subscriptions.turn() }
            for reader in readers { #expect(reader.text.sorted() == ["+1", "+101", "-1"]) }
        }
    }

    @Test func mergedChangesAreTold() async throws {
        try await withTemporaryDirectory { directory in
            let (here, there) = (try Node(directory + "/here.db"), try Node(directory + "/there.db"))
            let reader = try here.follow()
            let outcome = try there.store.transact([Statement("INSERT INTO t (id, v) VALUES (7, 'far')")])
            _ = here.store.perform(.apply(chunks: outcome.chunks, empties: []))
            here.subscriptions.turn()
            #expect(reader.text == ["+7"])
            #expect(reader.events.first?.origin?.actor == there.store.actor)
            #expect(reader.events.first?.origin?.version == outcome.version)
        }
    }

    @Test func whatChangesNothingIsNotTold() async throws {
        try await withTemporaryDirectory { directory in
            let node = try Node(directory + "/state.db")
            try node.write("INSERT INTO t (id, v) VALUES (1, 'a'), (2, 'b')")
            let reader = try node.follow()
            let idle = "INSERT INTO t (id, v) VALUES (1, 'a') ON CONFLICT DO UPDATE SET v = excluded.v"
            // By themselves, and before, between and behind others that share their commit.
            try node.write(idle)
            var group = [idle, "UPDATE t SET v = 'c' WHERE id = 2", idle, idle, "INSERT INTO t (id) VALUES (3), (4)", idle][...]
            let results = node.store.transactTogether { group.popFirst().map { SharedTransaction([Statement($0)]) } }
            let versions = try results.map { try $0.get().version }
            node.subscriptions.turn()
            #expect(reader.text == ["~2", "+3", "+4"])
            #expect(reader.events.map { $0.origin?.version } == [versions[1], versions[4], versions[4]])
            #expect(reader.events[0].after == [.integer(2), .text(Array("c".utf8))] && reader.events[2].after?.first == .integer(4))
        }
    }

    @Test func anOldPlaceIsRefused() async throws {
        try await withTemporaryDirectory { directory in
            let node = try Node(directory + "/state.db", historyBytes: 2_000)
            let reader = try node.follow()
            for id in 1...100 { try node.write("INSERT INTO t (id, v) VALUES (\(id), 'some text that takes room')") }
            node.subscriptions.turn()
            // The change was either delivered in time or reported as missed.
            #expect(reader.end != nil || reader.events.count == 100)
            let late = try node.follow(after: reader.position)
            #expect(late.refusal != nil)
        }
    }

    @Test func aCopyHasNoHistory() async throws {
        try await withTemporaryDirectory { directory in
            let node = try Node(directory + "/state.db")
            let reader = try node.follow()
            try node.write("INSERT INTO t (id) VALUES (1)")
            node.subscriptions.turn()
            #expect(reader.text == ["+1"])
            let copy = directory + "/copy.db"
            _ = try Backup.write(.file(node.path), to: copy)
            let copied = try Node(copy)
            #expect(try copied.follow(after: reader.events[0].id).refusal != nil)
        }
    }
}
