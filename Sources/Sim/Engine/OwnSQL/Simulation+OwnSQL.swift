import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// What a run with workloads or checks in SQL keeps. Other runs have none.
final class OwnSQLState {
    var rules: RuleBoard
    var tally: OwnTally
    /// By workload, and by rule.
    let workloadBounds: [InstructionLimit]
    let ruleBounds: [InstructionLimit]

    init(scenario: Scenario, faults: FaultPlan) {
        rules = RuleBoard(scenario: scenario, faults: faults)
        tally = OwnTally(scenario)
        workloadBounds = scenario.workloads.map { _ in scenario.stepLimit.makeBound() }
        ruleBounds = scenario.rules.map { _ in scenario.stepLimit.makeBound() }
    }
}

/// The transactions and the rules of a scenario's author.
extension Simulation {
    // MARK: Clients

    func clientArrives(_ transaction: PlannedTransaction, _ client: OwnTransaction) {
        // Through the inbox, because a machine that stands still answers no query.
        if client.workload.read == nil { clientWrites(transaction, after: nil) } else { process(.clientReads(transaction)) }
    }

    func clientReads(_ transaction: PlannedTransaction) {
        let host = hosts[transaction.node]
        guard let ownSQL, let client = transaction.own, let query = client.query(at: moment(at: host)) else { return }
        switch ask(query, at: host, within: ownSQL.workloadBounds[client.index], isFirstEnough: true) {
        case .silence: refuse(at: host)
        case .failure(let reason): clientRefused(client, at: host, reason)
        case .rows(let answer) where answer.rows.isEmpty: ownSQL.tally.done(client, changed: false)
        case .rows(let answer): heap.push(.clientWrites(transaction, answer), at: (clock.now + client.think).nanoseconds)
        }
    }

    func clientWrites(_ transaction: PlannedTransaction, after answer: QueryAnswer?) {
        var transaction = transaction
        transaction.statements = transaction.own?.statements(at: moment(at: hosts[transaction.node]), after: answer) ?? []
        submit(transaction)
    }

    func bounded(_ transaction: PlannedTransaction, in store: Store) -> SharedTransaction {
        guard let ownSQL, let client = transaction.own else { return SharedTransaction(transaction.statements) }
        return ownSQL.workloadBounds[client.index].transaction(transaction.statements, in: store)
    }

    func clientRefused(_ client: OwnTransaction, at host: Host, _ reason: String) {
        refuse(at: host)
        ownSQL?.tally.refused(client, by: host.index, at: clock.now, reason)
        if let failure = ownSQL?.tally.firstFailure { referee.checks.violatedElsewhere(at: failure.at) }
    }

    private func moment(at host: Host) -> OwnTransaction.Moment { OwnTransaction.Moment(wall: host.wall.nanoseconds, now: clock.now) }

    /// Reads as a client does: what is committed, on a connection beside the writer.
    private func ask(_ query: Statement, at host: Host, within bound: InstructionLimit, isFirstEnough: Bool = false) -> RuleBoard.Reply {
        guard let process = host.process, let store = process.store else { return .silence }
        do throws(StoreError) {
            let reader = if let open = process.reader { open } else { try store.makeReader() }
            process.reader = reader
            bound.begin(on: reader.interrupter)
            defer { bound.end(on: reader.interrupter) }
            return .rows(try QueryAnswer(to: query, from: reader, isFirstEnough: isFirstEnough))
        } catch {
            let reason = scenario.stepLimit.reason(error)
            return error.isOfStorage || ownSQL?.tally.isOfOtherSchema(reason) == true ? .silence : .failure(reason)
        }
    }

    // MARK: Rules

    /// - Parameter changed: the only node that has to be asked anew; nil: all are.
    func askRules(changed: Host? = nil, isEnd: Bool = false) {
        guard let ownSQL else { return }
        for (rule, question, nodes) in ownSQL.rules.due(at: clock.now, isEnd: isEnd) {
            if let changed, !nodes.contains(changed.index) || !ownSQL.rules.hasBegun(rule) { continue }
            for node in nodes where changed == nil || changed?.index == node || !hosts[node].isUp {
                ownSQL.rules.hear(ask(question, at: hosts[node], within: ownSQL.ruleBounds[rule]), of: node, to: rule)
            }
            ownSQL.rules.judge(rule, at: clock.now)
        }
        if let first = ownSQL.rules.firstViolation { referee.checks.violatedElsewhere(at: first) }
    }

    /// Asks for the last time.
    func finishOwnSQL() -> [SimulationReport.CheckResult] {
        guard let ownSQL else { return [] }
        askRules(isEnd: true)
        let rules = ownSQL.rules.results(in: self, hasWrites: referee.metrics.versionsAcknowledged > 0)
        if rules.contains(where: { !$0.valid }) { referee.checks.violatedElsewhere(at: clock.now) }
        return rules + ownSQL.tally.results
    }
}

extension StoreError {
    /// It says nothing about the statement. Nothing but its bound interrupts one in a simulation.
    var isOfStorage: Bool { isFatal || isPassing && self != .interrupted || self == .closed }
}
