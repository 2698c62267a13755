/// A request with its complete body.
public struct Request: Sendable {
    public let head: RequestHead
    public let body: [UInt8]

    public init(head: RequestHead, body: [UInt8]) {
        self.head = head
        self.body = body
    }
}

/// A handler's decision about a request, based on its head alone.
public enum Acceptance: Sendable {
    /// Respond at once. The body is not read, and no `100 Continue` is sent.
    case refuse(Response)
    /// Read the body, up to the limit in bytes.
    case read(bodyLimit: Int)
}

/// The application logic behind a `WebServer`.
public protocol WebHandler: Sendable {
    /// Called when a request's head has arrived, before its body. It must not block or use an `Exchange`, because the connection or the
    /// whole loop stalls meanwhile.
    func accept(_ head: RequestHead) -> Acceptance

    /// The response to a request whose declared or actual body exceeds `limit`. The same rules as for `accept` apply.
    func tooLarge(_ head: RequestHead, limit: Int) -> Response

    /// Called on the loop with a complete request. It must not block. It responds through the exchange, now or later, from any thread.
    func answer(_ request: Request, _ exchange: Exchange)
}

/// A handler that is safe to call concurrently from any thread. A thread that has just responded may then read the client's next request.
package protocol AnyThreadHandler: WebHandler {}
