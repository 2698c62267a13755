import PatinaJSON
import PatinaProtocol
import PatinaWeb

extension HeaderField {
    /// Tells nginx to forward a stream without buffering it.
    static let unbuffered = HeaderField("x-accel-buffering", "no")
}

extension KeepAlive {
    /// For JSON lines: a space, which JSON allows before a value. Clients treat an empty line as invalid JSON, and some accept lines of at
    /// most 4 KiB including spaces.
    static let ofLines = KeepAlive([0x20], limit: 256)
    /// The keep-alive for Server-Sent Events: a comment line.
    static let ofEvents = KeepAlive(Array(":\n".utf8))
}

/// The response formats of the API.
extension Response {
    /// An error without a body.
    static func empty(_ status: Int) -> Response { Response(status: status).withErrorCode() }

    /// An error in plain text.
    static func text(_ status: Int, _ text: String) -> Response {
        Response(status: status, contentType: "text/plain; charset=utf-8", body: Array(text.utf8)).withErrorCode()
    }

    static func json(_ status: Int, _ bytes: [UInt8]) -> Response {
        Response(status: status, contentType: "application/json", body: bytes)
    }

    /// `{"error": …}`
    static func error(_ status: Int, _ message: String, code: ErrorCode? = nil) -> Response {
        json(status, JSONValue.members(("error", .string(message))).json()).withErrorCode(code)
    }

    static let unauthorized = Response(status: 401, fields: [HeaderField("www-authenticate", "Bearer")]).withErrorCode()
    static let overloaded = Response.text(503, "max concurrency limit reached")

    /// - Parameter status: 405, or 204 for an OPTIONS request.
    static func allowing(_ methods: String, status: Int = 405) -> Response {
        let response = Response(status: status, fields: [HeaderField("allow", methods)])
        return status == 405 ? response.withErrorCode() : response
    }

    /// A temporary error for a browser's `EventSource`, which stops permanently on any status except 200. It reconnects after this empty
    /// stream.
    static func retryEvent(_ reason: String, code: ErrorCode) -> Response {
        let comment = String(reason.map { $0.isNewline ? " " : $0 })
        return Response(
            status: 200, contentType: "text/event-stream", fields: [HeaderField("cache-control", "no-store")],
            body: Array(": \(comment)\nretry: 5000\n\n".utf8)
        ).withErrorCode(code)
    }

    static func tooLarge(limit: Int, key: String) -> Response {
        .text(413, "the request body is larger than the limit of \(limit) bytes (\(key)); split the request")
    }
}

extension JSONWriter {
    /// Writes `{"error":…}`, with a `code` field if one is given.
    mutating func error(_ message: String, code: ErrorCode?) {
        raw("{\"error\":")
        string(message)
        if let code {
            raw(",\"code\":")
            string(code.rawValue)
        }
        raw("}")
    }
}
