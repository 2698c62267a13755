import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// The clients of `sql` workloads.
extension Simulation {
    func clientArrives(_ transaction: PlannedTransaction, _ client: SQLWorkloadTransaction) {
        // Go through the inbox, because a paused host does not answer queries.
        if client.workload.read == nil { clientWrites(transaction, after: nil) } else { process(.clientReads(transaction)) }
    }

    func clientReads(_ transaction: PlannedTransaction) {
        let host = hosts[transaction.node]
        guard let sqlRunner, let client = transaction.own, let query = client.query(at: host.moment(at: clock.now)) else { return }
        switch sqlRunner.ask(query, at: host, within: sqlRunner.workloadBounds[client.index], isFirstEnough: true) {
        case .silence: refuse(at: host)
        case .failure(let reason): clientRefused(client, at: host, reason)
        case .rows(let answer) where answer.rows.isEmpty: sqlRunner.tally.done(client, changed: false)
        case .rows(let answer): timeline.heap.push(.clientWrites(transaction, answer), at: (clock.now + client.think).nanoseconds)
        }
    }

    func clientWrites(_ transaction: PlannedTransaction, after answer: QueryAnswer?) {
        var transaction = transaction
        transaction.statements = transaction.own?.statements(at: hosts[transaction.node].moment(at: clock.now), after: answer) ?? []
        submit(transaction)
    }

    func bounded(_ transaction: PlannedTransaction, in store: Store) -> SharedTransaction {
        guard let sqlRunner, let client = transaction.own else { return SharedTransaction(transaction.statements) }
        return sqlRunner.workloadBounds[client.index].transaction(transaction.statements, in: store)
    }

    func clientRefused(_ client: SQLWorkloadTransaction, at host: SimulatedHost, _ reason: String) {
        refuse(at: host)
        sqlRunner?.tally.refused(client, by: host.index, at: clock.now, reason)
        if let failure = sqlRunner?.tally.firstFailure { referee.checks.violatedElsewhere(at: failure.at) }
    }
}

extension SimulatedHost {
    fileprivate func moment(at now: Instant) -> SQLWorkloadTransaction.Moment { .init(wall: wall.nanoseconds, now: now) }
}
