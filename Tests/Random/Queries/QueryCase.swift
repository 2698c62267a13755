import PatinaFeeds
import PatinaProtocol
import PatinaStore
import Synchronization

#if canImport(Glibc)
    import Glibc
#endif

/// Random queries that are subscribed to over a random history, and compared with a plain run after each transaction.
///
/// The history has local transactions and those of a peer, with savepoints and ANALYZE, a restart of the subscriptions, and a change of the
/// schema.
public struct QueryCase {
    public struct Outcome: Sendable {
        /// Queries whose subscription lasted to the end.
        public var followed = 0
        /// Queries that SQLite rejects, or that cannot be subscribed to.
        public var refused = 0
        public var comparisons = 0
        /// What went wrong first.
        public var failure: String?
        public var work = SubscriptionWork()

        public init() {}

        public mutating func add(_ other: Outcome) {
            followed += other.followed
            refused += other.refused
            comparisons += other.comparisons
            work += other.work
        }
    }

    public static let transactions = 20
    /// Queries that share a history.
    public static let queries = 10

    private static let schema = """
        CREATE TABLE apps (id INTEGER PRIMARY KEY NOT NULL, x INTEGER, end TEXT, with REAL DEFAULT 1);
        CREATE TABLE placed (k TEXT NOT NULL, n INTEGER NOT NULL, x, window TEXT, PRIMARY KEY (k, n));
        CREATE TABLE hosts (h TEXT PRIMARY KEY NOT NULL, x INTEGER DEFAULT 2, left INTEGER);
        """
    private static let larger = """
        CREATE TABLE apps (id INTEGER PRIMARY KEY NOT NULL, x INTEGER, end TEXT, with REAL DEFAULT 1, added TEXT DEFAULT 't');
        CREATE TABLE placed (k TEXT NOT NULL, n INTEGER NOT NULL, x, window TEXT, PRIMARY KEY (k, n));
        CREATE TABLE hosts (h TEXT PRIMARY KEY NOT NULL, x INTEGER DEFAULT 2, left INTEGER);
        CREATE INDEX hosts_x ON hosts (x);
        CREATE INDEX placed_x ON placed (x);
        """

    private let seed: UInt64
    private let mutant: EvaluationMutant?
    /// The queries to subscribe to; nil for random ones.
    private let texts: [String]?

    public init(seed: UInt64, mutant: EvaluationMutant? = nil, queries: [String]? = nil) {
        self.seed = seed
        self.mutant = mutant
        texts = queries
    }

    private struct Subscribed {
        var text: String
        var client: ReplayingClient
        var number: Subscriptions.ClientNumber?
    }

    public func run() throws -> Outcome {
        var outcome = Outcome()
        var random = Random(seed: seed)
        let feed = CommitFeed()
        let store = try Self.store(feed, &random)
        let peer = try Self.store(nil, &random)
        defer {
            store.close()
            peer.close()
        }
        let logPath = "/tmp/patina-queries-\(getpid())-\(Self.stores.add(1, ordering: .relaxed).newValue)"
        defer { for suffix in ["", "-wal", "-journal"] { remove(logPath + suffix) } }
        for _ in 0..<4 { try Self.exchange(Self.write(&random, store), from: store, to: peer) }
        var subscriptions = try Self.open(store, feed, logPath, random, mutant)
        var maker = QueryMaker(random: random.fork("queries"))
        var subscribed = (texts ?? (0..<Self.queries).map { _ in maker.query() }).map { Subscribed(text: $0, client: ReplayingClient()) }
        for index in subscribed.indices {
            let request = SubscriptionRequest(.query(Statement(subscribed[index].text)))
            subscribed[index].number = subscriptions.subscribe(request, subscribed[index].client)
        }
        let reader = try store.makeReader()
        defer { reader.close() }
        subscriptions.turn()
        let restart = random.below(Self.transactions)
        let change = random.below(2 * Self.transactions)
        for step in 0...Self.transactions {
            if step > 0 {
                if random.below(3) == 0 {
                    try Self.exchange(Self.write(&random, peer), from: peer, to: store)
                } else {
                    try Self.exchange(Self.write(&random, store), from: store, to: peer)
                }
                if step == change {
                    _ = try store.applySchema([SchemaFile(path: "schema.sql", text: Self.larger)], allowDestructive: false)
                }
                if step == restart {
                    outcome.work += subscriptions.work
                    subscriptions.close()
                    subscriptions = try Self.open(store, feed, logPath, random, mutant)
                    for index in subscribed.indices where subscribed[index].client.refusal == nil {
                        let client = subscribed[index].client
                        guard let id = client.id, client.end == .interrupted else { continue }
                        client.reconnect()
                        let request = SubscriptionRequest(.id(id), from: client.result.lastChange)
                        subscribed[index].number = subscriptions.subscribe(request, client)
                    }
                }
                subscriptions.turn()
            }
            for following in subscribed where following.client.refusal == nil && following.client.end == nil {
                let expected = try ReplayedResult.bag(of: Statement(following.text), reader)
                outcome.comparisons += 1
                let client = following.client
                if client.result.bag != expected || !client.result.faults.isEmpty {
                    outcome.failure =
                        "seed \(seed), transaction \(step): \(following.text)\n  shows \(Self.text(client.result.bag))\n  has   "
                        + "\(Self.text(expected))\n  \(client.result.faults.joined(separator: "; "))"
                    return outcome
                }
            }
            if let query = subscriptions.takeRepairs().first {
                outcome.failure = "seed \(seed), transaction \(step): an audit repaired the result of \(query)"
                return outcome
            }
        }
        outcome.work += subscriptions.work
        subscriptions.close()
        for following in subscribed {
            // A schema change at the restart ends the subscriptions whose columns it changes.
            let hasOtherColumns = change == restart && following.client.refusal?.code == .notFound && following.text.contains("*")
            if following.client.refusal == nil || hasOtherColumns { outcome.followed += 1 } else { outcome.refused += 1 }
        }
        return outcome
    }

