import PatinaCore

/// Options for running a transaction.
public struct ExecuteOptions: Hashable, Sendable {
    /// How many other nodes must have stored the transaction before the agent responds.
    public enum Wait: Hashable, Sendable {
        case nodes(Int)
        case all
        /// Counts only nodes in the agent's region.
        case nodesOfRegion(Int)
        case allOfRegion
    }

    /// The time limit for each statement. Nil means no limit.
    public var timeout: Duration?
    /// The agent runs a transaction only once per key, however often it is sent. Nil generates a key for the retries of this call. With
    /// your own key, the transaction goes only to the first of several agents.
    public var idempotencyKey: String?
    /// Nil waits for no other node.
    public var wait: Wait?
    /// After this time, the agent responds anyway and lists the missing nodes. Nil means 10 seconds.
    public var waitTimeout: Duration?
    /// How often to retry when there is no response or the agent is overloaded.
    public var retries = 6
    /// An agent keeps up to 64 KiB of a transaction's returned rows for a retry. If there were more, `execute` throws `lost`. With this
    /// option it returns instead, with `areRowsLost` set.
    public var acceptsLostRows = false

    public init(timeout: Duration? = nil, idempotencyKey: String? = nil, wait: Wait? = nil) {
        self.timeout = timeout
        self.idempotencyKey = idempotencyKey
        self.wait = wait
    }
}

extension ExecuteOptions {
    /// How long to wait for the response: the default, or longer if the options allow the agent more time.
    func timeLimit(for statements: Int, atLeast usual: Duration) -> Duration {
        guard timeout != nil || wait != nil else { return usual }
        let year = Duration.seconds(365 * 86_400)
        let waiting = wait == nil ? .zero : waitTimeout ?? .seconds(10)
        let running = timeout.map { $0 == .zero ? usual : min($0, year) * statements } ?? usual
        return max(usual, min(running + min(waiting, year), year) + AgentRequest.grace)
    }

    func check() throws(AgentClientError) {
        guard let key = idempotencyKey?.utf8 else { return }
        guard (1...255).contains(key.count), key.allSatisfy({ $0 >= 0x20 && $0 != 0x7F }) else {
            throw .misuse("an idempotency key must have 1 to 255 bytes and no control characters")
        }
    }

    var parameters: [String] {
        var parameters = AgentRequest.timeoutParameter(timeout)
        switch wait {
        case .nodes(let count): parameters.append("wait=\(count)")
        case .all: parameters.append("wait=all")
        case .nodesOfRegion(let count): parameters.append("wait=region%3A\(count)")
        case .allOfRegion: parameters.append("wait=region%3Aall")
        case nil: break
        }
        if let waitTimeout { parameters.append("wait_timeout=\(Double(waitTimeout.nanoseconds) / 1e9)") }
        return parameters
    }
}

/// The exponential backoff between attempts, and how long a broken stream is retried.
public struct ReconnectOptions: Hashable, Sendable {
    /// The delay before the first retry. Each later delay doubles. Jitter shortens each by up to half, so that clients do not all reconnect
    /// at once.
    public var firstPause: Duration
    /// The maximum delay.
    public var longestPause: Duration
    /// The number of consecutive failures after which a stream throws the last error. `Int.max` retries forever.
    public var attempts: Int

    /// The defaults retry for about ten minutes, which is how long an agent keeps a subscription without subscribers.
    public init(firstPause: Duration = .milliseconds(250), longestPause: Duration = .seconds(5), attempts: Int = 125) {
        self.firstPause = firstPause
        self.longestPause = longestPause
        self.attempts = attempts
    }

    /// - Parameters:
    ///   - attempt: counts from 1.
    ///   - random: 0 to 1.
    func pause(before attempt: Int, random: Double) -> Duration {
        var pause = max(.zero, firstPause)
        var doublings = attempt - 1
        while doublings > 0, pause != .zero, pause < longestPause {
            pause = pause * 2
            doublings -= 1
        }
        return min(pause, longestPause) * (1 - random / 2)
    }
}
