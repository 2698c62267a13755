/// The state of one HTTP/2 request and its response.
final class HTTP2Stream {
    enum Phase {
        /// The headers are arriving.
        case head
        case body(RequestHead, limit: Int)
        /// A handler has the request.
        case answering
        /// The response has started.
        case streaming
        /// The response is complete or no longer wanted.
        case answered
    }

    let id: Int32
    var phase = Phase.head

    var fields = FieldCollector()
    /// The header bytes that are counted in the session's total.
    var heldHeadBytes = 0
    var body: [UInt8] = []
    /// The client has sent all of its request.
    var isRequestWhole = false
    /// The body bytes that are counted in the budget, and those not yet returned to the flow control window.
    var heldBytes = 0
    var unconsumedBytes = 0

    var response = OutputQueue()
    var isHeadOnly = false
    var keepAliveTimer = KeepAliveTimer()
    /// libnghttp2 asked for body bytes when there were none.
    var isDeferred = false
    var gone: (@Sendable () -> Void)?
    var wanted: (@Sendable (WriteOutcome) -> Void)?

    /// The time since the last request byte, and since the client last accepted a response byte.
    var quiet = Duration.zero
    var stalled = Duration.zero

    init(id: Int32) { self.id = id }

    var isOpen: Bool {
        switch phase {
        case .answering, .streaming: true
        case .head, .body, .answered: false
        }
    }
}

/// Collects the headers of an HTTP/2 request into the layout of `RequestHead`.
struct FieldCollector {
    private var bytes: [UInt8] = []
    private var layout = RequestHead.Layout()
    private var authority: [UInt8] = []
    private var hasHost = false
    /// The client waits for `100 Continue` before it sends the body.
    private(set) var expectsContinue = false
    /// The header list size as HTTP/2 defines it: names, values and 32 bytes per header.
    private(set) var size = 0
    private(set) var count = 0

    init() {
        layout.version = .http2
        // Enough for a typical small request.
        bytes.reserveCapacity(224)
    }

    /// - Parameter name: in lower case. libnghttp2 has validated it and the value.
    mutating func add(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        size += name.count + value.count + 32
        count += 1
        if name.first == UInt8(ascii: ":") { return addPseudo(name, value) }
        if layout.fields.end == 0 { layout.fields = RequestHead.Part(bytes.count, bytes.count) }
        let start = bytes.count + name.count + 2
        append(name, value)
        let part = RequestHead.Part(start, start + value.count)
        switch name.count {
        case 4 where Octets.isEqualIgnoringCase(name, "host"):
            hasHost = true
            layout.host = part
        case 6 where layout.origin == nil && Octets.isEqualIgnoringCase(name, "origin"): layout.origin = part
        case 6 where Octets.isEqualIgnoringCase(name, "expect"): expectsContinue = Octets.isEqualIgnoringCase(value, "100-continue")
        case 14 where layout.fetchSite == nil && Octets.isEqualIgnoringCase(name, "sec-fetch-site"): layout.fetchSite = part
        case 12 where layout.contentType == nil && Octets.isEqualIgnoringCase(name, "content-type"): layout.contentType = part
        case 14 where Octets.isEqualIgnoringCase(name, "content-length"):
            layout.contentLength = try? HeadParser.length(value, 0..<value.count)
        default: break
        }
    }

    private mutating func append(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        bytes.append(contentsOf: name)
        bytes.append(UInt8(ascii: ":"))
        bytes.append(0x20)
        bytes.append(contentsOf: value)
        bytes.append(Octets.cr)
        bytes.append(Octets.lf)
        layout.fields.end = UInt32(bytes.count)
    }

    private mutating func addPseudo(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        if Octets.isEqualIgnoringCase(name, ":authority") {
            authority = Array(value)
        } else if Octets.isEqualIgnoringCase(name, ":method") {
            layout.methodName = RequestHead.Part(bytes.count, bytes.count + value.count)
            layout.method = RequestHead.Method(value)
            bytes.append(contentsOf: value)
        } else if Octets.isEqualIgnoringCase(name, ":path") {
            let mark = value.firstIndex(of: UInt8(ascii: "?"))
            let end = bytes.count + value.count
            layout.path = RequestHead.Part(bytes.count, mark.map { bytes.count + $0 } ?? end)
            layout.query = mark.map { RequestHead.Part(bytes.count + $0 + 1, end) }
            bytes.append(contentsOf: value)
        }
    }

    /// Frees the headers. Their size and count remain, because trailers add to them.
    mutating func discard() { (bytes, authority) = ([], []) }

    /// Called after the last header. Returns nil if the target has invalid bytes.
    mutating func finish() -> RequestHead? {
        if !authority.isEmpty {
            if hasHost {
                // `:authority` is stored after the headers, and overrides the `host` header (RFC 9113, section 8.3.1).
                bytes += authority
            } else {
                if layout.fields.end == 0 { layout.fields = RequestHead.Part(bytes.count, bytes.count) }
                let name: StaticString = "host"
                authority.withUnsafeBytes { append(name.rawBytes, $0) }
            }
            let end = hasHost ? bytes.count : bytes.count - 2
            layout.host = RequestHead.Part(end - authority.count, end)
        }
        let end = layout.query?.range.upperBound ?? layout.path.range.upperBound
        guard bytes[layout.path.range.lowerBound..<end].allSatisfy(Octets.isTarget) else { return nil }
        return RequestHead(bytes: bytes, layout: layout)
    }
}
