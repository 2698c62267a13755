// Goal: a feed reports each change once and for its own table, even if SQLite reloads its schema within the transaction.
// Method: every row holds the name of its table. A rollback to a savepoint after ANALYZE forces the reload.

import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaStore

@Suite struct ChangeAttributionTests {
    private static let tables = (0..<6).map { "t\($0)" }

    @Test(
        "change attribution: rows keep their tables when SQLite reloads its schema in a transaction (followed tables)",
        arguments: [tables, ["t0"], ["t1", "t4", "t5"]])
    func reloadedSchema(followed: [String]) throws {
        let feed = CommitFeed()
        feed.follow(followed)
        var options = StoreOptions()
        options.simulated = true
        options.feed = feed
        let store = try Store(.memory(name: "attribution-\(followed.count)"), options: options)
        defer { store.close() }
        let schema = Self.tables.map { "CREATE TABLE \($0) (id INTEGER NOT NULL PRIMARY KEY, owner TEXT);" }.joined()
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: schema)])
        feed.betweenCommits { _ in }
        for round in 0..<20 {
            let ids = (0..<4).map { 4 * round + $0 }
            let statements = ids.flatMap { id in
                Self.tables.map { "INSERT INTO \($0) VALUES (\(id), '\($0)')" } + ["ANALYZE", "SAVEPOINT s", "ROLLBACK TO s", "RELEASE s"]
            }
            _ = try store.transact(statements.map { Statement($0) })
            let commits = Mutex<[CommittedChanges]>([])
            feed.betweenCommits { taken in commits.withLock { $0 = taken } }
            let reported = commits.withLock { $0 }.flatMap { commit in
                commit.rows().map { [Value.text(commit.tables[$0.table].name)] + ($0.after ?? []) }
            }
            let written = ids.flatMap { id in followed.map { [Value.text($0), .integer(Int64(id)), .text($0)] } }
            try #require(reported == written, "round \(round)")
        }
    }
}
