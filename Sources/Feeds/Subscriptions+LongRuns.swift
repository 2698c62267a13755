import PatinaCore
import PatinaStore

/// Moves slow queries off the shared thread, and handles failed runs.
extension Subscriptions {
    /// Runs part of a query on the shared thread, within its time slice.
    ///
    /// - Parameter timeLimit: nil uses the default.
    func runHere<Result>(
        _ subscription: Subscription, bytes: Int, timeLimit: Duration? = nil, _ body: (Evaluator.Bound) throws(StoreError) -> Result
    ) throws(StoreError) -> Result {
        guard longRuns != nil else { return try body(Evaluator.Bound(steps: limits.work, isOver: nil, bytes: bytes)) }
        let (began, allowed) = (clock.start(), timeLimit ?? limits.timeSlice)
        defer {
            subscription.cost.add(clock.work(since: began), now: began.wall)
            if clock.hasWorked(longerThan: limits.timeSlice * Self.overrun, since: began) {
                subscription.placement.noteOverrun(offloadingUntil: now() + limits.away)
            }
        }
        return try body(Evaluator.Bound(steps: .max, isOver: { self.clock.hasWorked(longerThan: allowed, since: began) }, bytes: bytes))
    }

    /// This multiple of the time slice counts as an overrun.
    private static let overrun = 5

    func makeLongRun(of subscription: Subscription) throws(StoreError) -> LongRun {
        defer { nextLongRun += 1 }
        return LongRun(
            number: nextLongRun, timeLimit: limits.longRun, sql: subscription.plan.wholeSQL, parameters: subscription.parameters,
            layout: subscription.plan.layout, schema: try evaluator.connection.schemaVersion(),
            share: ResultBudget.Share(budget, own: subscription.countedBytes + 1 << 20))
    }

    /// Starts a full run on another thread. Changes from now on mark the query again.
    func runLong(_ subscription: Subscription) throws(StoreError) {
        guard let longRuns else { preconditionFailure("a long run needs other threads") }
        let run = try makeLongRun(of: subscription)
        subscription.placement.noteLongRunStarted()
        subscription.touched = .nothing
        subscription.longRun = .underWay(run.number)
        longRuns.begin(run)
    }

    /// Accepts the result of a long run. The next turn is due at once and notifies the clients.
    ///
    /// - Parameter took: excludes time spent waiting for a thread or a CPU.
    public func finish(_ number: UInt64, _ result: LongRunResult, took: Duration) {
        if longAudit?.run == number {
            longAudit?.finished = (result, took)
            return
        }
        let subscription = all.first { if case .underWay(number) = $0.longRun { true } else { false } }
        // The run was cancelled.
        guard let subscription else { return }
        subscription.longRun = .none
        subscription.cost.add(took, now: now())
        switch result.outcome {
        case .found(let rows, let share):
            subscription.longRun = .arrived(rows, share, took: took)
            subscription.placement.noteLongRunSucceeded(took: took, timeSlice: limits.timeSlice)
            subscription.delayedUntil = now() + took * limits.restFactor
        case .schemaChanged:
            subscription.touched = .everything
            subscription.delayedUntil = now() + limits.timeSlice
        case .failed(.interrupted): failed(subscription, Self.takesTooLong)
        case .failed(let error):
            note(error)
            failed(subscription, error)
        }
    }

    /// Cancels a long run, because it has no clients or the schema changed.
    func stopLongRun(of subscription: Subscription) {
        cancelLongAudit(of: subscription)
        switch subscription.longRun {
        case .none: return
        case .underWay(let number): longRuns?.cancel(number)
        case .arrived: break
        }
        subscription.longRun = .none
        subscription.touched = .everything
    }

    // MARK: Failures

    /// Records corruption of the main database, which is not a query's fault. Corruption of the subscription log is not recorded, because
    /// the log can be reset.
    func note(_ error: StoreError) {
        if case .corrupt = error, damage == nil { damage = error }
    }

    static let takesTooLong = StoreError.tooLarge(
        message: "the query takes too much work for a subscription: narrow it, or add an index that it can use")

    /// Handles a failed run, which left the result unchanged. Temporary errors are retried, and any other error ends the subscription.
    func failed(_ subscription: Subscription, _ error: StoreError) {
        guard error.isPassing, !subscription.clients.isEmpty, subscription.failures < limits.tries else {
            return end(subscription, Self.refusal(error))
        }
        subscription.delayedUntil = now() + .seconds(1 << subscription.failures)
        subscription.failures += 1
        subscription.touched = .everything
    }

    /// The error for clients, with advice.
    static func refusal(_ error: StoreError) -> SubscriptionRefusal {
        switch error.ofReader {
        case .busy(let message): .overloaded(message)
        case .corrupt(let message): .storage(message)
        case .sqlite(_, let message, _):
            .query(
                "the query fails on the current rows (\(message)): fix the row, or make the query skip such rows, and subscribe again",
                code: error.code)
        case let other: .query(other.description, code: other.code)
        }
    }

    /// Ends a subscription and all of its streams.
    func end(_ subscription: Subscription, _ refusal: SubscriptionRefusal) {
        if !subscription.clients.isEmpty, endings.count < Self.endingLimit {
            endings.append((subscription.plan.excerpt, refusal.description))
        }
        for client in subscription.clients { client.sink.end(.failed(refusal.description, code: refusal.code)) }
        refuseStarting(subscription, refusal)
        remove(subscription)
    }

    /// Refuses the clients that are waiting for the query's first rows.
    func refuseStarting(_ subscription: Subscription, _ refusal: SubscriptionRefusal) {
        for start in starting where start.subscription === subscription {
            start.client.sink.refuse(refusal)
            owners[start.client.number] = nil
        }
        starting.removeAll { $0.subscription === subscription }
    }

    private static let endingLimit = 16

    /// Returns and clears the subscriptions that ended while they had clients, with the reasons. The list is capped.
    public func takeEndings() -> [(query: String, reason: String)] {
        defer { endings = [] }
        return endings
    }
}
