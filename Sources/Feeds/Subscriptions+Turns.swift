import PatinaCore
import PatinaStore

/// Runs turns. A turn brings the subscribed results in line with one snapshot of the database.
extension Subscriptions {
    /// True if a turn has work even without new commits.
    public var needsTurn: Bool {
        hasWaitingTables || hasWaitingChangeClients || (nextTurn.map { $0 <= now() } ?? false)
    }

    /// True while a turn or a query that failed with a temporary error waits to be repeated.
    package var isRetrying: Bool { isPostponed || all.contains { $0.failures > 0 } }

    /// When the next turn is due even if nothing is committed.
    public var nextTurn: Instant? {
        var next: Instant? = hasWaitingTables ? now() + .milliseconds(1) : nil
        func note(_ due: Instant) { next = min(next ?? due, due) }
        for subscription in starting.map(\.subscription) where !subscription.isRunningLong {
            note(subscription.failures > 0 ? subscription.due : now())
        }
        for subscription in all {
            if subscription.hasArrived { note(now()) }
            if subscription.isWaiting { note(subscription.due) }
            if let idle = subscription.idleSince { note(idle + (subscription.isStored ? limits.lifetime : limits.idleTime)) }
        }
        if let due = nextAudit(now: now()) { note(due) }
        return next
    }

    /// Runs a complete turn. Only for callers where no other thread commits.
    public func turn() {
        prepareTurn()
        var changes: [CommittedChanges] = []
        let taken = Taken()
        feed.betweenCommits { taken.commits = $0 }
        changes = taken.commits
        do throws(StoreError) { try openSnapshot() } catch { return postpone(changes) }
        take(changes)
    }

    private final class Taken: @unchecked Sendable { var commits: [CommittedChanges] = [] }

    /// The first part of a turn: tells the store which tables to record. Next, call `openSnapshot` between two commits.
    public func prepareTurn() {
        let now = now()
        for subscription in all {
            guard let idle = subscription.idleSince else { continue }
            if now - idle >= limits.lifetime {
                remove(subscription)
            } else if !subscription.isStored, now - idle >= limits.idleTime {
                // A query that never ran is not in the log, and no client has its id.
                if subscription.isMaintained { store(subscription) } else { remove(subscription) }
            }
        }
        var recorded = BytewiseSet(tables.map(\.table))
        recorded.formUnion(
            planIndex.tables { plan in
                plan.subscriptions.contains { $0.isMaintained || $0.isRunningLong } || starting.contains { $0.subscription.plan === plan }
            })
        feed.follow(recorded.sorted())
        settleTables()
    }

    /// May be called on another thread, as long as no other method runs meanwhile.
    public func openSnapshot() throws(StoreError) { try evaluator.connection.openSnapshot() }

    /// Defers changes to the next turn because no snapshot contains them. Clients are not notified meanwhile.
    public func postpone(_ commits: [CommittedChanges]) {
        evaluator.connection.closeSnapshot()
        feed.giveBack(commits)
        isPostponed = true
        auditSchedule.rest(after: .zero, now: now(), limits)
    }

    /// The second part of a turn: updates the results in the open snapshot, which matches these commits, and notifies clients.
    ///
    /// A failure while evaluating one query ends at most that query.
    ///
    /// - Returns: the error if the database could not be read. No client was notified then, and the next turn retries.
    @discardableResult
    public func take(_ commits: [CommittedChanges]) -> StoreError? { take(commits, beforeNotifying: {}) }

    /// Like `take(_:)`.
    ///
    /// - Parameter beforeNotifying: called when the results are up to date, unless there is an error.
    package func take(_ commits: [CommittedChanges], beforeNotifying: () -> Void) -> StoreError? {
        var changed = ChangedRows(commits)
        isPostponed = false
        do throws(StoreError) {
            if !restricted.isEmpty { try admitAgain() }
            if changed.changesSchema || hasOldSchema { try changeSchema() }
            touch(&changed)
            try changed.unload(evaluator.connection.connection)
        } catch {
            postpone(commits)
            return error
        }
        let mayLoseSchema = changed.changesSchema || hasOldSchema
        let (evaluated, updated) = bringUpToDate()
        audit()
        // Losing the snapshot also rolled back the new schema's temporary tables.
        hasOldSchema = mayLoseSchema && !evaluator.connection.hasSnapshot
        evaluator.connection.closeSnapshot()
        if evaluator.isCrowded { evaluator.forgetStatements(of: planIndex.all) }
        let waiting = starting
        starting = []
        var started: [Start] = []
        for start in waiting {
            let isReady = evaluated.contains(start.subscription.number) || start.subscription.isCurrent
            if isReady { started.append(start) } else { starting.append(start) }
        }
        for start in started where owners[start.client.number] != nil { begin(start.client, of: start.subscription, start.request) }
        beforeNotifying()
        for subscription in updated {
            for client in subscription.clients { send(to: client, of: subscription) }
            // A client that is more than one batch behind reads from the log.
            if subscription.newest.count > 1 || !subscription.clients.contains(where: \.isBusy) { subscription.newest = [] }
        }
        shedResults()
        notifyTableSubscribers(changed)
        notifyChangeFeeds()
        return nil
    }

