// Goal: a template that follows an ordered query always shows what a single rendering would.
// Method: random templates are rendered again only when their subscriptions report a change, and are compared with a new rendering after
// each random transaction. scripts/e2e/template_order.py covers the same path through HTTP.

import Foundation
import PatinaFeeds
import PatinaIO
import PatinaProtocol
import PatinaRhai
import RandomQueries
import Synchronization
import Testing

@testable import PatinaStore
@testable import PatinaTemplates

@Suite struct RandomTemplateTests {
    /// `PATINA_TEMPLATES` asks for more templates, and `PATINA_FIRST_SEED` for others.
    private static let seeds: Range<UInt64> = {
        let environment = ProcessInfo.processInfo.environment
        let first = environment["PATINA_FIRST_SEED"].flatMap { UInt64($0) } ?? 0
        let templates = environment["PATINA_TEMPLATES"].flatMap { UInt64($0) } ?? 200
        return first..<first + max(1, templates / UInt64(TemplateHistory.templates))
    }()

    @Test("random templates: a followed template equals a single rendering after every transaction")
    func ordered() throws {
        for seed in Self.seeds {
            let difference = try TemplateHistory(seed: seed, followsOrder: true).firstDifference()
            try #require(difference == nil, "PATINA_FIRST_SEED=\(seed)")
        }
    }

    @Test("random templates: a template that subscribes only to its visible columns is found to be stale")
    func unordered() throws {
        #expect(try (0..<5).contains { try TemplateHistory(seed: $0, followsOrder: false).firstDifference() != nil })
    }
}

/// Random templates over one random history of writes.
private struct TemplateHistory {
    static let templates = 10
    private static let transactions = 20

    let seed: UInt64
    let followsOrder: Bool

    /// Runs queries on a store, and remembers the last one.
    private final class Database: TemplateDatabase {
        private let reader: StoreReader
        private(set) var lastStatement = Statement("")

        init(_ reader: StoreReader) { self.reader = reader }

        func rows(of statement: Statement, within budget: ScriptBudget) throws(TemplateError) -> QueryRows {
            lastStatement = statement
            do throws(StoreError) {
                let cursor = try reader.prepare(statement)
                let rows = QueryRows(columns: cursor.columns, budget)
                while let row = try cursor.next() { rows.append(row) }
                return rows
            } catch {
                throw TemplateError("\(error) (\(statement.sql))")
            }
        }
    }

    /// Each reading is a second later than the last, so that no query is delayed.
    private final class Clock: Sendable {
        private let seconds = Atomic<Int64>(0)

        func now() -> Instant { Instant(nanoseconds: seconds.add(1, ordering: .relaxed).newValue * 1_000_000_000) }
    }

    private struct Followed {
        let query: OrderedQueryMaker.Query
        let renderer: TemplateRenderer
        let client: ReplayingClient
        var file: String
        var seenEvents = 0
    }

    func firstDifference() throws -> String? {
        var maker = OrderedQueryMaker(random: Random(seed: seed))
        let (feed, clock) = (CommitFeed(), Clock())
        var options = StoreOptions()
        options.simulated = true
        options.feed = feed
        let store = try Store(.memory(name: StoreLocation.uniqueName("random-templates")), options: options)
        defer { store.close() }
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: OrderedQueryMaker.schema)])
        try store.connection.execute(OrderedQueryMaker.view)
        _ = try store.transact((0..<60).map { _ in Statement(maker.write()) })
        let reader = try store.makeReader()
        defer { reader.close() }
        let subscriptions = try Subscriptions(
            store.readers(), feed: feed, log: nil, boot: "", random: Random(seed: seed), now: { clock.now() }, resumed: { _ in })
        defer { subscriptions.close() }
        let database = Database(reader)
        var followed = try (0..<Self.templates).map { _ in try follow(maker.query(), database, subscriptions) }
        for transaction in 1...Self.transactions {
            _ = try store.transact((0...maker.random.below(2)).map { _ in Statement(maker.write()) })
            subscriptions.turn()
            for (index, template) in followed.enumerated() {
                let once = try template.renderer.render(from: database) { _ in }
                if template.client.events.count > template.seenEvents {
                    (followed[index].file, followed[index].seenEvents) = (once, template.client.events.count)
                } else if template.file != once {
                    return "transaction \(transaction): \(template.query) shows \(template.file) instead of \(once)"
                }
            }
        }
        return nil
    }

    private func follow(_ query: OrderedQueryMaker.Query, _ database: Database, _ subscriptions: Subscriptions) throws -> Followed {
        let folder = try Files.makeTemporaryDirectory(prefix: "template-")
        defer { try? Files.remove(folder) }
        try Files.write(Array("<%= sql(`\(query.sql)`, \(query.parameters)).to_csv() %>".utf8), to: "\(folder)/template")
        let renderer = TemplateRenderer(try TemplateRule(argument: "\(folder)/template:\(folder)/out"))
        try renderer.load()
        let file = try renderer.render(from: database) { _ in }
        let derived = followsOrder ? QueryOrder(database.lastStatement).statements(views: ["by n"]) : []
        var accepted: ReplayingClient?
        for statement in derived.isEmpty ? [database.lastStatement] : derived where accepted == nil {
            let client = ReplayingClient()
            _ = subscriptions.subscribe(SubscriptionRequest(.query(statement)), client)
            subscriptions.turn()
            if client.refusal == nil { accepted = client }
        }
        return Followed(query: query, renderer: renderer, client: try #require(accepted, "\(query)"), file: file)
    }
}
