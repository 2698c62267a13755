import PatinaCore

/// The protocol logic of one kind of stream, for `ReconnectingStream`. It tracks the position and does no I/O.
protocol StreamCursor<Event>: Sendable {
    associatedtype Event: Sendable

    /// True if applications store positions for later runs. A position does not name its agent, so it must always be the first agent's.
    var staysWithFirstAgent: Bool { get }

    /// The request that starts or resumes the stream. Throws `lost` if it cannot resume.
    func next() throws(AgentClientError) -> StreamCall

    /// Called when the response has started.
    ///
    /// - Parameter id: the agent's id for the subscription.
    mutating func opened(id: String?) -> Event?

    /// Consumes a line and returns the event for the application, if any. Throws `lost` if something was missed.
    ///
    /// - Parameter place: names the request in errors.
    mutating func take(_ line: ResponseLine, _ place: String) throws(AgentClientError) -> Event?

    /// Forgets the position, so that `next` starts over.
    mutating func restart(because reason: String)
}

extension StreamCursor {
    var staysWithFirstAgent: Bool { false }
}

/// The request that opens or resumes a stream.
struct StreamCall: Hashable, Sendable {
    var request: AgentRequest
    /// The status that means that the stream cannot resume. Nil for a new stream.
    var lostStatus: Int?
}
