import PatinaHost
import Synchronization

/// Holds the requests with cluster tokens while the host is in `TokenState.delayed`.
final class TokenGate: Sendable {
    /// The most requests that wait. Further ones are told to retry.
    static let limit = 4_096

    private struct Content {
        var state = TokenState.complete
        var waiting: [@Sendable () -> Void] = []
    }

    private let content = Mutex(Content())

    var state: TokenState { content.withLock { $0.state } }
    var isFull: Bool { content.withLock { $0.waiting.count >= Self.limit } }

    /// See `TokenBearer.delay`.
    func delay(_ resume: @escaping @Sendable () -> Void) -> Bool {
        content.withLock { content in
            if content.state == .delayed { content.waiting.append(resume) }
            return content.state == .delayed
        }
    }

    func take(_ state: TokenState) {
        let released = content.withLock { content in
            let released = state == .delayed ? [] : content.waiting
            content = Content(state: state, waiting: state == .delayed ? content.waiting : [])
            return released
        }
        for resume in released { resume() }
    }
}
