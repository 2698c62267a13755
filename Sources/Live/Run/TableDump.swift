import PatinaClient
import PatinaProtocol
import PatinaSim

/// The contents of a scenario's tables on one agent, read over HTTP.
struct TableDump: Sendable {
    /// For each table its rows: key columns first, then the others, in the order of the keys.
    var tables: [[[Value]]] = []
    /// Why the tables could not be read; nil on success.
    var failure: String?

    /// The timeout of one query.
    private static let timeout: Duration = .seconds(30)

    /// The tables of all agents that are running.
    static func all(_ plan: LivePlan, _ addresses: LoopbackPlan, running: [Int]) async -> [TableDump?] {
        var dumps = [TableDump?](repeating: nil, count: plan.nodes)
        for node in running {
            var dump = TableDump()
            do {
                for table in plan.scenario.writtenTables { dump.tables.append(try await rows(of: table, at: addresses.bound(node))) }
            } catch {
                dump.failure = "\(error)"
            }
            dumps[node] = dump
        }
        return dumps
    }

    private static func rows(of table: WorkloadTable, at address: Address) async throws -> [[Value]] {
        var client = AgentClient(address: address)
        client.timeout = timeout
        let columns = (table.keys + table.values).map { WorkloadTable.quote($0.name) }.joined(separator: ", ")
        let keys = (table.keys.isEmpty ? table.values : table.keys).map { WorkloadTable.quote($0.name) }.joined(separator: ", ")
        return try await client.query("SELECT \(columns) FROM \(WorkloadTable.quote(table.name)) ORDER BY \(keys)").all().map(\.values)
    }
}
