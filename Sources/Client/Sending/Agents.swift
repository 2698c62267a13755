import PatinaIO

/// The agents of a client, and what it has learnt of them. Its copies share this.
final class Agents: Sendable {
    /// Requests of each kind that wait for their answers at once: half of what an agent takes.
    static let requestsAtOnce = 64

    /// Keys that are remembered as being in doubt. The oldest go first.
    static let mostDoubts = 10_000

    /// At least one.
    let urls: [AgentURL]
    /// Apart, so that transactions that wait for other nodes keep no query waiting.
    let reads = Turnstile(requestsAtOnce)
    let writes = Turnstile(requestsAtOnce)
    private let known = Monitor((preferred: 0, untyped: Set<Int>(), tlsMismatches: Set<Int>()))
    /// Each key with its place in the order in which they came.
    private let doubts = Monitor((count: 0, keys: [String: Int]()))

    init(_ urls: [AgentURL]) { self.urls = urls }

    /// The one that has answered last: a program reads what it wrote as long as that one is there.
    var preferred: Int { known.withLock { $0.preferred } }

    func prefer(_ agent: Int) { known.withLock { $0.preferred = agent } }

    /// False for one that has refused blobs in base64, and has taken them as numbers.
    func takesTyped(_ agent: Int) -> Bool { known.withLock { !$0.untyped.contains(agent) } }

    func noteUntyped(_ agent: Int) { known.withLock { _ = $0.untyped.insert(agent) } }

    /// Whether the last failed connection to the agent failed because the two sides rejected each other's TLS settings.
    func hasTLSMismatch(_ agent: Int) -> Bool { known.withLock { $0.tlsMismatches.contains(agent) } }

    func noteFailure(at agent: Int, isTLSMismatch: Bool) {
        known.withLock { if isTLSMismatch { $0.tlsMismatches.insert(agent) } else { $0.tlsMismatches.remove(agent) } }
    }

    /// Whether a transaction under this key of the program's may have run, and no answer has said since what became of it.
    func isInDoubt(_ key: String) -> Bool { doubts.withLock { $0.keys[key] != nil } }

    func note(_ key: String, isInDoubt: Bool) {
        doubts.withLock { doubts in
            doubts.count += 1
            doubts.keys[key] = isInDoubt ? doubts.count : nil
            guard doubts.keys.count > Self.mostDoubts, let oldest = doubts.keys.min(by: { $0.value < $1.value }) else { return }
            doubts.keys[oldest.key] = nil
        }
    }
}

/// Lets so many in at once, and the others in the order in which they came.
final class Turnstile: Sendable {
    private let state: Monitor<(free: Int, waiting: ArraySlice<OneShot<Void>>)>

    init(_ places: Int) { state = Monitor((places, [])) }

    /// False when the time is over or the task is cancelled first. Who got in has to `leave`.
    func enter(within patience: Duration) async -> Bool {
        let turn: OneShot<Void>? = state.withLock { state in
            guard state.free == 0 else {
                state.free -= 1
                return nil
            }
            let turn = OneShot<Void>()
            state.waiting.append(turn)
            return turn
        }
        guard let turn, await turn.wait(atMost: patience) == nil else { return true }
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
