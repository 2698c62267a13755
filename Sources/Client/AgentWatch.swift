import PatinaCore
import PatinaIO
import PatinaJSON
import PatinaWeb

/// Keeps a watch open at the first agent (`POST /v1/watches`), across its restarts, until the last reference goes.
package final class AgentWatch: Sendable {
    package enum State: Sendable {
        case open(id: String)
        /// The agent is of an earlier release, or a proxy hides the route.
        case unsupported
        case failed(AgentClientError)
    }

    /// Between attempts, doubled each time.
    private static let pauses = Duration.milliseconds(100)...Duration.seconds(2)
    private static let heartbeatSeconds = 15

    private let current: Monitor<State?>
    private let task: Task<Void, Never>

    /// - Parameter changed: called when a table of the last snapshot has changed, or when changes may have been missed.
    package init(_ client: AgentClient, changed: @escaping @Sendable () -> Void) {
        let current = Monitor<State?>(nil)
        self.current = current
        task = Task {
            var pause = Self.pauses.lowerBound
            while !Task.isCancelled {
                if await Self.follow(client, current, changed) { pause = Self.pauses.lowerBound }
                try? await Task.sleep(for: pause)
                pause = min(pause * 2, Self.pauses.upperBound)
            }
        }
    }

    deinit { task.cancel() }

    /// Waits for the first attempt. Nil if that takes too long.
    package func state(within time: Duration?) -> State? {
        let deadline = time.map { Instant.now + $0 }
        return current.waitWithDeadline { state -> Monitor<State?>.Outcome<State> in state.map { .done($0) } ?? .waiting(until: deadline) }
    }

    /// Opens the watch and reads its stream until that breaks. Returns false if it could not be opened.
    private static func follow(_ client: AgentClient, _ current: Monitor<State?>, _ changed: @Sendable () -> Void) async -> Bool {
        func enter(_ new: State) {
            let old = current.withLockSignalling { state in
                defer { state = new }
                return state
            }
            if case .failed = new { return }
            if case .failed? = old { changed() }
        }
        var (code, isOpen) = (ErrorCode?.none, false)
        do throws(AgentClientError) {
            let request = AgentRequest.post("/v1/watches", ["heartbeat=\(heartbeatSeconds)"])
            let (response, place) = try await client.open(request, at: 0, timeLimit: client.timeout, code: &code)
            guard let id = response.head.value(of: "patina-watch") else {
                enter(.unsupported)
                return false
            }
            response.limitSilence(to: .seconds(3 * heartbeatSeconds))
            enter(.open(id: AgentRequest.encoded(id)))
            isOpen = true
            while let lines = try await response.lines(place) { if lines.contains(where: { !$0.isEmpty }) { changed() } }
            throw .broken(request: place, reason: "the stream ended")
        } catch {
            // A lack of rights shows in the queries.
            if case .refused(_, 400..<500, _) = error { enter(.unsupported) } else { enter(.failed(error)) }
        }
        return isOpen
    }
}

extension AgentCall<Bool> {
    /// Answers whether the watch reports everything that can change the snapshot's results.
    package static func endSnapshot(ofWatch id: String) -> AgentCall {
        AgentCall(request: .success(.post("/v1/watches/\(id)"))) { $0["complete"] == .boolean(true) }
    }
}
