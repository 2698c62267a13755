import PatinaHost
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

extension CommandAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for host in nodes.map({ simulation.hosts[$0] }) {
            if host.pausedBy == 0 { SimulatedWriter(simulation, host).evict() }
            guard let process = host.process, let store = process.store, host.pausedBy == 0, process.acceptsCommands,
                let agents = simulation.agents, let availability = process.core.controllers?.view
            else { continue }
            let (mark, random) = (firing * simulation.hosts.count + host.index, Random(seed: seed).fork("node", UInt64(host.index)))
            LeasedTransaction(simulation: simulation, host: host, process: process) {
                [unowned simulation, unowned host, unowned process, unowned store, unowned agents] () throws(StoreError) in
                var client = SimulatedClient(
                    host: host, process: process, store: store, availability: availability, checks: agents, mark: mark, random: random)
                guard let outcome = try client.run(command, schema: simulation.sharedSchema) else { return simulation.refuse(at: host) }
                simulation.faultEffects.mark(firing)
                simulation.chargeSyncs(to: host)
                for chunks in outcome.chunksByVersion { simulation.committed(chunks, process, at: host) }
                simulation.scheduleSchemaWork(of: host)
                simulation.checkpointIfLong(at: host)
                simulation.scheduleTurn(at: host)
            } failed: { [unowned simulation, unowned host] error in
                if error.isOfStorage { simulation.noteFailure(of: error, at: host, "a command") } else { simulation.refuse(at: host) }
            }.run()
        }
    }
}

/// Runs one command as the agent's front end for it does, and tells the checks.
private struct SimulatedClient {
    private struct Serial: IdentitySequence {
        let key: String
        let width: IdentityWidth
        var start: Int64 { 1 }
        var increment: Int64 { 1 }
        var column: (table: String, name: String)? { (key, "id") }
    }

    let host: SimulatedHost
    let process: Process
    let store: Store
    let availability: HostView
    let checks: AgentChecks
    /// A number that no other command has.
    let mark: Int
    var random: Random

    private var wall: Int64 { host.wall.nanoseconds / 1_000_000 }

    /// Returns nil if the front end would refuse the command, or make it wait.
    mutating func run(_ command: CommandAction.Command, schema: SharedSchemaChecker?) throws(StoreError) -> TransactionOutcome? {
        let isBuiltIn =
            switch command {
            case .keyWrite, .keyPut, .tokenChange: true
            case .serialInsert, .tableDrop: false
            }
        guard !process.delaysWrites(toBuiltInTables: isBuiltIn), process.writeRefusal == nil else { return nil }
        return switch command {
        case .keyWrite: try writeRandomKey()
        case .keyPut(let key, let value): try write(value, to: key)
        case .serialInsert(let width): try insert(Serial(key: AgentTables.serial(width).name, width: width))
        case .tokenChange: try changeToken()
        case .tableDrop: try changeTable(schema)
        }
    }

    /// A group commit of one, because only that creates a built-in table.
    private func transact(_ statements: [Statement]) throws(StoreError) -> TransactionOutcome {
        var waiting: SharedTransaction? = SharedTransaction(statements)
        return try (store.transactTogether { waiting.take() }.first ?? .failure(.closed)).get()
    }

    private mutating func writeRandomKey() throws(StoreError) -> TransactionOutcome? {
        // The higher keys are written less often, so that their marks grow old.
        let key = "key-\(random.below(1 + random.below(CommandAction.keyCount)))"
        return try write(random.below(2) == 0 ? "value-\(mark)" : nil, to: key)
    }

    private func write(_ value: String?, to key: String) throws(StoreError) -> TransactionOutcome? {
        guard availability.mayAnswer else { return nil }
        let cell = value.map { KeyValueCell(Array($0.utf8)) }
        let statements = KeyValueTable.write(cell, to: Array(key.utf8), now: wall, retention: host.settings.keyRetention)
        do throws(StoreError) {
            let row = try checks.keys.row(of: key, in: process)
            checks.keys.check(key, row ?? [], at: host)
            let outcome = try transact(statements)
            checks.keys.wrote(value, to: key, createsRow: row == nil || outcome.results[0].rowsAffected > 0, outcome, at: host)
            return outcome
        } catch {
            if error.isOfStorage { checks.keys.exempt(key) }
            throw error
        }
    }