    /// Evaluates marked subscriptions until the turn's time is used up. Returns the numbers of those evaluated, and those that changed.
    private func bringUpToDate() -> (evaluated: Set<Int64>, updated: [Subscription]) {
        var evaluated: [Subscription] = []
        var updated: [Subscription] = []
        var isLogging = false
        var hasTried = false
        let starters = Set(starting.map(\.subscription.number))
        let now = now()
        // Continues where the last turn ran out of time.
        let first = nextInTurn.flatMap { number in all.firstIndex { $0.number >= number } } ?? 0
        nextInTurn = nil
        do throws(StoreError) {
            let inOrder = first == 0 ? all[...] : all[first...] + all[..<first]
            for subscription in inOrder where subscription.isTouched || subscription.hasArrived {
                let isAwaited = !subscription.isRunningLong && starters.contains(subscription.number)
                let isRested = subscription.due <= now || isAwaited && subscription.failures == 0
                guard subscription.hasArrived || isRested && (isAwaited || subscription.isWaiting) else { continue }
                if longRuns != nil, hasTried, self.now() - now > limits.turn {
                    nextInTurn = subscription.number
                    break
                }
                hasTried = true
                if !isLogging {
                    try log.begin()
                    isLogging = true
                }
                guard let hasChanges = evaluate(subscription) else { continue }
                evaluated.append(subscription)
                if hasChanges { updated.append(subscription) }
            }
            if isLogging { try log.commit() }
        } catch {
            // Clients could not resume from changes that are not logged.
            log.rollBack()
            let reason = "the subscription log cannot be written (\(error)): subscribe again"
            for subscription in evaluated { end(subscription, .storage(reason)) }
            return ([], [])
        }
        return (Set(evaluated.map(\.number)), updated)
    }

    private func changeSchema() throws(StoreError) {
        try evaluator.reloadSchema()
        (plans, planIndex) = ([:], PlanIndex())
        for subscription in all {
            let columns = subscription.plan.columns
            stopLongRun(of: subscription)
            subscription.affectsWholeResult = false
            do throws(StoreError) {
                let plan = try plan(for: try evaluator.connection.examine(subscription.query), keeping: columns)
                subscription.plan = plan
                plan.add(subscription)
                subscription.touched = .everything
            } catch {
                end(subscription, .query(error.description, code: error.code))
            }
        }
    }

    /// Updates one result and returns whether it changed. Nil if it is not up to date, because it runs on another thread, will be retried
    /// or has ended.
    private func evaluate(_ subscription: Subscription) -> Bool? {
        let isFirst = subscription.resultState == .notComputed
        let wasStored = subscription.isStored
        let began = now()
        defer { count(subscription) }
        var found: (rows: [FoundRow], partitions: [[UInt8]]?, took: Duration?)
        do throws(StoreError) {
            if wasStored, try !load(subscription) { return nil }
            do throws(StoreError) {
                guard let rows = try find(subscription) else { return nil }
                found = rows
            } catch {
                note(error)
                throw error
            }
        } catch {
            failed(subscription, error)
            return nil
        }
        if mutant == .takesBagsForSets { found.rows = Self.withoutRepetitions(found.rows) }
        let isKeyed = subscription.plan.partitionTable != nil
        let changes = subscription.result.replace(found.partitions, with: found.rows, isKeyed: isKeyed)
        if longAudit?.subscription === subscription { longAudit?.noteEvaluation(of: found.partitions) }
        subscription.resultState = .maintained
        subscription.failures = 0
        if wasStored, mutant == .forgetsWhatChangedMeanwhile { return false }
        do throws(StoreError) {
            guard !isFirst else {
                subscription.time = found.took ?? now() - began
                count(subscription)
                if spareBytes < 0 { throw budget.classified(tooMuchMemory) }
                try beginHistory(of: subscription)
                try saveResult(subscription)
                return false
            }
            guard !changes.isEmpty else { return false }
            work.changes += changes.count
            try note(changes, of: subscription)
            return true
        } catch {
            // Otherwise its clients would never receive these changes.
            end(subscription, Self.refusal(error))
            return nil
        }
    }

