import PatinaProtocol
import PatinaSimScenario
import PatinaStore

extension TablePauseAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for table in tables {
            let version = PauseOperator(simulation: simulation).togglePause(at: pausers) { (store, node) throws(StoreError) in
                do throws(StoreError) { return try store.pause(table, host: "node:\(node)") } catch {
                    if error.isFatal {
                        simulation.faultEffects.mark(firing)
                        simulation.pausedTables.append(OperatorPause(table: table, version: nil, firing: firing, resumers: resumers))
                    }
                    throw error
                }
            }
            guard let version else { continue }
            simulation.faultEffects.mark(firing)
            simulation.referee.paused.begin(table, from: simulation.clock.now + within)
            simulation.pausedTables.append(OperatorPause(table: table, version: version, firing: firing, resumers: resumers))
        }
    }

    package func end(in simulation: Simulation, firing: Int) {
        for index in simulation.pausedTables.indices where simulation.pausedTables[index].firing == firing {
            simulation.pausedTables[index].isOver = true
        }
        PauseOperator(simulation: simulation).resumeTables()
    }
}

/// A table that the simulated operator has paused.
struct OperatorPause {
    let table: String
    /// Nil if the commit failed. It may still survive the restart, so the operator resumes the table wherever it is paused.
    let version: ActorVersion?
    let firing: Int
    let resumers: [Int]
    var isOver = false
    /// The host on which it was resumed. If that host is removed, the resumption may be lost with it, so the operator repeats it.
    var resumedAt: Int?
}

/// The simulated operator of the fault `table-pause`.
struct PauseOperator {
    let simulation: Simulation

    private var hosts: [SimulatedHost] { simulation.hosts }

    /// Resumes each table whose pauses have all ended. A node can end only the pauses that it has received, so this is retried at each
    /// periodic check until it succeeds on such a node.
    func resumeTables() {
        for pause in simulation.pausedTables where !simulation.pausedTables.contains(where: { $0.table == pause.table && !$0.isOver }) {
            if let host = pause.resumedAt, !hosts[host].isRemoved { continue }
            simulation.referee.paused.end(pause.table)
            let nodes = (pause.resumers + hosts.indices.filter { !pause.resumers.contains($0) }).filter { !hosts[$0].isRemoved }
            let knowing = nodes.filter { node in pause.version.flatMap { hosts[node].ledger?.isComplete($0.actor, $0.version) } == true }
            var resumer: Int?
            _ = togglePause(at: knowing.isEmpty ? nodes : knowing) { (store, node) throws(StoreError) in
                guard resumer == nil else { return nil }
                let outcome = try store.resume(pause.table)
                if !knowing.isEmpty { resumer = node }
                return outcome
            }
            if let resumer, let index = simulation.pausedTables.firstIndex(where: { $0.version == pause.version }) {
                simulation.pausedTables[index].resumedAt = resumer
            }
        }
    }

    /// Tries the nodes in order until one of them commits a version.
    fileprivate func togglePause(
        at nodes: [Int], _ act: (Store, _ node: Int) throws(StoreError) -> TransactionOutcome?
    ) -> ActorVersion? {
        for node in nodes {
            let host = hosts[node]
            if host.pausedBy == 0 { SimulatedWriter(simulation, host).evict() }
            guard let process = host.process, let store = process.store, host.pausedBy == 0 else { continue }
            do throws(StoreError) {
                guard let outcome = try act(store, node) else { continue }
                simulation.chargeSyncs(to: host)
                simulation.committed(PlannedTransaction(node: node), outcome, process, at: host)
                simulation.scheduleSchemaWork(of: host)
                simulation.scheduleTurn(at: host)
                return outcome.version.map { ActorVersion(store.actor, $0) }
            } catch {
                // This node's schema lacks the table.
                if case .statementRefused = error { continue }
                simulation.noteFailure(of: error, at: host, "a pause")
            }
        }
        return nil
    }

    func noteCommit(
        _ rows: [RowWrite], _ client: SQLWorkloadTransaction?, _ outcome: TransactionOutcome, version: UInt64, by host: SimulatedHost
    ) {
        guard !simulation.referee.paused.isEmpty else { return }
        let own = zip(client?.workload.targets ?? [], outcome.results).compactMap { $1.rowsAffected > 0 ? $0 : nil }
        let tables = rows.map { simulation.workloads.tables[$0.table].name } + own
        simulation.referee.paused.committed(ActorVersion(host.identity, version), tables: tables, at: simulation.clock.now)
    }
}
