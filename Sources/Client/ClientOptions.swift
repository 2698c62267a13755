import PatinaCore

/// How a transaction is run.
public struct ExecuteOptions: Hashable, Sendable {
    /// How many other nodes have to have a transaction on their disks before it is answered.
    public enum Wait: Hashable, Sendable {
        case nodes(Int)
        case all
        /// Of the region of the node that is asked.
        case nodesOfRegion(Int)
        case allOfRegion
    }

    /// How long each statement may take; nil: as long as it needs.
    public var timeout: Duration?
    /// Names the transaction: however often it is sent under one key, the node runs it once. Nil: a key of its own, which the attempts of
    /// this call share. With a key it goes to the first of several agents, and to no other.
    public var idempotencyKey: String?
    /// Nil: the node that is asked is enough.
    public var wait: Wait?
    /// After this time the answer comes anyway, and says who is missing; nil: after 10 seconds.
    public var waitTimeout: Duration?
    /// How often it is sent again when no answer comes, or the agent has too much to do.
    public var retries = 6
    /// An agent keeps 64 KiB of the rows that a transaction returned for a second answer. Where they were more, `execute` throws `lost`;
    /// with this it returns, and `areRowsLost` says so.
    public var acceptsLostRows = false

    public init(timeout: Duration? = nil, idempotencyKey: String? = nil, wait: Wait? = nil) {
        self.timeout = timeout
        self.idempotencyKey = idempotencyKey
        self.wait = wait
    }
}

extension ExecuteOptions {
    /// How long the answer may take: as long as the agent was told that it may, where that is more than usual.
    func patience(for statements: Int, atLeast usual: Duration) -> Duration {
        guard timeout != nil || wait != nil else { return usual }
        let year = Duration.seconds(365 * 86_400)
        let waiting = wait == nil ? .zero : waitTimeout ?? .seconds(10)
        let running = timeout.map { $0 == .zero ? usual : min($0, year) * statements } ?? usual
        return max(usual, min(running + min(waiting, year), year) + AgentClient.grace)
    }

    func check() throws(AgentClientError) {
        guard let key = idempotencyKey?.utf8 else { return }
        guard (1...255).contains(key.count), key.allSatisfy({ $0 >= 0x20 && $0 != 0x7F }) else {
            throw .misuse("an idempotency key has 1 to 255 bytes, and neither line breaks nor other control characters")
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

/// The pauses between attempts, and how long a stream that broke is tried again.
public struct ReconnectOptions: Hashable, Sendable {
    /// Before the first attempt; each further pause is twice as long. Up to half of it is taken away at random, so that not all clients
    /// come at once.
    public var firstPause: Duration
    /// What no pause exceeds.
    public var longestPause: Duration
    /// Attempts in a row before the stream ends with the last error; `Int.max`: never.
    public var attempts: Int

    /// About ten minutes unless told otherwise: that is how long an agent remembers a subscription without a listener.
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