    /// Runs the query for its marked partitions, or in full. Nil if another thread runs it.
    private func find(
        _ subscription: Subscription
    ) throws(StoreError) -> (rows: [FoundRow], partitions: [[UInt8]]?, took: Duration?)? {
        let plan = subscription.plan
        // Partitions that were marked since the run began stay marked.
        if case .arrived(let rows, let share, let took) = subscription.longRun {
            subscription.longRun = .none
            // The rows become the result, which is counted separately.
            share.giveBack()
            return (rows, nil, took)
        }
        let bytes = runBytes(of: subscription)
        let began = clock.start()
        let isOffloaded = subscription.placement.isOffloaded(at: began.wall)
        if case .partitions(let touched) = subscription.touched, plan.partitionTable != nil, !isOffloaded {
            // If this fails, a full run follows.
            let found = try? runHere(subscription, bytes: bytes) { bound throws(StoreError) in
                try evaluator.run(plan, subscription.parameters, partitions: touched, bound)
            }
            if let found {
                work.partialRuns += 1
                subscription.touched = .nothing
                return (found, touched, nil)
            }
            subscription.touched = .everything
            if subscription.due > began.wall { return nil }
        }
        work.wholeRuns += 1
        if subscription.placement.isSlow || isOffloaded, longRuns != nil {
            try runLong(subscription)
            return nil
        }
        do throws(StoreError) {
            let found = try runHere(subscription, bytes: bytes) { bound throws(StoreError) in
                try evaluator.run(plan, subscription.parameters, bound)
            }
            rest(subscription, took: clock.work(since: began))
            subscription.touched = .nothing
            return (found, nil, nil)
        } catch {
            // Another thread has more time and can sort on disk.
            if longRuns != nil, error.isPassing {
                try runLong(subscription)
                return nil
            }
            if error == .interrupted { throw Self.takesTooLong }
            throw budget.classified(error)
        }
    }

    private func note(
        _ changes: [(kind: SubscriptionChange.Kind, row: SubscriptionRow, partition: [UInt8], key: [UInt8])], of subscription: Subscription
    ) throws(StoreError) {
        var entries: [SubscriptionLog.Entry] = []
        entries.reserveCapacity(changes.count)
        for change in changes {
            subscription.lastChange += 1
            entries.append(
                SubscriptionLog.Entry(
                    change: SubscriptionChange(kind: change.kind, row: change.row, id: subscription.lastChange),
                    partition: change.partition, key: change.key))
        }
        subscription.newest = []
        // Split into pieces, so that a slow client holds at most one.
        for piece in pieces(of: entries) {
            try log.append(Array(piece), of: subscription.number)
            guard !subscription.clients.isEmpty else { continue }
            subscription.newest.append(SubscriptionChanges(piece.map(\.change), batchEnd: subscription.lastChange))
        }
        subscription.snapshot = nil
        // A checkpoint is written once there are as many changes as rows, so that it costs no more than the changes.
        let unsaved = subscription.lastChange - subscription.savedChange
        guard unsaved > max(limits.history / 2, UInt64(subscription.result.count)) else { return }
        try saveResult(subscription)
        let oldest = subscription.lastChange > limits.history ? subscription.lastChange - limits.history : 0
        // The newest changes are always kept, because no client has received them yet.
        try log.forget(subscription.number, before: min(oldest, subscription.lastChange - UInt64(changes.count)))
    }

    private func pieces(of entries: [SubscriptionLog.Entry]) -> [ArraySlice<SubscriptionLog.Entry>] {
        var pieces: [ArraySlice<SubscriptionLog.Entry>] = []
        var (start, bytes) = (0, 0)
        for (index, entry) in entries.enumerated() {
            bytes += entry.change.row.cells.count
            guard bytes >= limits.changesAtOnce || index == entries.count - 1 else { continue }
            pieces.append(entries[start...index])
            (start, bytes) = (index + 1, 0)
        }
        return pieces
    }

    private func saveResult(_ subscription: Subscription) throws(StoreError) {
        try log.save(
            subscription.number, subscription.id, subscription.query, subscription.result, lastChange: subscription.lastChange)
        subscription.savedChange = subscription.lastChange
    }

    private static func withoutRepetitions(_ rows: [FoundRow]) -> [FoundRow] {
        var seen = Set<[UInt8]>()
        return rows.filter { seen.insert($0.cells).inserted }
    }

    /// The approximate duration of one SQLite VM step. Measured time would make simulations nondeterministic.
    static let step = Duration.nanoseconds(25)

    private func rest(_ subscription: Subscription, took: Duration) {
        let ran = longRuns == nil ? Self.step * evaluator.work : took
        if ran > .milliseconds(1) { subscription.delayedUntil = now() + ran * limits.restFactor }
    }
}
