import PatinaAccess
import PatinaHost
import PatinaIO
import PatinaProtocol
import PatinaStore

extension WriterThread {
    /// How long an interactive transaction waits for a committed migration although it may not write the held tables.
    private static let holdWait = Duration.seconds(10)

    /// Returns false if the job was parked or has failed, because of a migration.
    func isReady(_ job: WriterJob, _ lease: WriteLease, _ store: Store) -> Bool {
        guard lease.terms.migration != .none else {
            guard store.migrations.isHoldingTables else { return true }
            // It cannot be run again, and it is not known which tables it will write.
            let since = state.withLock { $0.finalHoldSince }
            let mayTry = !lease.terms.awaitsMigration && since.map { Instant.now - $0 >= Self.holdWait } == true
            return mayTry || !retry(job, after: .heldByMigration)
        }
        return hasLease(job, as: lease.terms.migration, store)
    }

    /// Takes the migration lease. Returns false if the job was parked to wait for it, or has failed.
    func hasLease(_ job: WriterJob, as terms: MigrationTerms, _ store: Store) -> Bool {
        do throws(StoreError) { try store.migrations.takeLease(terms) } catch {
            if !error.isMigrationConflict || !retry(job, after: error) { job.abandon(error) }
            return false
        }
        return true
    }

    /// Lets the parked jobs try again if the last job has narrowed or ended a hold.
    func noteHold(of store: Store, wasFinal: Bool) {
        let (isHolding, isFinal) = (store.migrations.isHoldingTables, store.migrations.isHoldingTables && store.migrations.isHoldFinal)
        guard !isHolding || isFinal != wasFinal else { return }
        state.withLock { state in
            state.finalHoldSince = isFinal ? .now : nil
            state.queue.unpark(dueAt: nil)
        }
    }

    /// Runs a lease, and those queued behind it that may share its sync.
    func runLeases(from first: WriteLease, _ store: Store) {
        // Each request enters the gate itself, so that an interrupted query does not affect the next one.
        gate.leave()
        let schedule = CommitSchedule(bounds.group, syncTime: state.withLock { $0.syncTime }, now: .now)
        let turn = LeaseTurn(store, schedule, driver: WriterLeaseDriver(writer: self, store: store))
        first.hold(turn, store)
        while turn.admitsLease, !store.migrations.isHoldingTables, !migrations.isUsed, let lease = nextLease() { lease.hold(turn, store) }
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
