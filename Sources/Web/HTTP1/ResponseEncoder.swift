/// Encodes the status line and headers of HTTP/1.1 responses.
enum ResponseEncoder {
    /// How the end of the body is marked.
    enum Framing {
        case length(Int)
        case chunked
        case untilClose
        /// The status allows no body, or it is a HEAD response of unknown length.
        case none
    }

    static func append(
        _ head: ResponseHead, _ framing: Framing, version: RequestHead.Version, isPersistent: Bool, date: DateHeader?,
        to output: inout OutputQueue
    ) {
        appendStatusLine(head.status, to: &output)
        if let date {
            output.append("date: ")
            date.withText { output.append($0) }
            output.append("\r\n")
        }
        for field in head.fields {
            output.append(field.name)
            output.append(": ")
            if field.value.utf8.allSatisfy(Octets.isValue) {
                output.append(field.value)
            } else {
                output.append(String(decoding: field.value.utf8.map { Octets.isValue($0) ? $0 : 0x20 }, as: UTF8.self))
            }
            output.append("\r\n")
        }
        if let contentType = head.contentType {
            output.append("content-type: ")
            output.append(contentType)
            output.append("\r\n")
        }
        switch framing {
        case .length(let length):
            output.append("content-length: ")
            output.append(length)
            output.append("\r\n")
        case .chunked: output.append("transfer-encoding: chunked\r\n")
        case .untilClose, .none: break
        }
        // The header is sent only if it differs from the version's default.
        if !isPersistent {
            output.append("connection: close\r\n")
        } else if version == .http10 {
            output.append("connection: keep-alive\r\n")
        }
        output.append("\r\n")
    }

    private static func appendStatusLine(_ status: Int, to output: inout OutputQueue) {
        if status == 200 { return output.append("HTTP/1.1 200 OK\r\n") }
        output.append("HTTP/1.1 ")
        output.append(status)
        output.append(" ")
        output.append(reason(status))
        output.append("\r\n")
    }

    /// The standard reason phrase, or an empty string.
    static func reason(_ status: Int) -> StaticString {
        switch status {
        case 100: "Continue"
        case 200: "OK"
        case 201: "Created"
        case 202: "Accepted"
        case 204: "No Content"
        case 206: "Partial Content"
        case 301: "Moved Permanently"
        case 302: "Found"
        case 303: "See Other"
        case 304: "Not Modified"
        case 307: "Temporary Redirect"
        case 308: "Permanent Redirect"
        case 400: "Bad Request"
        case 401: "Unauthorized"
        case 403: "Forbidden"
        case 404: "Not Found"
        case 405: "Method Not Allowed"
        case 406: "Not Acceptable"
        case 408: "Request Timeout"
        case 409: "Conflict"
        case 410: "Gone"
        case 411: "Length Required"
        case 412: "Precondition Failed"
        case 413: "Content Too Large"
        case 414: "URI Too Long"
        case 415: "Unsupported Media Type"
        case 416: "Range Not Satisfiable"
        case 417: "Expectation Failed"
        case 418: "I'm a teapot"
        case 421: "Misdirected Request"
        case 422: "Unprocessable Content"
        case 425: "Too Early"
        case 426: "Upgrade Required"
        case 428: "Precondition Required"
        case 429: "Too Many Requests"
        case 431: "Request Header Fields Too Large"
        case 451: "Unavailable For Legal Reasons"
        case 500: "Internal Server Error"
        case 501: "Not Implemented"
        case 502: "Bad Gateway"
        case 503: "Service Unavailable"
        case 504: "Gateway Timeout"
        case 505: "HTTP Version Not Supported"
        case 507: "Insufficient Storage"
        default: ""
        }
    }
}
