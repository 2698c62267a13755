import PatinaAccess
import PatinaHost
import PatinaIO
import PatinaProtocol
import PatinaStore

extension WriterThread {
    /// Runs a lease, and those queued behind it that may share its sync.
    func runLeases(from first: WriteLease, _ store: Store) {
        // Each request enters the gate itself, so that an interrupted query does not affect the next one.
        gate.leave()
        let schedule = CommitSchedule(bounds.group, syncTime: state.withLock { $0.syncTime }, now: .now)
        let turn = LeaseTurn(store, schedule, driver: WriterLeaseDriver(writer: self, store: store))
        first.hold(turn, store)
        while turn.admitsLease, !store.migrations.isHoldingTables, let lease = nextLease() { lease.hold(turn, store) }
        turn.close()
        state.withLock { $0.syncTime = turn.schedule.syncTime }
    }

    private func nextLease() -> WriteLease? {
        state.withLock { state in
            guard state.phase != .stopping, let lease = state.queue.nextLeaseOfGroup() else { return nil }
            (state.holder, state.isShared) = (lease.terms.holder, true)
            return lease
        }
    }
}

/// Connects a `LeaseTurn` to the writer's thread.
struct WriterLeaseDriver: LeaseDriver {
    let writer: WriterThread
    let store: Store

    var now: Instant { .now }

    func shielded(_ body: () -> Void) { writer.gate.shielded(body) }

    func publish(_ results: [(lease: WriteLease.Ending, result: Result<TransactionOutcome, StoreError>)]) {
        for (ending, result) in results { ending.participant?.finish(isCommitted: (try? result.get()) != nil) }
        for (ending, result) in results { ending.lease.mailbox.commitSpan?.record(result, groupSize: results.count) }
        writer.announce(results.map(\.result), store)
        for (ending, result) in results { ending.answer(result) }
    }
}
