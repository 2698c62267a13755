import PatinaHost
import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// A client of a workload of kind `sql`, `kv` or `register`, which sends one transaction or request to its host.
struct WorkloadClient {
    private static let identityPollInterval = Duration.milliseconds(50)

    private let simulation: Simulation
    private let host: SimulatedHost
    private let transaction: PlannedTransaction

    init(_ simulation: Simulation, _ transaction: PlannedTransaction) {
        (self.simulation, host, self.transaction) = (simulation, simulation.hosts[transaction.node], transaction)
    }

    private var referee: Referee { simulation.referee }
    private var moment: SQLWorkloadTransaction.Moment { .init(wall: host.wall.nanoseconds, now: simulation.now) }

    func arrive() {
        if let request = transaction.request { return send(request) }
        // Go through the inbox, because a paused host does not answer queries.
        if transaction.own?.workload.read == nil { write(after: nil) } else { simulation.process(.clientReads(transaction)) }
    }

    // MARK: SQL

    /// Runs the workload's `read`, or a query of an interactive transaction that does not hold the writer yet.
    func read() {
        var transaction = transaction
        guard let runner = simulation.sqlRunner, let client = transaction.own else { return }
        do throws(StoreError) {
            guard let query = try transaction.dialogue?.next(at: moment) ?? client.query(at: moment) else { return }
            let answer = try runner.answer(to: query, at: host, within: runner.workloadBounds[client.index], isFirstEnough: true)
            transaction.dialogue?.record(answer)
            if transaction.dialogue?.isFinished ?? answer.rows.isEmpty { return referee.workloads.done(transaction, changed: false) }
            if transaction.dialogue == nil { try SQLDialogue(client, after: answer).demandColumns() }
            simulation.timeline.heap.push(.clientWrites(transaction, answer), at: (simulation.now + client.think).nanoseconds)
        } catch {
            refused(error)
        }
    }

    func write(after answer: QueryAnswer?) {
        var transaction = transaction
        guard let client = transaction.own else { return }
        if client.workload.begin != nil || simulation.scenario.dialect == .postgres {
            transaction.dialogue = transaction.dialogue ?? SQLDialogue(client, after: answer)
        }
        transaction.statements = transaction.dialogue?.statements(at: moment) ?? client.statements(at: moment, after: answer)
        if transaction.dialogue?.needsWriter == false { return simulation.process(.clientReads(transaction)) }
        guard host.process?.agent?.session?.awaitsIdentities == true else { return simulation.submit(transaction) }
        let retry = simulation.now + Self.identityPollInterval
        simulation.timeline.heap.push(.clientWrites(transaction, QueryAnswer(columns: [])), at: retry.nanoseconds)
    }

    /// The transaction for a group commit, with its workload's step limit.
    func bounded(in store: Store) -> SharedTransaction {
        guard let runner = simulation.sqlRunner, let client = transaction.own else { return SharedTransaction(transaction.statements) }
        return runner.workloadBounds[client.index].transaction(transaction.statements, in: store)
    }

    /// Runs the rest of a dialogue when its time on the writer ends. Nothing else has written meanwhile, so that is as if each statement
    /// had run at its own time.
    func commit(_ dialogue: SQLDialogue) -> Result<TransactionOutcome, StoreError> {
        guard let runner = simulation.sqlRunner, let process = host.process else { return .failure(.closed) }
        var dialogue = dialogue
        let start = moment.earlier(by: SQLDialogue(dialogue.client).remainingThink)
        defer { simulation.chargeSyncs(to: host) }
        return Result { () throws(StoreError) in
            try process.withSession(at: simulation.now) { session throws(StoreError) in
                try session.transact(within: runner.workloadBounds[dialogue.client.index], since: start.wall) { run in
                    while let statement = try dialogue.next(at: moment.earlier(by: dialogue.remainingThink)) {
                        dialogue.record(try run(statement))
                    }
                    if dialogue.isAbandoned { throw StoreError.abandoned }
                }
            }
        }
    }

    func refused(_ error: StoreError) {
        if error == .abandoned { return referee.workloads.done(transaction, changed: false) }
        simulation.refuse(at: host)
        referee.workloads.refused(transaction, at: simulation.now, SQLFailure(error, limit: simulation.scenario.stepLimit))
        if let failure = referee.workloads.firstFailure { referee.checks.violatedElsewhere(at: failure.at) }
    }

    // MARK: Keys and services

    private func send(_ request: WorkloadRequest) {
        // The completion runs on the simulation's only thread.
        nonisolated(unsafe) let referee = referee
        let (transaction, node) = (transaction, "node:\(host.index)")
        // This stands until a response replaces it.
        let silence = host.isUp ? "\(node) was not ready, or did not respond" : "\(node) was not running"
        referee.workloads.refused(transaction, at: transaction.due, SQLFailure(.temporary, silence))
        let done: ServiceProcess.Completion = { failure in
            guard let failure else { return referee.workloads.done(transaction, changed: true) }
            referee.workloads.refused(transaction, at: transaction.due, SQLFailure(.temporary, "\(node) refused it: \(failure)"))
        }
        switch request.operation {
        case .put(let key, let value): write(KeyValueCell(value), to: key)
        case .delete(let key): write(nil, to: key)
        case .register(let service, let check): change(service, .register(check), done)
        case .deregister(let service): change(service, .deregister, done)
        }
    }

    private func write(_ cell: KeyValueCell?, to key: String) {
        guard host.process?.core.controllers?.view.mayAnswer == true else { return simulation.refuse(at: host) }
        // That check knows only the writes of faults.
        simulation.agents?.keys.exempt(key)
        var transaction = transaction
        transaction.statements = KeyValueTable.write(
            cell, to: Array(key.utf8), now: host.wall.nanoseconds / 1_000_000, retention: host.settings.keyRetention)
        simulation.submit(transaction)
    }

    private func change(_ service: String, _ change: ServiceAction.Change, _ done: @escaping ServiceProcess.Completion) {
        guard let process = host.process, simulation.agents?.services?.request(change, of: [service], at: host, done: done) == true else {
            return simulation.refuse(at: host)
        }
        simulation.performOutputs(of: process, at: host)
    }
}

extension StoreError {
    fileprivate static let abandoned = parameter(message: "the client found no row, and rolled back", sql: "")
}
