import PatinaProtocol
import PatinaStore

/// What ADD COLUMN costs beside few and many tables, on the node that runs it and on its peer.
enum SchemaWorkloads {
    private static let statements = 3

    static let all: [Workload] = [10, 500].flatMap { tables in
        [
            Workload(name: "ddl.issuer-\(tables)", unit: "statement") { try addColumns($0, tables: tables, countsPeer: false) },
            Workload(name: "ddl.peer-\(tables)", unit: "statement") { try addColumns($0, tables: tables, countsPeer: true) },
        ]
    }

    private static func addColumns(_ counter: Counter, tables: Int, countsPeer: Bool) throws -> Int {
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
        func add(_ number: Int) throws -> [Chunk] { try run(["ALTER TABLE t0 ADD COLUMN added\(number) TEXT"]) }

        let columns = (0..<10).map { "c\($0) TEXT" }.joined(separator: ", ")
        try merge(run((0..<tables).map { "CREATE TABLE t\($0) (id INTEGER PRIMARY KEY, \(columns))" }))
        try merge(run(["INSERT INTO t0 (id) VALUES (1)"]))
        try merge(add(0))
        let versions = countsPeer ? try (1...statements).map(add) : []
        return try counter.count {
            if countsPeer { try versions.forEach(merge) } else { for number in 1...statements { _ = try add(number) } }
            return statements
        }
    }

    private static func open(identity: UInt64) throws -> Store {
        var options = StoreWorkloads.options(identity: identity)
        options.sharedSchema = SharedSchemaOptions(isEnabled: true)
        return try Store(.memory(name: "budget-schema-\(identity)"), options: options)
    }

    /// Does what an agent's writer does after a change of the schema. Returns the chunks that this has written.
    private static func settle(_ store: Store) throws -> [Chunk] {
        var chunks: [Chunk] = []
        while store.needsUpkeep { chunks += try store.upkeep().written }
        _ = try (store.schemaInCreationOrder(), store.sharedSchemaStatus(), store.schemaHistory().divergentRenames)
        return chunks
    }
}
