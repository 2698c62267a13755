import PatinaCore

/// The headers that carry error codes (`docs/reference/errors.md`).
package enum ErrorHeader {
    /// Response header: the code of the error that the response reports.
    package static let code = "patina-error-code"
    /// Request header: asks for a `code` field beside each `error` field in streams and statement results.
    package static let optIn: StaticString = "patina-inline-codes"
}

extension ErrorCode {
    /// The code for an error of which nothing is known but its HTTP status.
    package init(status: Int) {
        self =
            switch status {
            case 401: .unauthenticated
            case 403: .forbidden
            case 404: .notFound
            case 408: .timeout
            case 413, 414, 431: .limitExceeded
            case 500: .internalError
            case 503: .overloaded
            default: .badRequest
            }
    }
}

extension Response {
    /// This response with the error code header. The default code follows from the status.
    package func withErrorCode(_ code: ErrorCode? = nil) -> Response {
        var response = self
        response.head.fields.append(HeaderField(ErrorHeader.code, (code ?? ErrorCode(status: head.status)).rawValue))
        return response
    }
}

extension RequestHead {
    /// Codes in bodies are opt-in because some of Corrosion's callers reject unknown JSON fields.
    package var wantsInlineCodes: Bool { value(of: ErrorHeader.optIn) == "true" }
}
