import Glibc

/// A strict parser for the head of an HTTP/1.1 request. It rejects anything that two implementations could read differently (RFC 9112).
///
/// It resumes at the incomplete line when more bytes arrive, and stores only offsets.
struct HeadParser {
    private let headBytes: Int
    private let fields: Int

    /// The start of the first unparsed line, and how far the search for its end has gone.
    private var line = 0
    private var searched = 0
    private var hasRequestLine = false
    private var fieldCount = 0
    private var hostCount = 0
    private var hasTransferEncoding = false

    private(set) var layout = RequestHead.Layout()
    private(set) var isChunked = false
    private(set) var expectsContinue = false
    private var wantsClose = false
    private var wantsKeepAlive = false

    init(limits: WebLimits) {
        headBytes = limits.headBytes
        fields = limits.fields
    }

    /// True when the connection may serve another request after this one.
    var isPersistent: Bool { layout.version == .http10 ? wantsKeepAlive && !wantsClose : !wantsClose }

    /// - Parameter bytes: all bytes from the start of the request, including those of earlier calls.
    /// - Returns: the length of the head, or nil if it is incomplete.
    mutating func parse(_ bytes: UnsafeRawBufferPointer) throws(HTTPFault) -> Int? {
        guard let base = bytes.baseAddress else { return nil }
        while searched < bytes.count, let found = memchr(base + searched, Int32(Octets.lf), bytes.count - searched) {
            let feed = base.distance(to: UnsafeRawPointer(found))
            guard feed < headBytes else { break }
            guard feed > line, bytes[feed - 1] == Octets.cr else { throw HTTPFault("a line must end in CR LF") }
            let (start, end) = (line, feed - 1)
            line = feed + 1
            searched = line
            if !hasRequestLine {
                // Empty lines before a request are left over from the previous one.
                guard start < end else { continue }
                try readRequestLine(bytes, start, end)
                hasRequestLine = true
                layout.fields = RequestHead.Part(line, line)
            } else if start == end {
                layout.fields.end = UInt32(start)
                try check()
                return line
            } else {
                try readField(bytes, start, end)
            }
        }
        searched = max(searched, bytes.count)
        guard bytes.count < headBytes else { throw HTTPFault(431, "the request headers are too long") }
        // A client that speaks another protocol, such as TLS, gets an error at once.
        if !hasRequestLine, line < bytes.count, bytes[line] != Octets.cr, !Octets.isToken(bytes[line]) {
            throw Self.isNotHTTP
        }
        return nil
    }

    private static var isNotHTTP: HTTPFault { HTTPFault("this is not HTTP; the port speaks HTTP without TLS") }

    // MARK: The request line

    private mutating func readRequestLine(_ bytes: UnsafeRawBufferPointer, _ start: Int, _ end: Int) throws(HTTPFault) {
        var position = start
        while position < end, Octets.isToken(bytes[position]) { position += 1 }
        guard position > start else { throw Self.isNotHTTP }
        guard position < end, bytes[position] == 0x20 else { throw HTTPFault("the request line has no valid method") }
        layout.methodName = RequestHead.Part(start, position)
        layout.method = RequestHead.Method(UnsafeRawBufferPointer(rebasing: bytes[start..<position]))
        let target = position + 1
        position = target
        while position < end, Octets.isTarget(bytes[position]) { position += 1 }
        guard position > target, position < end, bytes[position] == 0x20 else { throw HTTPFault("the request line has no valid target") }
        try readVersion(bytes, position + 1, end)
        try readTarget(bytes, target, position)
    }

    private mutating func readVersion(_ bytes: UnsafeRawBufferPointer, _ start: Int, _ end: Int) throws(HTTPFault) {
        let name: StaticString = "HTTP/1."
        guard end - start == 8, memcmp(name.utf8Start, bytes.baseAddress! + start, 7) == 0, 0x30...0x39 ~= bytes[end - 1] else {
            throw HTTPFault("the request line must end in HTTP/1.1")
        }
        // A later minor version is treated as 1.1.
        layout.version = bytes[end - 1] == 0x30 ? .http10 : .http11
    }

