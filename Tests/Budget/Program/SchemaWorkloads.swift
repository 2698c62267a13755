import PatinaProtocol
import PatinaStore

/// What ADD COLUMN costs beside few and many tables: on the node that runs it, on its peer, and in SQLite alone. SQLite parses its whole
/// schema again after that statement, so its cost on the same database is the lower limit for the other two.
enum SchemaWorkloads {
    private enum Side: String, CaseIterable { case issuer, peer, sqlite }

    private static let statements = 3

    static let all: [Workload] = [10, 500].flatMap { tables in
        Side.allCases.map { side in
            Workload(name: "ddl.\(side.rawValue)-\(tables)", unit: "statement") { try addColumns($0, tables: tables, on: side) }
        }
    }

    private static func addColumns(_ counter: Counter, tables: Int, on side: Side) throws -> Int {
        let (issuer, peer) = (try open(identity: 1), try open(identity: 2))
        defer {
            issuer.close()
            peer.close()
        }
        func run(_ texts: [String]) throws -> [Chunk] { try issuer.transact(texts.map { Statement($0) }).chunks + settle(issuer) }
        func merge(_ chunks: [Chunk]) throws {
            try StoreWorkloads.apply(chunks, to: peer)
            _ = try settle(peer)
        }
        func text(_ number: Int) -> String { "ALTER TABLE t0 ADD COLUMN added\(number) TEXT" }
        func add(_ number: Int) throws -> [Chunk] { try run([text(number)]) }

        let columns = (0..<10).map { "c\($0) TEXT" }.joined(separator: ", ")
        try merge(run((0..<tables).map { "CREATE TABLE t\($0) (id INTEGER PRIMARY KEY, \(columns))" }))
        try merge(run(["INSERT INTO t0 (id) VALUES (1)"]))
        try merge(add(0))
        let versions = side == .peer ? try (1...statements).map(add) : []
        let plain = side == .sqlite ? try Connection(location(1), readOnly: false, userStatementLimit: 0) : nil
        defer { plain?.close() }
        try plain?.execute("SELECT 1 FROM t0")
        return try counter.count {
            for number in 1...statements {
                switch side {
                case .issuer: _ = try add(number)
                case .peer: try merge(versions[number - 1])
                case .sqlite: try plain?.execute(text(number))
                }
            }
            return statements
        }
    }

    private static func location(_ identity: UInt64) -> StoreLocation { .memory(name: "budget-schema-\(identity)") }

    private static func open(identity: UInt64) throws -> Store {
        var options = StoreWorkloads.options(identity: identity)
        options.sharedSchema = SharedSchemaOptions(isEnabled: true)
        return try Store(location(identity), options: options)
    }

    /// Does what an agent's writer does after a change of the schema. Returns the chunks that this has written.
    private static func settle(_ store: Store) throws -> [Chunk] {
        var chunks: [Chunk] = []
        while store.needsUpkeep { chunks += try store.upkeep().written }
        _ = try (store.schemaInCreationOrder(), store.sharedSchemaStatus(), store.schemaHistory().divergentRenames)
        return chunks
    }
}
