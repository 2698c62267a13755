import PatinaAgent
import PatinaClient
import PatinaProtocol
import PatinaSim
import PatinaStore

/// The contents of a scenario's tables on one agent, read over HTTP.
struct TableDump: Sendable {
    /// The rows of `Scenario.tables` come first, with the key columns before the others. The rest serves only to compare the agents.
    var tables: [[[Value]]] = []
    /// The actor and version of each transaction that the agent reports as unseen by a migration.
    var unseenWrites: Set<[String?]> = []
    /// Why the tables could not be read; nil on success.
    var failure: String?

    /// The timeout of one query.
    private static let timeout: Duration = .seconds(30)

    /// The tables of all agents that are running.
    static func all(_ plan: LivePlan, _ files: AgentFiles, _ addresses: LoopbackPlan, running: [Int]) async -> [TableDump?] {
        var dumps = [TableDump?](repeating: nil, count: plan.nodes)
        for node in running {
            var (dump, client) = (TableDump(), AgentClient(address: addresses.bound(node)))
            client.timeout = timeout
            do { try await dump.read(plan, client, AdminClient(path: files.adminSocket(node))) } catch { dump.failure = "\(error)" }
            dumps[node] = dump
        }
        return dumps
    }

    private mutating func read(_ plan: LivePlan, _ client: AgentClient, _ admin: AdminClient) async throws {
        let listed = try await client.query("SELECT name FROM sqlite_schema WHERE type = 'table'").all().flatMap(\.values)
        func columns(of table: String) async throws -> [String] {
            guard listed.contains(.text(table)) else { return [] }
            return try await client.query("SELECT * FROM \(WorkloadTable.quote(table)) LIMIT 0").table().columns
        }
        func rows(_ terms: [String], of table: String) async throws -> [[Value]] {
            guard !terms.isEmpty else { return [] }
            let order = terms.indices.map { "\($0 + 1) COLLATE BINARY" }.joined(separator: ", ")
            let sql = "SELECT \(terms.joined(separator: ", ")) FROM \(WorkloadTable.quote(table)) ORDER BY \(order)"
            return try await client.query(sql).all().map(\.values)
        }
        for table in plan.scenario.tables {
            guard !plan.scenario.migratedTables.contains(table.name) else {
                tables.append([])
                continue
            }
            let present = try await columns(of: table.name)
            let values = table.values.map { present.contains($0.name) ? WorkloadTable.quote($0.name) : "NULL" }
            tables.append(try await rows(table.keys.map { WorkloadTable.quote($0.name) } + values, of: table.name))
        }
        var others = plan.scenario.sqlTables.map(\.name)
        if plan.sharesSchema {
            let schema = try await admin.schema().tables
            others += schema.tables.map(\.name)
            tables.append(schema.tables.map { $0.createStatements(in: schema).map { Value.text($0) } })
            var last: Int64 = 0
            while let writes = try await SchemaRequest.unseen(after: last).send(to: admin)["writes"]?.array, !writes.isEmpty {
                for write in writes { unseenWrites.insert([write["actor"]?.string, write["version"]?.integer?.description]) }
                last = writes.last?["number"]?.integer ?? .max
            }
        }
        for name in Set(others).sorted() {
            tables.append(try await rows(try await columns(of: name).sorted().map(WorkloadTable.quote), of: name))
        }
    }
}
