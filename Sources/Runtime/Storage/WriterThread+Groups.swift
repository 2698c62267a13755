import PatinaHost
import PatinaIO
import PatinaProtocol
import PatinaStore

/// Transactions that share a commit.
extension WriterThread {
    /// Runs a transaction and those queued behind it in one group commit. Results are delivered in order after the commit.
    func runTogether(
        _ first: WriterJob, _ transaction: SharedTransaction,
        _ answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void,
        _ store: Store
    ) {
        var now = Instant.now
        var schedule = CommitSchedule(bounds.group, now: now)
        var answers: [(WriterJob, @Sendable (Result<TransactionOutcome, StoreError>) -> Void)] = []
        feed?.holdSignal()
        let results = store.transactTogether {
            defer { schedule.handle(.began, now: now) }
            if answers.isEmpty {
                answers.append((first, answer))
                return transaction
            }
            now = .now
            guard schedule.admits(at: now), let job = nextOfGroup(in: store) else { return nil }
            guard case .transaction(let statements, let key, let answer) = job.work else {
                preconditionFailure("a group must contain only transactions")
            }
            answers.append((job, answer))
            return shared(job, statements, key)
        }
        for index in results.indices { answers[index].0.span?.record(results[index], groupSize: results.count) }
        announce(results, store)
        for ((job, answer), result) in zip(answers, results) {
            if case .failure(let error) = result, error.isMigrationConflict, retry(job, after: error) { continue }
            answer(result.mapError { explained($0, job.id) })
        }
    }

    /// Counts a commit, and wakes the node and then the subscription thread. Call it before answering the clients, because the peers have
    /// the longest way to go.
    func announce(_ results: [Result<TransactionOutcome, StoreError>], _ store: Store) {
        let succeeded = results.count { if case .success = $0 { true } else { false } }
        let broadcast = state.withLock { state in
            if succeeded > 0 { state.commits += 1 }
            state.committedTransactions += UInt64(succeeded)
            state.isShared = false
            return state.broadcast
        }
        broadcast?(results)
        feed?.releaseSignal()
        schemas.publish(store)
    }

    /// A transaction can be interrupted while it runs, but not during the shared commit.
    func shared(_ job: WriterJob, _ statements: [Statement], _ key: RequestKey?) -> SharedTransaction {
        var texts = statements.makeIterator()
        var transaction = SharedTransaction(
            statements, key: key, by: job.bearer,
            willBegin: { [self] in
                enter(job)
                texts = statements.makeIterator()
                job.span?.leftQueue()
            }, willRun: { [gate] in gate.allow(job.timeout, for: texts.next()?.sql) }, didEnd: { [gate] in gate.leave() })
        (transaction.accept, transaction.migration) = (job.conditions?.accept, job.migration)
        return transaction
    }

    private func nextOfGroup(in store: Store) -> WriterJob? {
        state.withLock { [revision = schemas.revision(of: store)] state in
            guard state.phase != .stopping, let job = state.queue.nextOfGroup(revision: revision) else { return nil }
            // Under the lock, as in `nextTurn`.
            enter(job)
            state.isShared = true
            return job
        }
    }
}
