import PatinaProtocol
import PatinaStore

/// What a row costs in the store: written here, one and a thousand a transaction, and merged from another node.
enum StoreWorkloads {
    private static let rows = 1_000
    /// Rows that are written before anything is counted: they compile the statements, and make the tables more than one page.
    private static let earlierRows = 2_000

    static let all: [Workload] = [
        Workload(name: "store.insert", unit: "row") { counter in
            try write(counter, rowsEach: 1, insertions(earlierRows..<earlierRows + rows))
        },
        Workload(name: "store.insert-many", unit: "row") { counter in
            try write(counter, rowsEach: rows, insertions(earlierRows..<earlierRows + rows))
        },
        Workload(name: "store.update", unit: "row") { counter in try write(counter, rowsEach: 1, updates) },
        Workload(name: "store.delete", unit: "row") { counter in
            try write(counter, rowsEach: 1, (0..<rows).map { Statement("DELETE FROM t WHERE id = ?1", .positional([key($0)])) })
        },
        Workload(name: "store.merge", unit: "row", run: merge),
    ]

    /// Keys in no order.
    private static func key(_ row: Int) -> Value { .text("key-\(100_000 + row * 7_919 % 90_001)") }

    private static func insertions(_ rows: Range<Int>) -> [Statement] {
        rows.map { row in
            Statement(
                "INSERT INTO t VALUES (?1, ?2, ?3, ?4, ?5)",
                .positional([key(row), .integer(Int64(row)), .text("some text, \(row)"), .integer(Int64(row * row)), .text("more of it")]))
        }
    }

    private static var updates: [Statement] {
        (0..<rows).map { Statement("UPDATE t SET b = ?1 WHERE id = ?2", .positional([.text("another text, \($0)"), key($0)])) }
    }

    static func options(identity: UInt64) -> StoreOptions {
        var options = StoreOptions()
        options.identity = ActorID(high: identity << 56 | 0x4000, low: 0x8000_0000_0000_0000)
        // Nothing depends on when it runs.
        options.wallClock = { 1_800_000_000_000_000_000 }
        return options
    }

    private static func open(_ name: String, identity: UInt64) throws -> Store {
        let store = try Store(.memory(name: "budget-\(name)"), options: options(identity: identity))
        let schema = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, a INTEGER, b TEXT, c INTEGER, d TEXT);"
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: schema)])
        return store
    }

    /// Runs the statements after others of all kinds, and what the store has put off until later.
    private static func write(_ counter: Counter, rowsEach: Int, _ statements: [Statement]) throws -> Int {
        let store = try open("writes", identity: 1)
        defer { store.close() }
        for statement in insertions(0..<earlierRows) + updates.prefix(100) { _ = try store.transact([statement]) }
        _ = try store.transact([Statement("DELETE FROM t WHERE id = ?1", .positional([key(earlierRows - 1)]))])
        try store.foldClocks()
        let transactions = stride(from: 0, to: statements.count, by: rowsEach).map { Array(statements[$0..<$0 + rowsEach]) }
        return try counter.count {
            for transaction in transactions { _ = try store.transact(transaction) }
            try store.foldClocks()
            return statements.count
        }
    }

    /// Another node's updates of rows that both have, ten a version: each of them wins.
    private static func merge(_ counter: Counter) throws -> Int {
        let (origin, store) = (try open("origin", identity: 2), try open("merges", identity: 1))
        defer {
            origin.close()
            store.close()
        }
        try apply(try origin.transact(insertions(0..<earlierRows)).chunks, to: store)
        let updates = updates
        var versions = try stride(from: 0, to: updates.count, by: 10).map { try origin.transact(Array(updates[$0..<$0 + 10])).chunks }
        try apply(versions.removeFirst(), to: store)
        try store.foldClocks()
        return try counter.count {
            for chunks in versions { try apply(chunks, to: store) }
            try store.foldClocks()
            return versions.count * 10
        }
    }

    static func apply(_ chunks: [Chunk], to store: Store) throws {
        guard case .applied(_, let refused) = store.perform(.apply(chunks: chunks, empties: [])), refused.isEmpty else {
            fatalError("a version was refused")
        }
    }
}
