/// The retry state of one request. It tries each agent in turn and backs off after each round.
struct RetryState: Sendable {
    /// The agent for the next attempt.
    private(set) var agent: Int
    /// Only the current agent may be used, because it holds the transaction's key or the stream's position.
    var isPinned = false

    private let client: AgentClient
    private let deadline: ContinuousClock.Instant
    private let retries: Int
    private var rounds = 0
    private var askedInRound = 0
    private var isWorthAnotherRound = false

    /// - Parameters:
    ///   - retries: the number of rounds after the first.
    ///   - timeLimit: no round starts after this time.
    init(_ client: AgentClient, beginningWith agent: Int? = nil, retries: Int, timeLimit: Duration) {
        self.client = client
        self.agent = agent ?? client.agents.preferred
        self.retries = retries
        deadline = .now + timeLimit
    }

    /// Waits until the next attempt may start. Returns false if there is none.
    mutating func waitForRetry(after error: AgentClientError) async throws(AgentClientError) -> Bool {
        guard error.isTemporary else { return false }
        let count = client.agents.urls.count
        askedInRound += 1
        let isPermanent = if case .unreachable = error { client.agents.hasTLSMismatch(agent) } else { false }
        isWorthAnotherRound = isWorthAnotherRound || !isPermanent
        if !isPinned { agent = (agent + 1) % count }
        guard isPinned || askedInRound >= count else {
            client.log?("\(error); trying the next agent")
            return true
        }
        rounds += 1
        guard isWorthAnotherRound, rounds <= retries, .now < deadline else { return false }
        (askedInRound, isWorthAnotherRound) = (0, false)
        let pause = client.reconnect.pause(before: rounds, random: .random(in: 0...1))
        client.log?("\(error); retrying in \(pause)")
        do { try await Task.sleep(for: pause) } catch { throw .cancelled }
        return true
    }
}