    /// Splits the target into path and query. An absolute target also supplies the host.
    private mutating func readTarget(_ bytes: UnsafeRawBufferPointer, _ start: Int, _ end: Int) throws(HTTPFault) {
        var path = start
        var slash = start
        if bytes[start] != UInt8(ascii: "/") {
            if end - start == 1, bytes[start] == UInt8(ascii: "*"), layout.method == .options {
                layout.path = RequestHead.Part(start, end)
                return
            }
            guard let authority = Self.authority(bytes, start, end) else {
                if bytes[layout.methodName.range].elementsEqual("CONNECT".utf8) { throw .tunnel }
                throw HTTPFault("the target of the request must begin with a slash")
            }
            path = authority
            while path < end, bytes[path] != UInt8(ascii: "/"), bytes[path] != UInt8(ascii: "?") { path += 1 }
            guard path > authority else { throw HTTPFault("the target of the request names no host") }
            // The host in the target overrides the `host` header (RFC 9112, section 3.2.2).
            layout.host = RequestHead.Part(authority, path)
            // An empty path means "/", so it points at the slash before the host.
            slash = authority - 1
        }
        var mark = path
        while mark < end, bytes[mark] != UInt8(ascii: "?") { mark += 1 }
        layout.path = mark > path ? RequestHead.Part(path, mark) : RequestHead.Part(slash, slash + 1)
        layout.query = mark < end ? RequestHead.Part(mark + 1, end) : nil
    }

    /// The offset of the host after `http://` or `https://`.
    private static func authority(_ bytes: UnsafeRawBufferPointer, _ start: Int, _ end: Int) -> Int? {
        for scheme in ["http://", "https://"] as [StaticString] {
            let length = scheme.utf8CodeUnitCount
            guard end - start > length else { continue }
            if Octets.isEqualIgnoringCase(UnsafeRawBufferPointer(rebasing: bytes[start..<start + length]), scheme) { return start + length }
        }
        return nil
    }

    // MARK: Fields

    private mutating func readField(_ bytes: UnsafeRawBufferPointer, _ start: Int, _ end: Int) throws(HTTPFault) {
        fieldCount += 1
        guard fieldCount <= fields else { throw HTTPFault(431, "the request has too many fields") }
        var colon = start
        while colon < end, Octets.isToken(bytes[colon]) { colon += 1 }
        guard colon > start, colon < end, bytes[colon] == UInt8(ascii: ":") else {
            throw HTTPFault("a field must be written as name: value, on one line")
        }
        for position in colon + 1..<end where !Octets.isValue(bytes[position]) {
            throw HTTPFault("the value of a field has a control character")
        }
        let name = UnsafeRawBufferPointer(rebasing: bytes[start..<colon])
        // Switching on the length saves most headers any comparison.
        switch name.count {
        case 4 where Octets.isEqualIgnoringCase(name, "host"): try readHost(bytes, Octets.trimmed(bytes, colon + 1, end))
        case 6 where Octets.isEqualIgnoringCase(name, "expect"):
            let value = Octets.trimmed(bytes, colon + 1, end)
            if Octets.isEqualIgnoringCase(UnsafeRawBufferPointer(rebasing: bytes[value]), "100-continue") { expectsContinue = true }
        case 6 where Octets.isEqualIgnoringCase(name, "origin"):
            layout.origin = layout.origin ?? RequestHead.Part(Octets.trimmed(bytes, colon + 1, end))
        case 14 where Octets.isEqualIgnoringCase(name, "sec-fetch-site"):
            layout.fetchSite = layout.fetchSite ?? RequestHead.Part(Octets.trimmed(bytes, colon + 1, end))
        case 10 where Octets.isEqualIgnoringCase(name, "connection"): readConnection(bytes, colon + 1, end)
        case 12 where layout.contentType == nil && Octets.isEqualIgnoringCase(name, "content-type"):
            layout.contentType = RequestHead.Part(Octets.trimmed(bytes, colon + 1, end))
        case 14 where Octets.isEqualIgnoringCase(name, "content-length"):
            guard layout.contentLength == nil else { throw HTTPFault("the request has more than one content-length") }
            layout.contentLength = try Self.length(bytes, Octets.trimmed(bytes, colon + 1, end))
        case 17 where Octets.isEqualIgnoringCase(name, "transfer-encoding"):
            try readTransferEncoding(bytes, Octets.trimmed(bytes, colon + 1, end))
        default: break
        }
    }

