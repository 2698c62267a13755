import PatinaFeeds
import PatinaHTTP
import PatinaProtocol
import PatinaSim
import PatinaStore
import PatinaWeb

/// Bytes of the heap that one of many takes while nothing happens.
enum Sizes {
    private static let count = 1_000

    static let all: [Workload] = [
        Workload(name: "size.node", kind: .bytes, unit: "node") { _ in try node() },
        Workload(name: "size.connection", kind: .bytes, unit: "idle connection") { _ in try connection() },
        Workload(name: "size.subscription", kind: .bytes, unit: "subscription") { _ in try subscription() },
    ]

    /// A simulated node with its store, once all 40 know each other.
    private static func node() throws -> Int {
        let nodes = 40
        let scenario = try Scenario.load(
            path: SimulationWorkloads.scenario, overrides: [SimulationWorkloads.nodes, SimulationWorkloads.quiet])
        return heapBytes(for: nodes) {
            let simulation = Simulation(scenario: scenario, seed: 1)
            simulation.advance(to: .zero + .seconds(30))
            return simulation
        }
    }

    /// A connection over HTTP/1.1 that has had an answer, without its socket.
    private static func connection() throws -> Int {
        let handler = HTTPServer.makeHandler(HTTPServer.Configuration(), backend: try StoreBackend(rows: 10))
        let request = HTTPWorkloads.request("/v1/queries", "\"SELECT * FROM t WHERE id = 1\"")
        func connect() -> MemoryConnection {
            let connection = MemoryConnection(handler)
            connection.receive(request)
            connection.answer = []
            return connection
        }
        _ = connect()
        return heapBytes(for: count) { (0..<count).map { _ in connect() } }
    }

    /// A distinct subscription with one row and one client.
    private static func subscription() throws -> Int {
        let feed = CommitFeed()
        var options = StoreOptions()
        options.feed = feed
        let store = try Store(.memory(name: "budget-subscriptions"), options: options)
        defer { store.close() }
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, name TEXT);")])
        _ = try store.transact((0...count).map { Statement("INSERT INTO t VALUES (?1, 'a name')", .positional([.integer(Int64($0))])) })
        let subscriptions = try Subscriptions(
            store.readers(), feed: feed, log: nil, boot: "", random: Random(seed: 1), now: { .zero }, resumed: { _ in })
        defer { subscriptions.close() }
        func follow(_ row: Int) -> Client {
            let client = Client()
            let statement = Statement("SELECT name FROM t WHERE id = ?1", .positional([.integer(Int64(row))]))
            _ = subscriptions.subscribe(SubscriptionRequest(.query(statement)), client)
            return client
        }
        // What all of them share is there before.
        let first = follow(count)
        subscriptions.turn()
        defer { withExtendedLifetime(first) {} }
        return heapBytes(for: count) {
            let clients = (0..<count).map(follow)
            subscriptions.turn()
            precondition(clients.allSatisfy { $0.rows == 1 }, "a query has no result")
            return clients
        }
    }

    /// Unchecked: there is one thread.
    private final class Client: SubscriptionSink, @unchecked Sendable {
        var rows = 0
        func open(_ id: SubscriptionID, hash: UInt64) {}
        func refuse(_ refusal: SubscriptionRefusal) { fatalError("\(refusal)") }
        func end(_ reason: SubscriptionEnd) {}
        func send(_ part: SubscriptionPart, resume: @escaping @Sendable () -> Void) -> RowSinkState {
            if case .rows(let rows) = part { self.rows += rows.count }
            return .ready
        }
    }
}
