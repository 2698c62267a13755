import PatinaIO
import PatinaProtocol
import PatinaStore

/// The writer's scheduling: what it does next, and how it waits.
extension WriterThread {
    enum Turn: Sendable {
        case job(WriterJob)
        case finishCheckpoint
        case maintenance
        case stop
    }

    /// - Parameters:
    ///   - notBefore: the end of a throttling delay. Only checkpoints run before it.
    ///   - nextCheck: when the database files are next checked.
    ///   - handoff: keeps a client's socket afterwards only if the turn is that client's transaction.
    func nextTurn(_ plan: MaintenancePlan, notBefore: Instant?, _ nextCheck: Instant, _ handoff: SocketHandoff) -> Turn {
        while let loan = handoff.loan() {
            let (found, asked) = state.withLock { state in
                let found = choose(&state, plan, notBefore, nextCheck)
                if case .waiting = found { state.loan = loan }
                return (found, state.asked.take())
            }
            switch found {
            case .waiting(let deadline): handoff.waitAndRead(until: deadline)
            case .done(let turn):
                if case .job(let job) = turn, job.id == asked { handoff.foundWork() } else { handoff.giveBack() }
                return turn
            }
        }
        return state.waitWithDeadline { choose(&$0, plan, notBefore, nextCheck) } ?? .maintenance
    }

    private func choose(
        _ state: inout State, _ plan: MaintenancePlan, _ notBefore: Instant?, _ nextCheck: Instant
    ) -> Monitor<State>.Outcome<Turn> {
        state.loan = nil
        if state.phase == .stopping { return .done(.stop) }
        let mayMaintain = state.phase == .running && state.maintenance != nil
        // Finishing a checkpoint comes first: it is short, and grows the longer it waits.
        if mayMaintain, state.isCheckpointUnfinished {
            state.isCheckpointUnfinished = false
            return .done(.finishCheckpoint)
        }
        let now = Instant.now
        if mayMaintain, let notBefore, now < notBefore { return .waiting(until: notBefore) }
        if mayMaintain, plan.latest <= now { return .done(.maintenance) }
        state.queue.unpark(dueAt: now)
        if let job = state.queue.next() {
            // Under the lock, so that `cancel` finds a job either in the queue or behind the gate.
            enter(job)
            (state.isBusy, state.holder) = (true, job.client)
            return .done(.job(job))
        }
        let retry = state.queue.nextRetry
        guard mayMaintain else { return .waiting(until: retry) }
        return plan.earliest <= now ? .done(.maintenance) : .waiting(until: min(plan.earliest, nextCheck, retry ?? nextCheck))
    }

    /// Keeps a job that needs the migration lease, or that a migration is in the way of. Returns false if the job has to fail instead.
    func retry(_ job: WriterJob, after error: StoreError) -> Bool {
        var job = job
        if error == .needsLease { job.kind = .migration(.declared) }
        return state.withLock { state in
            guard !state.isEnding, !state.cancelled.contains(job.id), state.queue.park(job, now: .now) else { return false }
            // A decision that has come since the job's attempt has found no parked job to wake.
            if error == .needsLease || error == .leasePending && migrations.isDecided { state.queue.unparkMigrations() }
            return true
        }
    }

    /// Changes the state and wakes the thread, whether it waits on the condition or on a socket.
    func updateState(_ change: (inout State) -> Void) {
        state.withLockSignalling { state in
            change(&state)
            state.loan.take()?.recall()
        }
    }
}
