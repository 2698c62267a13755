import PatinaCore

/// What `StreamFollower` needs to know of a kind of stream. It remembers where the stream is, and does no IO.
protocol StreamCursor<Event>: Sendable {
    associatedtype Event: Sendable

    /// Programs keep its places for a later run, and are not told whose they are: so they are always those of the first agent.
    var staysWithFirstAgent: Bool { get }

    /// Asks for what comes next. Throws `lost` when there is no way to go on.
    func next() throws(AgentClientError) -> StreamCall

    /// The answer has begun.
    ///
    /// - Parameter id: the agent's name of the subscription.
    mutating func opened(id: String?) -> Event?

    /// Takes a line, and gives what the program hears of it. Throws `lost` when something was missed.
    ///
    /// - Parameter place: names the request in errors.
    mutating func take(_ line: AnswerLine, _ place: String) throws(AgentClientError) -> Event?

    /// Forgets where it was, so that `next` begins anew.
    mutating func restart(because reason: String)
}

extension StreamCursor {
    var staysWithFirstAgent: Bool { false }
}

struct StreamCall: Hashable, Sendable {
    var request: AgentRequest
    /// The status that says: cannot go on there. Nil when the stream begins.
    var lostStatus: Int?
}
