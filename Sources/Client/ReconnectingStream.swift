import PatinaCore
import PatinaIO
import PatinaWeb

/// Reads a stream and reconnects when it breaks.
struct ReconnectingStream<Event: Sendable>: Sendable {
    /// After this many consecutive failures, a restartable stream moves to the next agent.
    private static var failuresAtOneAgent: Int { 3 }

    private let client: AgentClient
    private var cursor: any StreamCursor<Event>
    private let restarts: Bool
    private var answer: (response: AsyncResponse, place: String)?
    /// An error to throw after the preceding events have been delivered.
    private var delayed: AgentClientError?
    /// The agent at which the stream started. Positions are local to one agent.
    private var agent: Int?
    private var isBroken = false
    private var reading: Reading?
    private var failures = 0
    private var isOver = false
    /// The agent's code for the latest error.
    private(set) var errorCode: ErrorCode?

    /// - Parameter restarts: start over instead of throwing `lost` when the agent cannot resume.
    init(client: AgentClient, cursor: any StreamCursor<Event>, restarts: Bool) {
        self.client = client
        self.cursor = cursor
        self.restarts = restarts
    }

    /// A read that continues after its caller has timed out. It is cancelled when the last reference goes.
    private final class Reading: Sendable {
        let done = OneShot<(ReconnectingStream, Result<[Event]?, AgentClientError>)>()
        private let task: Task<Void, Never>

        init(_ stream: ReconnectingStream) {
            task = Task { [done] in
                var stream = stream
                do throws(AgentClientError) {
                    let events = try await stream.next()
                    done.complete((stream, .success(events)))
                } catch {
                    done.complete((stream, .failure(error)))
                }
            }
        }

        deinit { task.cancel() }
    }

    /// Like `next`, but returns no events if none arrive in time. No event is lost.
    mutating func next(within timeLimit: Duration) async throws(AgentClientError) -> [Event] {
        guard !isOver else { throw .misuse("the stream has ended with an error: start a new one") }
        let reading = reading ?? Reading(self)
        self.reading = reading
        return try take(await reading.done.wait(atMost: timeLimit)) ?? []
    }

    /// Closes the connection. The next read resumes after the last event that was returned.
    mutating func disconnect() { (reading, answer) = (nil, nil) }

    private mutating func take(_ done: (ReconnectingStream, Result<[Event]?, AgentClientError>)?) throws(AgentClientError) -> [Event]? {
        if let (stream, result) = done {
            self = stream
            return try result.get()
        }
        guard Task.isCancelled else { return [] }
        (reading, answer, isOver) = (nil, nil, true)
        throw .cancelled
    }

    /// The next batch of at least one event. Nil after an error was thrown.
    mutating func next() async throws(AgentClientError) -> [Event]? {
        if let reading { return try take(await reading.done.wait()) }
        while !isOver {
            do throws(AgentClientError) {
                let events = try await read()
                guard !events.isEmpty else { continue }
                failures = 0
                return events
            } catch {
                answer = nil
                try await recover(from: error)
            }
        }
        return nil
    }

    private mutating func read() async throws(AgentClientError) -> [Event] {
        if let error = delayed {
            delayed = nil
            throw error
        }
        errorCode = nil
        guard let (response, place) = answer else { return try await open() }
        guard let lines = try await response.lines(place) else { throw .broken(request: place, reason: "the stream ended") }
        var events: [Event] = []
        do throws(AgentClientError) {
            // The empty ones are heartbeats.
            for line in lines where !line.isEmpty {
                let parsed = try ResponseLine(line, place)
                if case .failure(_, let code) = parsed { errorCode = code }
                if let event = try cursor.take(parsed, place) { events.append(event) }
            }
        } catch {
            delayed = error
        }
        return events
    }

