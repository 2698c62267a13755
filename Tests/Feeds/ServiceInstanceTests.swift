// Goal: a query of `__patina_services` can be subscribed to, within a token's rights, and never reports unknown rows as deleted.

import PatinaProtocol
import RandomQueries
import Synchronization
import Testing

@testable import PatinaFeeds
@testable import PatinaStore

@Suite struct ServiceInstanceTests {
    private final class Source: ServiceInstanceSource {
        /// Nil while they are unknown.
        let nodes = Mutex<[String]?>(["a"])

        func rows(of service: String?, tag: String?, mayWait: Bool) throws(StoreError) -> [[Value]] {
            guard let nodes = nodes.withLock({ $0 }) else { throw .rowsUnavailable("unknown") }
            return ["db", "web"].filter { service == nil || $0 == service?.lowercased() }.flatMap { name in
                nodes.map { [Value.text($0), .text(name), .text(name)] + [Value](repeating: .null, count: 9) }
            }
        }
    }

    private static let query = "SELECT node FROM __patina_services WHERE name = 'Web' AND tag = 'blue'"
    private let source = Source()
    private let node: SubscriptionNode

    init() throws {
        node = try SubscriptionNode("CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL);")
        try node.store.readers().show(services: source)
    }

    private func change(to nodes: [String]?) {
        source.nodes.withLock { $0 = nodes }
        node.feed.invalidate(ServiceInstanceSchema.name)
        node.turn()
    }

    @Test("service instances: a subscriber gets the changes, and keeps its rows while they are unknown")
    func changes() {
        let client = node.follow(Self.query)
        change(to: ["a", "b"])
        #expect(client.refusal == nil && client.events.map(\.kind) == [.insert])
        change(to: nil)
        #expect(client.end == nil && client.events.count == 1)
        change(to: ["b"])
        #expect(client.events.map(\.kind) == [.insert, .delete])
    }

    private func ids(_ rest: String) throws -> [Value] {
        let reader = try node.store.readers().make()
        defer { withExtendedLifetime(reader) {} }
        let cursor = try reader.prepare(Statement("SELECT s.id FROM \(rest) ORDER BY 1"))
        var ids: [Value] = []
        while let row = try cursor.next() { ids.append(row[0]) }
        return ids
    }

    @Test("service instances: statements that combine several searches get each row once")
    func searches() throws {
        let both: [Value] = [.text("db"), .text("web")]
        #expect(try ids("__patina_services s WHERE (name = 'web' AND node > '') OR (name = 'db' AND port IS NULL)") == both)
        #expect(try ids("(SELECT 'web' AS wanted) RIGHT JOIN __patina_services s ON s.name = wanted") == both)
    }

    @Test("service instances: a condition on the tag is obeyed or refused")
    func tags() throws {
        #expect(try ids("__patina_services s WHERE name = 'web' AND tag = 'x' AND length(tag) = 1") == [.text("web")])
        #expect(try ids("__patina_services s WHERE tag = 'x' AND tag = 'y'") == [])
        for condition in ["tag != 'x'", "tag LIKE 'x%'", "tag = 'x' OR port = 1"] {
            let error = try #require(throws: StoreError.self) { try ids("__patina_services s WHERE \(condition)") }
            #expect(error.description.contains("json_each"))
        }
        let client = node.follow("SELECT node FROM __patina_services WHERE name = 'web' AND tag IN ('x', 'y')")
        change(to: ["a", "b"])
        change(to: ["b"])
        #expect(client.result.rows.count == 2 && client.result.faults == [])
    }

    @Test("service instances: a token needs its right on all service tables", arguments: [2, 3])
    func rights(tables: Int) {
        var rights = Rights(name: "token")
        rights.follow = .named(Array(ServiceInstanceSchema.sources.sorted().prefix(tables)))
        let client = ReplayingClient()
        _ = node.subscriptions.subscribe(SubscriptionRequest(.query(Statement(Self.query))), client, by: Bearer(rights))
        node.turn()
        #expect(client.refusal?.code == (tables == 3 ? nil : .forbidden))
    }
}
