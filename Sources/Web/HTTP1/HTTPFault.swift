/// What is wrong with a message, as the answer that its sender gets.
struct HTTPFault: Error, Sendable {
    let response: Response

    init(_ reason: StaticString) { self.init(400, reason) }

    init(_ status: Int, _ reason: StaticString) {
        let text = UnsafeBufferPointer(start: reason.utf8Start, count: reason.utf8CodeUnitCount)
        response = Response(status: status, contentType: "text/plain; charset=utf-8", body: Array(text)).withErrorCode()
    }

    init(_ response: Response) { self.response = response }

    /// The answer to CONNECT, which names a server that takes no method from here (RFC 9110, section 10.2.1).
    static var tunnel: HTTPFault {
        let text = "this is no proxy: it connects to no other server"
        return HTTPFault(
            Response(status: 405, contentType: "text/plain; charset=utf-8", fields: [HeaderField("allow", "")], body: Array(text.utf8))
                .withErrorCode())
    }
}