    private mutating func insert(_ sequence: Serial) throws(StoreError) -> TransactionOutcome? {
        guard let allocator = process.agent?.identities, allocator.isUsable.load(ordering: .acquiring) else { return nil }
        for probe in allocator.probes(for: [sequence]) {
            allocator.seed(probe, highest: (try? process.rows(of: Statement(probe.sql)))?.first?.first)
        }
        guard let value = try? allocator.next(sequence) else {
            checks.identities.ranOut(of: sequence.key, at: host)
            return nil
        }
        process.core.handle(.review, now: checks.clock.now)
        // A value that the table already has would fail here, which is just as wrong as one that replaces a row elsewhere.
        checks.identities.issued(value, of: sequence.key, at: host)
        let insertion = "INSERT INTO \(sequence.key) (id, writer) VALUES (?1, ?2)"
        let outcome = try transact([Statement(insertion, .positional([.integer(value), .text(Array("\(mark)".utf8))]))])
        checks.identities.inserted(value, of: sequence.key, outcome, at: host)
        return outcome
    }

    private mutating func changeToken() throws(StoreError) -> TransactionOutcome? {
        guard availability.mayAnswer, availability.removal == nil else { return nil }
        let name = "token-\(random.below(CommandAction.tokenCount))"
        let ledger = TokenLedger<SimulatedSecret>(try store.clusterRecords(of: .token))
        let lineages = ledger.secrets.filter { $0.name == name }.map(\.lineage)
        if !lineages.isEmpty, random.below(3) == 0 {
            guard let changes = try? ledger.revocation(of: name, now: wall) else { return nil }
            let outcome = try store.changeClusterRecords(changes)
            checks.tokens.revoked(lineages, outcome, at: host)
            return outcome
        }
        guard process.node.members.allSatisfy({ !$0.state.isPresent || $0.attributes.features.contains(.clusterRecords) }) else {
            return nil
        }
        let rotation = try? ledger.rotation(of: name, ending: random.below(2) == 0 ? nil : wall + 5_000, now: wall)
        guard let changes = rotation?.changes ?? (try? ledger.creation(of: name, now: wall)) else { return nil }
        let secret = TokenLedger<SimulatedSecret>.secret(
            of: name, lineage: rotation?.newest.lineage ?? "l\(mark)", id: "s\(mark)", value: Array("\(wall)".utf8))
        return try store.changeClusterRecords(changes + [secret])
    }

    private mutating func changeTable(_ schema: SharedSchemaChecker?) throws(StoreError) -> TransactionOutcome? {
        if store.ddlRefusal != nil { checks.outcome.refusedMigrations += 1 }
        let tables = try store.schemaInForce().visibleTables.filter { $0.name.hasPrefix("dropped_") }
        let hidden = try store.declaredSchema().tables.filter { table in
            table.name.hasPrefix("dropped_") && !tables.contains { $0.id == table.id }
        }
        if let table = random.element(of: hidden), random.below(4) == 0,
            let drop = try store.schemaHistory().entries.last(where: { $0.table == table.id })
        {
            let outcome = try store.revertSchemaChange(drop.id)
            checks.drops.reverted(drop, of: table.id, outcome, at: host)
            return outcome
        }
        let step = RandomMigration.Step(creatingOrDropping: tables, mark: mark, random: &random)
        let before = store.clusterRecordRevision
        let outcome = try store.transact(step.statements.map { Statement($0) })
        if let row = step.marked, let version = outcome.version { schema?.acknowledged(row, version: version, by: host) }
        if store.clusterRecordRevision != before { checks.availability.changedSchema(at: host) }
        return outcome
    }
}
