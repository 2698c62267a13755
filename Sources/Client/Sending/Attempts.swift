/// Where a request goes next, and when: to each agent in turn, with a pause after each round.
struct Attempts: Sendable {
    /// Whom the next attempt asks.
    private(set) var agent: Int
    /// Only that one can answer from now on: it has the key of a transaction, or the place in a stream.
    var isPinned = false

    private let client: AgentClient
    private let deadline: ContinuousClock.Instant
    private let retries: Int
    private var rounds = 0
    private var askedInRound = 0
    private var isWorthAnotherRound = false

    /// - Parameters:
    ///   - retries: rounds after the first.
    ///   - patience: no round begins after so long.
    init(_ client: AgentClient, beginningWith agent: Int? = nil, retries: Int, patience: Duration) {
        self.client = client
        self.agent = agent ?? client.agents.preferred
        self.retries = retries
        deadline = .now + patience
    }

    /// Waits until the next attempt may begin; false when there is none.
    mutating func goOn(after error: AgentClientError) async throws(AgentClientError) -> Bool {
        guard error.isTemporary else { return false }
        let count = client.agents.urls.count
        askedInRound += 1
        let isPermanent = if case .unreachable = error { client.agents.hasTLSMismatch(agent) } else { false }
        isWorthAnotherRound = isWorthAnotherRound || !isPermanent
        if !isPinned { agent = (agent + 1) % count }
        guard isPinned || askedInRound >= count else {
            client.log?("\(error); the next agent is asked")
            return true
        }
        rounds += 1
        guard isWorthAnotherRound, rounds <= retries, .now < deadline else { return false }
        (askedInRound, isWorthAnotherRound) = (0, false)
        let pause = client.reconnect.pause(before: rounds, random: .random(in: 0...1))
        client.log?("\(error); asking again in \(pause)")
        do { try await Task.sleep(for: pause) } catch { throw .cancelled }
        return true
    }
}
