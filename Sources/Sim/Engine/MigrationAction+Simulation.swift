import PatinaProtocol
import PatinaSimScenario
import PatinaStore

extension MigrationAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for host in nodes.map({ simulation.hosts[$0] }) {
            guard let process = host.process, let store = process.store, host.pausedBy == 0, process.acceptsCommands else { continue }
            do throws(StoreError) {
                let step = try step(at: host, store, in: simulation, firing: firing)
                if store.ddlRefusal != nil { simulation.agents?.outcome.refusedMigrations += 1 }
                let before = store.clusterRecordRevision
                let outcome = try store.transact(step.statements.map { Statement($0) })
                if store.clusterRecordRevision != before { simulation.agents?.availability.changedSchema(at: host) }
                simulation.faultEffects.mark(firing)
                simulation.chargeSyncs(to: host)
                if let row = step.marked, let version = outcome.version {
                    simulation.sharedSchema?.acknowledged(row, version: version, by: host)
                }
                for chunks in outcome.chunksByVersion { simulation.committed(chunks, process, at: host) }
                simulation.scheduleSchemaWork(of: host)
                simulation.scheduleTurn(at: host)
            } catch {
                // A statement of the scenario that cannot be parsed would fail at every node.
                if error.isRefusedMigration, error.detail?.kind != .syntax {
                    simulation.refuse(at: host)
                } else {
                    simulation.noteFailure(of: error, at: host, "a migration")
                }
            }
        }
    }

    private func step(at host: SimulatedHost, _ store: Store, in simulation: Simulation, firing: Int) throws(StoreError)
        -> RandomMigration.Step
    {
        switch source {
        case .statements(let statements): return RandomMigration.Step(statements: statements)
        case .random(let seed):
            let files = simulation.scenario.schema + AgentTables.ofConsul
            var migration = RandomMigration(
                schema: try store.schemaInForce(), protecting: files.flatMap(\.tableNames) + AgentTables.all.map(\.name),
                random: Random(seed: seed).fork("node", UInt64(host.index)))
            return migration.step(mark: firing * simulation.hosts.count + host.index)
        }
    }
}

extension Simulation {
    /// Announces a local version that no workload has planned.
    func committed(_ chunks: [Chunk], _ process: Process, at host: SimulatedHost) {
        guard let first = chunks.first else { return }
        let outcome = TransactionOutcome(results: [], version: first.id.version, timestamp: first.timestamp, chunks: chunks)
        committed(PlannedTransaction(node: host.index), outcome, process, at: host)
    }
}
