import PatinaCore
import PatinaStore

/// Queries that take too long for the thread that all others share, and what becomes of those that fail.
extension Subscriptions {
    /// Runs a part of a query on this thread, within what it may take there.
    ///
    /// - Parameter patience: nil: the usual one.
    func runHere<Result>(
        _ subscription: Subscription, bytes: Int, patience: Duration? = nil, _ body: (Evaluator.Bound) throws(StoreError) -> Result
    ) throws(StoreError) -> Result {
        guard longRuns != nil else { return try body(Evaluator.Bound(steps: limits.work, isOver: nil, bytes: bytes)) }
        let (began, allowed) = (clock.start(), patience ?? limits.patience)
        defer {
            subscription.cost.add(clock.work(since: began), now: began.wall)
            if clock.hasWorked(longerThan: limits.patience * Self.overrun, since: began) {
                // Once may be the machine's doing.
                if subscription.overruns > 0 { subscription.awayUntil = now() + limits.away }
                subscription.overruns += 1
            }
        }
        return try body(Evaluator.Bound(steps: .max, isOver: { self.clock.hasWorked(longerThan: allowed, since: began) }, bytes: bytes))
    }

    /// So many times what a query may take is much longer.
    private static let overrun = 5

    /// Lets another thread run a query whole. What changes from now on touches it once more.
    func runLong(_ subscription: Subscription) throws(StoreError) {
        guard let longRuns else { preconditionFailure("there are other threads") }
        let run = LongRun(
            number: nextLongRun, timeLimit: limits.longRun, sql: subscription.plan.wholeSQL, parameters: subscription.parameters,
            layout: subscription.plan.layout, schema: try evaluator.connection.schemaVersion(),
            share: ResultRoom.Share(room, own: subscription.countedBytes + 1 << 20))
        nextLongRun += 1
        subscription.isLong = true
        subscription.touched = .nothing
        subscription.longRun = .underWay(run.number)
        longRuns.begin(run)
    }

    /// A long run is over. The next turn, which is due at once, tells its clients.
    ///
    /// - Parameter took: without the time for which it waited for a thread or a processor.
    public func finish(_ number: UInt64, _ result: LongRunResult, took: Duration) {
        let subscription = all.first { if case .underWay(number) = $0.longRun { true } else { false } }
        // Nobody wants it any more.
        guard let subscription else { return }
        subscription.longRun = .none
        subscription.cost.add(took, now: now())
        switch result.outcome {
        case .found(let rows, let share):
            subscription.longRun = .arrived(rows, share, took: took)
            subscription.isLong = took > limits.patience
            if !subscription.isLong { (subscription.overruns, subscription.awayUntil) = (0, .zero) }
            subscription.restsUntil = now() + took * limits.restFactor
        case .schemaChanged:
            subscription.touched = .everything
            subscription.restsUntil = now() + limits.patience
        case .failed(.interrupted): failed(subscription, Self.takesTooLong)
        case .failed(let error):
            note(error)
            failed(subscription, error)
        }
    }

    /// Nobody waits for the result of a query any more, or it would be that of another schema.
    func stopLongRun(of subscription: Subscription) {
        switch subscription.longRun {
        case .none: return
        case .underWay(let number): longRuns?.cancel(number)
        case .arrived: break
        }
        subscription.longRun = .none
        subscription.touched = .everything
    }

    // MARK: Failures

    /// Damaged pages of the database are no query's doing. Those of the log of subscriptions do not count: it can be made anew.
    func note(_ error: StoreError) {
        if case .corrupt = error, damage == nil { damage = error }
    }

    static let takesTooLong = StoreError.tooLarge(
        message: "the query takes too much work to be followed: narrow it, or add an index that it can use")

    /// A run failed, and its result is as it was. What others have taken away for the moment is waited for; anything else ends the query.
    func failed(_ subscription: Subscription, _ error: StoreError) {
        guard error.isPassing, !subscription.clients.isEmpty, subscription.failures < limits.tries else {
            return end(subscription, Self.refusal(error))
        }
        subscription.restsUntil = now() + .seconds(1 << subscription.failures)
        subscription.failures += 1
        subscription.touched = .everything
    }

    /// What clients are told, with what they can do.
    static func refusal(_ error: StoreError) -> SubscriptionRefusal {
        switch error.ofReader {
        case .busy(let message): .overloaded(message)
        case .corrupt(let message): .storage(message)
        case .sqlite(_, let message, _):
            .query(
                "the query fails on the rows that are there now (\(message)): mend the row, or let the query pass over such rows, and "
                    + "subscribe again", code: error.code)
        case let other: .query(other.description, code: other.code)
        }
    }

    /// The query cannot be followed any more.
    func end(_ subscription: Subscription, _ refusal: SubscriptionRefusal) {
        if !subscription.clients.isEmpty, endings.count < Self.endingLimit {
            endings.append((String(subscription.plan.text.prefix(200)), refusal.description))
        }
        for client in subscription.clients { client.sink.end(.failed(refusal.description, code: refusal.code)) }
        refuseStarting(subscription, refusal)
        remove(subscription)
    }

    /// Turns away the clients that wait for the first rows of a query.
    func refuseStarting(_ subscription: Subscription, _ refusal: SubscriptionRefusal) {
        for start in starting where start.subscription === subscription {
            start.client.sink.refuse(refusal)
            owners[start.client.number] = nil
        }
        starting.removeAll { $0.subscription === subscription }
    }

    private static let endingLimit = 16

    /// The queries that have ended although somebody followed them, and why; each is told once, and not all when there are many.
    public func takeEndings() -> [(query: String, reason: String)] {
        defer { endings = [] }
        return endings
    }
}
