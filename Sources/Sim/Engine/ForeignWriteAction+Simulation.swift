import CSQLite
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Simulates another program that writes to a node's database directly, bypassing the guard triggers.
extension ForeignWriteAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        guard let table = simulation.scenario.writtenTables.first else { return }
        for node in nodes {
            let host = simulation.hosts[node]
            host.foreignRows += rows
            SimulatedWriter(simulation, host).evict()
            guard let disk = host.disk else { continue }
            guard let connection = try? Connection.unguarded(.virtual(vfs: disk.vfsName, path: SimulatedHost.databasePath)) else {
                continue
            }
            defer { connection.close() }
            if apply(to: table, through: connection, using: &host.diskRandom) { simulation.markEffect(of: firing, on: host) }
        }
    }

    /// Returns whether a row has changed.
    package func apply(to table: WorkloadTable, through connection: Connection, using random: inout Random) -> Bool {
        let database = connection.handle
        // Disabling triggers disables the guards.
        _ = patina_sqlite3_db_config_flag(database, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
        for _ in 0..<rows { sqlite3_exec(database, statement(table, UInt64(random.below(1 << 30))), nil, nil, nil) }
        return sqlite3_total_changes(database) > 0
    }

    private func statement(_ table: WorkloadTable, _ number: UInt64) -> String {
        let name = WorkloadTable.quote(table.name)
        let keys = table.keys.map { WorkloadTable.quote($0.name) }.joined(separator: ", ")
        let row = "(\(keys)) = (SELECT \(keys) FROM \(name) LIMIT 1 OFFSET \(number) % max(1, (SELECT count(*) FROM \(name))))"
        guard !deletes, let value = table.values.first else { return "DELETE FROM \(name) WHERE \(row)" }
        return "UPDATE \(name) SET \(WorkloadTable.quote(value.name)) = 'foreign \(number)' WHERE \(row)"
    }
}
