import PatinaProtocol
import PatinaSimScenario
import PatinaStore

extension MigrationAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for host in nodes.map({ simulation.hosts[$0] }) {
            if host.pausedBy == 0 { SimulatedWriter(simulation, host).evict() }
            if case .statements = source {
                simulation.agents?.recovery.sent(.ddl, to: host)
                if !host.isUp || host.pausedBy > 0 {
                    let failure = SQLFailure(.temporary, "node:\(host.index) was not running")
                    simulation.referee.migrations.record(.refused(failure, nil), of: firing, at: host.index, now: simulation.now)
                }
            }
            guard let process = host.process, let store = process.store, host.pausedBy == 0, process.acceptsCommands,
                !process.delaysWrites(), process.writeRefusal == nil
            else { continue }
            var client = MigratingClient(simulation: simulation, host: host, process: process, store: store, firing: firing)
            do throws(StoreError) { try client.choose(from: source) } catch {
                client.failed(error)
                continue
            }
            if store.ddlRefusal != nil { simulation.agents?.outcome.refusedMigrations += 1 }
            let isRepeated = client.isScripted && simulation.scenario.testsApplication
            LeasedTransaction(
                simulation: simulation, host: host, process: process, body: client.run, failed: client.failed, isRepeated: isRepeated
            ).run(as: client.drawn?.terms ?? .none)
        }
    }
}

/// Runs one transaction of a `MigrationAction`, and tells the checks. Its process keeps it while it waits for the lease.
private struct MigratingClient {
    unowned let simulation: Simulation
    unowned let host: SimulatedHost
    unowned let process: Process
    unowned let store: Store
    let firing: Int
    var step = RandomMigration.Step(statements: [])
    var recipe: MigrationRecipe?
    var drawn: MigrationGrammar.Transaction?
    /// The statements are the scenario's own, and not generated.
    var isScripted = false

    /// A number that no other transaction has.
    private var mark: Int { firing * simulation.hosts.count + host.index }

    mutating func choose(from source: MigrationAction.Source) throws(StoreError) {
        switch source {
        case .statements(let statements): (step.statements, isScripted) = (statements, true)
        case .random(let seed):
            let files = simulation.scenario.schema + AgentTables.ofConsul
            var migration = RandomMigration(
                schema: DeclaredSchema(
                    tables: try store.schemaInForce().tables.filter { !MigrationRecipe.owns($0) && !MigrationGrammar.owns($0) }),
                protecting: files.flatMap(\.tableNames) + AgentTables.all.map(\.name),
                random: Random(seed: seed).fork("node", UInt64(host.index)))
            step = migration.step(mark: mark)
        case .recipe(let seed):
            var random = Random(seed: seed).fork("node", UInt64(host.index))
            let recipe = try MigrationRecipe(for: store, wall: host.wall.nanoseconds / 1_000_000, random: &random)
            (self.recipe, step.statements) = (recipe, recipe.statements(mark: mark))
        case .grammar(let seed):
            var grammar = MigrationGrammar(schema: try store.declaredSchema(), seed: seed)
            let drawn = try grammar.draw(firing: firing, host: host.index, hosts: simulation.hosts.count) {
                [process] sql throws(StoreError) in
                try process.rows(of: Statement(sql)).compactMap { if case .integer(let mark) = $0[0] { Int(mark) } else { nil } }
            }
            (self.drawn, step.statements) = (drawn, drawn.statements)
        }
    }

    func run() throws(StoreError) {
        let (before, seen) = (store.clusterRecordRevision, store.ledger)
        let old = if let recipe { try store.declaredSchema().table(named: recipe.tableName) } else { DeclaredTable?.none }
        let earlier = drawn?.kind == .migration ? try? store.declaredSchema() : nil
        var unseen: [UnseenWrite] = []
        if case .revert = recipe, simulation.agents != nil { unseen = host.unseenWrites }
        let outcome =
            if case .revert(let entry) = recipe {
                try store.revertSchemaChange(entry.id)
            } else if isScripted, simulation.scenario.origin != nil {
                try process.withSession(at: simulation.now) { session throws(StoreError) in try session.migrate(step.statements) }
            } else {
                try store.transact(step.statements.map { Statement($0) })
            }
        if store.clusterRecordRevision != before { simulation.agents?.availability.changedSchema(at: host) }
        simulation.faultEffects.mark(firing)
        if isScripted {
            simulation.agents?.recovery.accepted(.ddl, by: host)
            let version = outcome.chunks.first.map { ActorVersion($0.id.actor, $0.id.version) }
            simulation.referee.migrations.record(.committed(version), of: firing, at: host.index, now: simulation.now)
        }
        simulation.chargeSyncs(to: host)
        if let row = step.marked, let version = outcome.version { simulation.sharedSchema?.acknowledged(row, version: version, by: host) }
        if let drawn, let version = outcome.version {
            simulation.agents?.serial.committed(drawn, version: version, seen: seen, earlier: earlier, at: host)
        }
        // The checks read the store, which a disk fault may prevent. The transaction must be announced in any case.
        if let recipe {
            try? simulation.agents?.migrations.committed(recipe, mark: mark, outcome, seen: seen, old: old, unseen: unseen, at: host)
        }
        simulation.migrated(outcome, process, at: host)
    }

    func failed(_ error: StoreError) {
        if let recipe { simulation.agents?.migrations.failed(recipe, error, at: host) }
        if let drawn, error.isOfStorage { simulation.agents?.serial.mayHaveCommitted(drawn) }
        if isScripted {
            let failure = SQLFailure(error, limit: .standard, opening: "node:\(host.index) refused it: ")
            simulation.referee.migrations.record(.refused(failure, store.ledger), of: firing, at: host.index, now: simulation.now)
        }
        // A statement of the scenario that cannot be parsed would fail at every node.
        if error.isRefusedMigration || isScripted && simulation.scenario.origin != nil && !error.isOfStorage, error.detail?.kind != .syntax
        {
            simulation.refuse(at: host)
        } else {
            simulation.noteFailure(of: error, at: host, "a migration")
        }
    }
}

extension Simulation {
    /// Announces a migration's versions, and starts the work that it leaves.
    func migrated(_ outcome: TransactionOutcome, _ process: Process, at host: SimulatedHost) {
        for chunks in outcome.chunksByVersion { committed(chunks, process, at: host) }
        scheduleSchemaWork(of: host)
        scheduleTurn(at: host)
    }

    /// Announces a local version that no workload has planned.
    func committed(_ chunks: [Chunk], _ process: Process, at host: SimulatedHost) {
        guard let first = chunks.first else { return }
        let outcome = TransactionOutcome(results: [], version: first.id.version, timestamp: first.timestamp, chunks: chunks)
        committed(PlannedTransaction(node: host.index), outcome, process, at: host)
    }
}
