/// A protocol error in an HTTP message, with the response for its sender.
struct HTTPFault: Error, Sendable {
    let response: Response

    init(_ reason: StaticString) { self.init(400, reason) }

    init(_ status: Int, _ reason: StaticString) {
        let text = UnsafeBufferPointer(start: reason.utf8Start, count: reason.utf8CodeUnitCount)
        response = Response(status: status, contentType: "text/plain; charset=utf-8", body: Array(text)).withErrorCode()
    }

    init(_ response: Response) { self.response = response }

    /// The response to CONNECT, whose target allows no method here (RFC 9110, section 10.2.1).
    static var tunnel: HTTPFault {
        let text = "this server is not a proxy and does not support CONNECT"
        return HTTPFault(
            Response(status: 405, contentType: "text/plain; charset=utf-8", fields: [HeaderField("allow", "")], body: Array(text.utf8))
                .withErrorCode())
    }
}