    private mutating func readHost(_ bytes: UnsafeRawBufferPointer, _ value: Range<Int>) throws(HTTPFault) {
        hostCount += 1
        if layout.host == nil { layout.host = RequestHead.Part(value) }
        for position in value {
            switch bytes[position] {
            case 0x00...0x20, 0x7F...0xFF, UInt8(ascii: "/"), UInt8(ascii: "?"), UInt8(ascii: "#"), UInt8(ascii: "@"), UInt8(ascii: "\\"):
                throw HTTPFault("the host field is not a host")
            default: continue
            }
        }
    }

    private mutating func readConnection(_ bytes: UnsafeRawBufferPointer, _ start: Int, _ end: Int) {
        var position = start
        while position < end {
            var comma = position
            while comma < end, bytes[comma] != UInt8(ascii: ",") { comma += 1 }
            let word = UnsafeRawBufferPointer(rebasing: bytes[Octets.trimmed(bytes, position, comma)])
            if Octets.isEqualIgnoringCase(word, "close") { wantsClose = true }
            if Octets.isEqualIgnoringCase(word, "keep-alive") { wantsKeepAlive = true }
            position = comma + 1
        }
    }

    private mutating func readTransferEncoding(_ bytes: UnsafeRawBufferPointer, _ value: Range<Int>) throws(HTTPFault) {
        guard !hasTransferEncoding else { throw HTTPFault("the request has more than one transfer-encoding") }
        hasTransferEncoding = true
        guard Octets.isEqualIgnoringCase(UnsafeRawBufferPointer(rebasing: bytes[value]), "chunked") else {
            throw HTTPFault(501, "the only supported transfer-encoding is chunked")
        }
        isChunked = true
    }

    /// Accepts digits only: no sign, no list and nothing above 2^63 - 1.
    static func length(_ bytes: UnsafeRawBufferPointer, _ value: Range<Int>) throws(HTTPFault) -> Int {
        var result = 0
        guard !value.isEmpty else { throw HTTPFault("content-length is empty") }
        for position in value {
            let digit = Int(bytes[position]) - 0x30
            let (product, isLong) = result.multipliedReportingOverflow(by: 10)
            let (sum, isLonger) = product.addingReportingOverflow(digit)
            guard 0...9 ~= digit, !isLong, !isLonger else { throw HTTPFault("content-length is not a number of bytes") }
            result = sum
        }
        return result
    }

    /// Validates the rules that involve several headers.
    private func check() throws(HTTPFault) {
        guard hostCount <= 1, hostCount == 1 || layout.version == .http10 else { throw HTTPFault("the request needs one host field") }
        guard isChunked else { return }
        guard layout.contentLength == nil else { throw HTTPFault("the request has both content-length and transfer-encoding") }
        guard layout.version != .http10 else { throw HTTPFault("HTTP/1.0 has no transfer-encoding") }
    }
}

extension RequestHead.Method {
    init(_ name: UnsafeRawBufferPointer) {
        func isEqual(_ text: StaticString) -> Bool { name.elementsEqual(text.rawBytes) }
        self =
            switch name.count {
            case 3: isEqual("GET") ? .get : isEqual("PUT") ? .put : .other
            case 4: isEqual("POST") ? .post : isEqual("HEAD") ? .head : .other
            case 5: isEqual("PATCH") ? .patch : .other
            case 6: isEqual("DELETE") ? .delete : .other
            case 7: isEqual("OPTIONS") ? .options : .other
            default: .other
            }
    }
}
