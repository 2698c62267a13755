import PatinaJSON
import PatinaProtocol
import PatinaWeb

extension HeaderField {
    /// Has nginx pass on what comes when it comes, in place of gathering it.
    static let unbuffered = HeaderField("x-accel-buffering", "no")
}

extension SignOfLife {
    /// In a stream of lines: a blank, which JSON allows before a value. Clients take an empty line for broken JSON, and some read lines
    /// of no more than 4 KiB, blanks included.
    static let ofLines = SignOfLife([0x20], limit: 256)
    /// Among Server-Sent Events: a comment.
    static let ofEvents = SignOfLife(Array(":\n".utf8))
}

/// The forms that answers have.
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

    /// - Parameter status: 405, or 204 for whoever asks which methods there are.
    static func allowing(_ methods: String, status: Int = 405) -> Response {
        let response = Response(status: status, fields: [HeaderField("allow", methods)])
        return status == 405 ? response.withErrorCode() : response
    }

    /// For a browser's `EventSource`, which gives up for good at any status but 200: an end without an event, after which it comes back.
    static func comeBack(_ reason: String, code: ErrorCode) -> Response {
        let comment = String(reason.map { $0.isNewline ? " " : $0 })
        return Response(
            status: 200, contentType: "text/event-stream", fields: [HeaderField("cache-control", "no-store")],
            body: Array(": \(comment)\nretry: 5000\n\n".utf8)
        ).withErrorCode(code)
    }

    static func tooLarge(limit: Int, key: String) -> Response {
        .text(413, "the request body is larger than the limit of \(limit) bytes (\(key)); send it in parts")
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
