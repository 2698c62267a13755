import PatinaCore
import PatinaIO
import PatinaWeb

/// Reads a stream, and connects again when it breaks.
struct StreamFollower<Event: Sendable>: Sendable {
    /// Failures in a row after which a stream that may begin anew does so at the next agent.
    private static var failuresAtOneAgent: Int { 3 }

    private let client: AgentClient
    private var cursor: any StreamCursor<Event>
    private let restarts: Bool
    private var answer: (response: AsyncResponse, place: String)?
    /// Stands behind events that were given out.
    private var delayed: AgentClientError?
    /// Where it has begun: places in a stream are one agent's.
    private var agent: Int?
    private var isBroken = false
    private var reading: Reading?
    private var failures = 0
    private var isOver = false

    /// - Parameter restarts: begins anew when the agent cannot go on where the stream was, in place of throwing `lost`.
    init(client: AgentClient, cursor: any StreamCursor<Event>, restarts: Bool) {
        self.client = client
        self.cursor = cursor
        self.restarts = restarts
    }

    /// A read that goes on while nobody waits for it, and ends with the last who might.
    private final class Reading: Sendable {
        let done = OneShot<(StreamFollower, Result<[Event]?, AgentClientError>)>()
        private let task: Task<Void, Never>

        init(_ follower: StreamFollower) {
            task = Task { [done] in
                var follower = follower
                do throws(AgentClientError) {
                    let events = try await follower.next()
                    done.complete((follower, .success(events)))
                } catch {
                    done.complete((follower, .failure(error)))
                }
            }
        }

        deinit { task.cancel() }
    }

    /// As `next`, but none when nothing has come within `patience`; nothing is lost by that.
    mutating func next(within patience: Duration) async throws(AgentClientError) -> [Event] {
        guard !isOver else { throw .misuse("the stream has ended with an error: begin another") }
        let reading = reading ?? Reading(self)
        self.reading = reading
        return try take(await reading.done.wait(atMost: patience)) ?? []
    }

    private mutating func take(_ done: (StreamFollower, Result<[Event]?, AgentClientError>)?) throws(AgentClientError) -> [Event]? {
        if let (follower, result) = done {
            self = follower
            return try result.get()
        }
        guard Task.isCancelled else { return [] }
        (reading, answer, isOver) = (nil, nil, true)
        throw .cancelled
    }

    /// The next events, at least one, which came together; nil after an error.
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
        guard let (response, place) = answer else { return try await open() }
        guard let lines = try await response.lines(place) else { throw .broken(request: place, reason: "the stream ended") }
        var events: [Event] = []
        do throws(AgentClientError) {
            // The empty ones are heartbeats.
            for line in lines where !line.isEmpty {
                if let event = try cursor.take(AnswerLine(line, place), place) { events.append(event) }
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
            answer = try await client.open(call.request, at: agent, patience: client.timeout, lostStatus: call.lostStatus)
        } else {
            try await begin(call)
        }
        guard let response = answer?.response else { return [] }
        // Former builds and Corrosion may be silent for good.
        response.limitSilence(to: response.head.value(of: "patina-heartbeat") == nil ? nil : .seconds(3 * seconds))
        // To be let in where it was is progress, even if nothing happens there for hours.
        if call.lostStatus != nil { failures = 0 }
        if isBroken {
            isBroken = false
            client.log?("\(answer?.place ?? ""): the stream is back")
            client.onResume?()
        }
        return cursor.opened(id: response.head.value(of: "corro-query-id")).map { [$0] } ?? []
    }

    /// Waits for an agent that is starting, but not as long as for one that was there.
    private mutating func begin(_ call: StreamCall) async throws(AgentClientError) {
        let isPinned = cursor.staysWithFirstAgent
        var attempts = Attempts(client, beginningWith: isPinned ? 0 : nil, retries: client.retries, patience: client.timeout)
        attempts.isPinned = isPinned
        while answer == nil {
            do throws(AgentClientError) {
                answer = try await client.open(call.request, at: attempts.agent, patience: client.timeout, lostStatus: call.lostStatus)
            } catch {
                guard try await attempts.goOn(after: error) else { throw error }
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
                cursor.restart(because: "\(client.agents.urls[agent]) does not answer, and another agent goes on")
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
        client.log?("\(error); the stream is tried again in \(pause)")
        client.onReconnect?(error, pause)
        do {
            try await Task.sleep(for: pause)
        } catch {
            isOver = true
            throw .cancelled
        }
    }
}

/// The events of a stream that goes on by itself after a break. Each iteration is a stream of its own; leaving the loop closes it.
public struct EventStream<Event: Sendable>: AsyncSequence, Sendable {
    public typealias Element = Event
    public typealias Failure = AgentClientError

    let client: AgentClient
    let cursor: any StreamCursor<Event>
    let restarts: Bool

    var follower: StreamFollower<Event> { StreamFollower(client: client, cursor: cursor, restarts: restarts) }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(follower: follower) }

    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
        private var follower: StreamFollower<Event>
        private var events: ArraySlice<Event> = []

        fileprivate init(follower: StreamFollower<Event>) { self.follower = follower }

        /// Waits for the next event. A stream has no end but an error.
        public mutating func next(isolation actor: isolated (any Actor)?) async throws(AgentClientError) -> Event? {
            if events.isEmpty { events = try await follower.next()?[...] ?? [] }
            return events.popFirst()
        }

        /// The next event; nil when none has come in that time. The stream goes on, which it does not after its task was cancelled.
        public mutating func next(
            within patience: Duration, isolation actor: isolated (any Actor)? = #isolation
        ) async throws(AgentClientError) -> Event? {
            if events.isEmpty { events = try await follower.next(within: patience)[...] }
            return events.popFirst()
        }
    }
}
