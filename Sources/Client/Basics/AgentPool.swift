import PatinaIO

/// A client's agents and what it has learned about them. Copies of the client share one pool.
final class AgentPool: Sendable {
    /// The maximum number of concurrent reads, and of writes: half of an agent's limit.
    static let requestsAtOnce = 64

    /// The number of keys with an unknown outcome that are remembered. The oldest are dropped first.
    static let maximumInDoubtKeys = 10_000

    /// The agents' URLs. There is at least one.
    let urls: [AgentURL]
    /// Separate limits, so that transactions that wait for other nodes do not block queries.
    let reads = RequestLimiter(requestsAtOnce)
    let writes = RequestLimiter(requestsAtOnce)
    private let known = Monitor((preferred: 0, untyped: Set<Int>(), tlsMismatches: Set<Int>()))
    /// Each key with its insertion order.
    private let inDoubtKeys = Monitor((count: 0, keys: [String: Int]()))

    init(_ urls: [AgentURL]) { self.urls = urls }

    /// The agent that responded last. Staying with it lets the application read its own writes.
    var preferred: Int { known.withLock { $0.preferred } }

    func prefer(_ agent: Int) { known.withLock { $0.preferred = agent } }

    /// False for an agent that rejected base64 blobs and accepted them as numbers.
    func takesTyped(_ agent: Int) -> Bool { known.withLock { !$0.untyped.contains(agent) } }

    func noteUntyped(_ agent: Int) { known.withLock { _ = $0.untyped.insert(agent) } }

    /// Whether the last failed connection to the agent failed because the two sides rejected each other's TLS settings.
    func hasTLSMismatch(_ agent: Int) -> Bool { known.withLock { $0.tlsMismatches.contains(agent) } }

    func noteFailure(at agent: Int, isTLSMismatch: Bool) {
        known.withLock { if isTLSMismatch { $0.tlsMismatches.insert(agent) } else { $0.tlsMismatches.remove(agent) } }
    }

    /// Whether a transaction with the caller's key may have run, and no later response has settled it.
    func isInDoubt(_ key: String) -> Bool { inDoubtKeys.withLock { $0.keys[key] != nil } }

    func note(_ key: String, isInDoubt: Bool) {
        inDoubtKeys.withLock { inDoubtKeys in
            inDoubtKeys.count += 1
            inDoubtKeys.keys[key] = isInDoubt ? inDoubtKeys.count : nil
            guard inDoubtKeys.keys.count > Self.maximumInDoubtKeys, let oldest = inDoubtKeys.keys.min(by: { $0.value < $1.value }) else {
                return
            }
            inDoubtKeys.keys[oldest.key] = nil
        }
    }
}

/// An async semaphore that limits concurrent requests and admits waiters in FIFO order.
final class RequestLimiter: Sendable {
    private let state: Monitor<(free: Int, waiting: ArraySlice<OneShot<Void>>)>

    init(_ places: Int) { state = Monitor((places, [])) }

    /// Returns false on timeout or cancellation. After true, the caller must call `leave`.
    func enter(within timeLimit: Duration) async -> Bool {
        let turn: OneShot<Void>? = state.withLock { state in
            guard state.free == 0 else {
                state.free -= 1
                return nil
            }
            let turn = OneShot<Void>()
            state.waiting.append(turn)
            return turn
        }
        guard let turn, await turn.wait(atMost: timeLimit) == nil else { return true }
        return state.withLock { state in
            guard let place = state.waiting.firstIndex(where: { $0 === turn }) else { return true }
            state.waiting.remove(at: place)
            return false
        }
    }

    func leave() {
        state.withLock { state in
            if let next = state.waiting.popFirst() { next.complete(()) } else { state.free += 1 }
        }
    }
}
