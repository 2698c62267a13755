import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// What a run with workloads or checks in SQL keeps. Other runs have none.
final class OwnSQLState {
    var rules: RuleBoard
    var tally: OwnTally

    init(scenario: Scenario, faults: FaultPlan) {
        rules = RuleBoard(scenario: scenario, faults: faults)
        tally = OwnTally(scenario)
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
        guard let client = transaction.own, let query = client.query(at: moment(at: host)) else { return }
        switch ask(query, at: host, isFirstEnough: true) {
        case .silence: refuse(at: host)
        case .failure(let reason): clientRefused(client, at: host, reason)
        case .rows(let answer) where answer.rows.isEmpty: ownSQL?.tally.done(client, changed: false)
        case .rows(let answer): heap.push(.clientWrites(transaction, answer), at: (clock.now + client.think).nanoseconds)
        }
    }

    func clientWrites(_ transaction: PlannedTransaction, after answer: QueryAnswer?) {
        var transaction = transaction
        transaction.statements = transaction.own?.statements(at: moment(at: hosts[transaction.node]), after: answer) ?? []
        submit(transaction)
    }

    func clientRefused(_ client: OwnTransaction, at host: Host, _ reason: String) {
        refuse(at: host)
        ownSQL?.tally.refused(client, by: host.index, at: clock.now, reason)
        if let failure = ownSQL?.tally.firstFailure { referee.checks.violatedElsewhere(at: failure.at) }
    }

    private func moment(at host: Host) -> OwnTransaction.Moment { OwnTransaction.Moment(wall: host.wall.nanoseconds, now: clock.now) }

    /// Reads as a client does: what is committed, on a connection beside the writer.
    private func ask(_ query: Statement, at host: Host, isFirstEnough: Bool = false) -> RuleBoard.Reply {
        guard let process = host.process, let store = process.store else { return .silence }
        do throws(StoreError) {
            let reader = if let open = process.reader { open } else { try store.makeReader() }
            process.reader = reader
            return .rows(try QueryAnswer(to: query, from: reader, isFirstEnough: isFirstEnough))
        } catch {
            return error.isOfStorage || ownSQL?.tally.isOfOtherSchema("\(error)") == true ? .silence : .failure("\(error)")
        }
    }

    // MARK: Rules

    /// - Parameter changed: the only node that has to be asked anew; nil: all are.
    func askRules(changed: Host? = nil, isEnd: Bool = false) {
        guard let ownSQL else { return }
        for (rule, question, nodes) in ownSQL.rules.due(at: clock.now, isEnd: isEnd) {
            if let changed, !nodes.contains(changed.index) { continue }
            for node in nodes where changed == nil || changed?.index == node || !hosts[node].isUp {
                ownSQL.rules.hear(ask(question, at: hosts[node]), of: node, to: rule)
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
    /// It says nothing about the statement.
    var isOfStorage: Bool { isFatal || isPassing || self == .closed }
}
