/// A request with its whole body.
public struct Request: Sendable {
    public let head: RequestHead
    public let body: [UInt8]

    public init(head: RequestHead, body: [UInt8]) {
        self.head = head
        self.body = body
    }
}

/// What is done with a request once its head is known.
public enum Acceptance: Sendable {
    /// It is answered at once: the body is not wanted, and the client is not told to send it.
    case refuse(Response)
    /// The body is read, if it has at most so many bytes.
    case read(bodyLimit: Int)
}

/// What a server does with requests.
public protocol WebHandler: Sendable {
    /// Called when the head of a request is there, before its body. Must neither wait nor touch an `Exchange`: a connection, or the
    /// whole loop, stands still meanwhile.
    func accept(_ head: RequestHead) -> Acceptance

    /// The answer to a request whose body, announced or not, has more bytes than `limit`. As `accept`.
    func tooLarge(_ head: RequestHead, limit: Int) -> Response

    /// Called on the loop when the whole request is there. Must not wait. The answer goes through the exchange, now or later, from
    /// any thread.
    func answer(_ request: Request, _ exchange: Exchange)
}

/// A handler that may be called on any thread, for several connections at once: also on one that has just answered (see `SocketHandoff`).
package protocol AnyThreadHandler: WebHandler {}