    // MARK: Parts

    /// Cases that run at the same time must not share a database.
    private static let stores = Atomic<Int>(0)

    private static func store(_ feed: CommitFeed?, _ random: inout Random) throws -> Store {
        var options = StoreOptions()
        options.simulated = true
        options.feed = feed
        options.identity = ActorID.random(using: &random)
        options.wallClock = { 1_700_000_000_000_000_000 }
        let number = stores.add(1, ordering: .relaxed).newValue
        let store = try Store(.memory(name: "followed-\(number)"), options: options)
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: schema)], allowDestructive: false)
        return store
    }

    private static func open(
        _ store: Store, _ feed: CommitFeed, _ logPath: String, _ random: Random, _ mutant: EvaluationMutant?
    ) throws -> Subscriptions {
        let clock = Mutex<Int64>(0)
        let time = Clock(clock)
        // Every turn audits every result.
        var limits = SubscriptionLimits()
        (limits.auditInterval, limits.auditPause, limits.auditRestFactor, limits.auditSlice) = (.zero, .zero, 0, .seconds(1))
        let subscriptions = try Subscriptions(
            store.readers(), feed: feed, log: .file(logPath), boot: "one", limits: limits, random: random.fork("ids"), now: { time.next() },
            resumed: { _ in })
        subscriptions.mutant = mutant
        return subscriptions
    }

    /// A second passes between any two looks: so no query rests.
    private final class Clock: Sendable {
        private let seconds: Mutex<Int64>
        init(_ seconds: consuming sending Mutex<Int64>) { self.seconds = seconds }
        func next() -> Instant {
            seconds.withLock { seconds in
                seconds += 1
                return Instant(nanoseconds: seconds * 1_000_000)
            }
        }
    }

    private static func write(_ random: inout Random, _ store: Store) throws -> TransactionOutcome {
        var statements = (0..<(1 + random.below(4))).map { _ in change(&random) }
        // ANALYZE changes query plans. A rollback to a savepoint after it makes SQLite reload the schema within the transaction.
        if random.below(8) == 0 { statements.append("ANALYZE") }
        if random.below(4) == 0 {
            statements.append("SAVEPOINT s")
            for _ in 0..<random.below(3) { statements.append(random.below(4) == 0 ? "ANALYZE" : change(&random)) }
            statements.append(random.below(4) == 0 ? "RELEASE s" : "ROLLBACK TO s")
            for _ in 0..<random.below(4) { statements.append(change(&random)) }
        }
        return try store.transact(statements.map { Statement($0) })
    }

    private static func change(_ random: inout Random) -> String {
        func value() -> String { ["0", "1", "2", "3", "NULL", "'t'", "1"][random.below(7)] }
        func number() -> String { ["0", "1", "2", "3", "NULL"][random.below(5)] }
        let (id, key) = (random.below(6), ["0", "1", "t", "u"][random.below(4)])
        return switch random.below(12) {
        case 0, 1: "INSERT OR REPLACE INTO apps (id, x, end) VALUES (\(id), \(number()), \(value()))"
        case 2, 3: "INSERT OR REPLACE INTO placed (k, n, x, window) VALUES ('\(key)', \(random.below(3)), \(value()), \(value()))"
        case 4: "INSERT OR REPLACE INTO hosts (h, left) VALUES ('\(key)', \(number()))"
        case 5: "UPDATE apps SET x = \(number()), with = \(number()) WHERE id >= \(id)"
        case 6: "UPDATE placed SET x = \(value()) WHERE n = \(random.below(3))"
        case 7: "UPDATE hosts SET x = \(number()) WHERE h <= '\(key)'"
        case 8: "DELETE FROM apps WHERE id = \(id)"
        case 9: "DELETE FROM placed WHERE k = '\(key)'"
        case 10: "UPDATE OR IGNORE apps SET id = id + 1 WHERE id = \(id)"
        default: "DELETE FROM hosts WHERE h = '\(key)'"
        }
    }

    private static func exchange(_ outcome: TransactionOutcome, from: Store, to: Store) throws {
        guard !outcome.chunks.isEmpty else { return }
        if case .failed(let reason) = to.perform(.apply(chunks: outcome.chunks, empties: [])) { throw MalformedInput(reason) }
    }

    private static func text(_ bag: [[UInt8]]) -> String {
        bag.map { cells in
            var reader = ByteReader(cells)
            var values: [String] = []
            while !reader.isAtEnd, let value = try? ValueCodec.read(from: &reader) {
                switch value {
                case .null: values.append("NULL")
                case .integer(let number): values.append("\(number)")
                case .real(let number): values.append("\(number)")
                case .text(let text): values.append("'\(String(decoding: text, as: UTF8.self))'")
                case .blob(let bytes): values.append("x'\(hexadecimalString(bytes))'")
                }
            }
            return "(\(values.joined(separator: ", ")))"
        }.joined(separator: " ")
    }
}
