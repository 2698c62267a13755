import PatinaClient
import PatinaProtocol
import PatinaSim

/// One client of a `subscribe` workload. Its rows can be compared with the query's result only while nothing is written, so it resumes
/// once more after the run.
actor LiveSubscriber {
    private enum Bounds {
        /// How soon the client notices a fault.
        static let poll = Duration.milliseconds(50)
        static let retryPause = Duration.milliseconds(250)
        /// How long it may take to catch up after the run.
        static let catchUp = Duration.seconds(30)
    }

    nonisolated let subscriber: Subscriber
    private let client: AgentClient
    private var stream: EventStream<SubscriptionEvent>.AsyncIterator?
    private var rows = SubscribedRows()
    private var outcome = LiveEvidence.Subscription()
    private var lastError: AgentClientError?
    /// The number of active faults that disconnect it, and that stop it from reading.
    private var awayBy = 0
    private var slowBy = 0

    init(_ subscriber: Subscriber, addresses: LoopbackPlan) {
        self.subscriber = subscriber
        var client = AgentClient(address: addresses.bound(subscriber.node))
        client.reconnect = ReconnectOptions(longestPause: Bounds.retryPause, attempts: .max)
        self.client = client
    }

    func setFault(disconnects: Bool, isEnd: Bool) {
        if disconnects { awayBy += isEnd ? -1 : 1 } else { slowBy += isEnd ? -1 : 1 }
    }

    /// Reads events during the workload's period. It returns at `end` by itself, because cancellation would end the stream for good.
    func run(zero: Instant, end: Instant) async throws {
        let end = min(end, zero + (subscriber.to - .zero))
        try await Monotonic.sleep(until: min(end, zero + (subscriber.from - .zero)))
        var isReading = false
        while Monotonic.now < end {
            if awayBy == 0, slowBy == 0 {
                isReading = true
                _ = try await read()
                continue
            }
            if awayBy > 0 { stream?.disconnect() }
            if isReading { outcome.interruptions += 1 }
            isReading = false
            try await Task.sleep(for: Bounds.poll)
        }
        stream?.disconnect()
    }

    /// Call after `run` has returned.
    ///
    /// - Parameter compares: false if the agent is not running.
    func finish(compares: Bool) async throws -> LiveEvidence.Subscription {
        let deadline = Monotonic.now + Bounds.catchUp
        while compares, !outcome.isCompared, outcome.problem == nil {
            while try await read(), Monotonic.now < deadline {}
            let difference: String?
            do {
                let expected = try await client.query(subscriber.query.sql, subscriber.query.parameters).all()
                difference = rows.difference(from: expected.map(\.values))
            } catch {
                difference = "the query failed: \(error)"
            }
            outcome.isCompared = difference == nil
            if let difference, Monotonic.now >= deadline { note(lastError.map { "\($0)" } ?? difference) }
        }
        stream = nil
        (outcome.changes, outcome.restarts) = (rows.changes, max(0, rows.beginnings - 1))
        return outcome
    }

    /// Returns whether an event arrived.
    private func read() async throws -> Bool {
        var events = stream.take() ?? client.subscribeStrictly(to: subscriber.query).makeAsyncIterator()
        let event: SubscriptionEvent?
        do { event = try await events.next(within: Bounds.poll) } catch {
            // The agent may be down, or may not have the table yet.
            if case .malformed = error { note("\(error)") } else { lastError = error }
            try await Task.sleep(for: Bounds.retryPause)
            return false
        }
        stream = events
        guard let event else { return false }
        lastError = nil
        do { try rows.take(event) } catch { note("\(error)") }
        return true
    }

    private func note(_ problem: String) {
        outcome.problem = outcome.problem ?? "node:\(subscriber.node), \(subscriber.query.sql): \(problem)"
    }
}