    private mutating func open() async throws(AgentClientError) -> [Event] {
        var call = try cursor.next()
        let seconds = min(max(client.heartbeat.components.seconds, 1), 60)
        call.request.parameters.append("heartbeat=\(seconds)")
        if let agent {
            answer = try await client.open(
                call.request, at: agent, timeLimit: client.timeout, lostStatus: call.lostStatus, code: &errorCode)
        } else {
            try await begin(call)
        }
        guard let response = answer?.response else { return [] }
        // Older releases and Corrosion send no heartbeats.
        response.limitSilence(to: response.head.value(of: "patina-heartbeat") == nil ? nil : .seconds(3 * seconds))
        // A successful resume counts as progress, even if no event follows for hours.
        if call.lostStatus != nil { failures = 0 }
        if isBroken {
            isBroken = false
            client.log?("\(answer?.place ?? ""): the stream has reconnected")
            client.onResume?()
        }
        return cursor.opened(id: response.head.value(of: "corro-query-id")).map { [$0] } ?? []
    }

    /// Retries for an agent that is starting, but for less time than after a disconnect.
    private mutating func begin(_ call: StreamCall) async throws(AgentClientError) {
        let isPinned = cursor.staysWithFirstAgent
        var attempts = RetryState(client, beginningWith: isPinned ? 0 : nil, retries: client.retries, timeLimit: client.timeout)
        attempts.isPinned = isPinned
        while answer == nil {
            do throws(AgentClientError) {
                answer = try await client.open(
                    call.request, at: attempts.agent, timeLimit: client.timeout, lostStatus: call.lostStatus, code: &errorCode)
            } catch {
                guard try await attempts.waitForRetry(after: error) else { throw error }
            }
        }
        agent = attempts.agent
    }

    /// Waits until the next attempt, or throws the error when there is none.
    private mutating func recover(from error: AgentClientError) async throws(AgentClientError) {
        if restarts, case .lost(_, let reason) = error {
            cursor.restart(because: reason)
        } else if let agent, error.isTemporary {
            let count = client.agents.urls.count
            if restarts, count > 1, !cursor.staysWithFirstAgent, (failures + 1) % Self.failuresAtOneAgent == 0 {
                self.agent = (agent + 1) % count
                cursor.restart(because: "\(client.agents.urls[agent]) does not respond, so the stream moved to another agent")
            }
        } else {
            isOver = true
            throw error
        }
        isBroken = true
        failures += 1
        guard failures <= client.reconnect.attempts else {
            isOver = true
            throw error
        }
        let pause = client.reconnect.pause(before: failures, random: .random(in: 0...1))
        client.log?("\(error); reconnecting in \(pause)")
        client.onReconnect?(error, pause)
        do {
            try await Task.sleep(for: pause)
        } catch {
            isOver = true
            throw .cancelled
        }
    }
}

/// A stream of events that reconnects automatically. Each iteration opens its own stream, and leaving the loop closes it.
public struct EventStream<Event: Sendable>: AsyncSequence, Sendable {
    public typealias Element = Event
    public typealias Failure = AgentClientError

    let client: AgentClient
    let cursor: any StreamCursor<Event>
    let restarts: Bool

    var stream: ReconnectingStream<Event> { ReconnectingStream(client: client, cursor: cursor, restarts: restarts) }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(stream: stream) }

    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
        private var stream: ReconnectingStream<Event>
        private var events: ArraySlice<Event> = []

        fileprivate init(stream: ReconnectingStream<Event>) { self.stream = stream }

        /// The agent's code for the error that `next` has thrown.
        var errorCode: ErrorCode? { stream.errorCode }

        /// Closes the connection. The stream resumes when it needs the next event.
        package mutating func disconnect() { stream.disconnect() }

        /// Waits for the next event. The stream ends only with an error.
        public mutating func next(isolation actor: isolated (any Actor)?) async throws(AgentClientError) -> Event? {
            if events.isEmpty { events = try await stream.next()?[...] ?? [] }
            return events.popFirst()
        }

        /// The next event, or nil if none arrives in time. The stream continues afterwards, unlike after a task cancellation.
        public mutating func next(
            within timeLimit: Duration, isolation actor: isolated (any Actor)? = #isolation
        ) async throws(AgentClientError) -> Event? {
            if events.isEmpty { events = try await stream.next(within: timeLimit)[...] }
            return events.popFirst()
        }
    }
}
