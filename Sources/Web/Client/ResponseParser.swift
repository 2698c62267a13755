/// An incremental parser for one HTTP/1.1 response.
struct ResponseParser {
    /// The maximum size of the status line and headers.
    static let headBytes = 64 * 1_024

    private enum State {
        case head
        case length(Int)
        case chunked(ChunkDecoder)
        case untilClose
        case done
    }

    private var state = State.head
    private let isHeadOnly: Bool
    private var pending: [UInt8] = []
    private(set) var head: ClientResponseHead?
    /// True if the connection can be reused.
    private(set) var isPersistent = true

    /// - Parameter method: the request's method. A response to `HEAD` has no body.
    init(method: String) { isHeadOnly = method == "HEAD" }

    var isDone: Bool { if case .done = state { true } else { false } }

    /// - Parameter body: the body bytes are appended to it.
    mutating func receive(_ bytes: UnsafeRawBufferPointer, into body: inout [UInt8]) throws(HTTPClientError) {
        var rest = bytes
        if case .head = state {
            pending.append(contentsOf: bytes)
            while case .head = state, let end = Self.headEnd(pending) {
                try readHead(pending[..<end])
                pending.removeFirst(end)
            }
            guard head != nil else {
                guard pending.count <= Self.headBytes else { throw .malformed("its headers are too long") }
                return
            }
            let behind = pending
            pending = []
            let result = behind.withUnsafeBytes { bytes -> Result<Void, HTTPClientError> in
                do throws(HTTPClientError) { return .success(try receive(bytes, into: &body)) } catch { return .failure(error) }
            }
            return try result.get()
        }
        switch state {
        case .length(let left):
            let count = min(left, rest.count)
            body.append(contentsOf: rest[..<count])
            rest = UnsafeRawBufferPointer(rebasing: rest[count...])
            state = left == count ? .done : .length(left - count)
        case .chunked(var decoder):
            do throws(HTTPFault) {
                let used = try decoder.decode(rest) { data throws(HTTPFault) in body.append(contentsOf: data) }
                rest = UnsafeRawBufferPointer(rebasing: rest[used...])
            } catch {
                throw .malformed(String(decoding: error.response.body, as: UTF8.self))
            }
            state = decoder.isDone ? .done : .chunked(decoder)
        case .untilClose:
            body.append(contentsOf: rest)
            return
        case .done, .head: break
        }
        // Extra bytes could be mistaken for the next response.
        if !rest.isEmpty { isPersistent = false }
    }

    /// Reports that the connection has closed.
    mutating func end() throws(HTTPClientError) {
        isPersistent = false
        switch state {
        case .done: return
        case .untilClose: state = .done
        case .head, .length, .chunked: throw .cutOff(reason: "the connection was closed")
        }
    }

    /// The offset after the empty line that ends the head. Simple servers end lines with LF alone.
    private static func headEnd(_ bytes: [UInt8]) -> Int? {
        var position = 0
        while let feed = bytes[position...].firstIndex(of: Octets.lf) {
            let end = feed + 1
            if end < bytes.count, bytes[end] == Octets.lf { return end + 1 }
            if end + 1 < bytes.count, bytes[end] == Octets.cr, bytes[end + 1] == Octets.lf { return end + 2 }
            position = end
        }
        return nil
    }

    private mutating func readHead(_ bytes: ArraySlice<UInt8>) throws(HTTPClientError) {
        let lines = bytes.split(separator: Octets.lf).map { $0.last == Octets.cr ? $0.dropLast() : $0 }
        guard let first = lines.first else { throw .malformed("no status line") }
        let words = first.split(separator: 0x20, maxSplits: 2, omittingEmptySubsequences: false)
        guard words.count >= 2, words[0].starts(with: "HTTP/1.".utf8), words[0].count == 8, words[1].count == 3,
            let status = Int(String(decoding: words[1], as: UTF8.self)), (100...999).contains(status)
        else { throw .malformed("no status line") }
        var fields: [HeaderField] = []
        for line in lines.dropFirst() where !line.isEmpty {
            // A line that starts with whitespace continues the previous value (RFC 9112, section 5.2).
            if line.first == 0x20 || line.first == 0x09, let last = fields.indices.last {
                let more = Self.trimmed(line)
                // Appends in place, so that thousands of continuation lines do not each copy the value.
                if !fields[last].value.isEmpty, !more.isEmpty { fields[last].value += " " }
                fields[last].value += more
                continue
            }
            guard let colon = line.firstIndex(of: UInt8(ascii: ":")), colon > line.startIndex, line[..<colon].allSatisfy(Octets.isToken)
            else {
                throw .malformed("a header has no name")
            }
            fields.append(
                HeaderField(String(decoding: line[..<colon].map(Octets.lowercased), as: UTF8.self), Self.trimmed(line[(colon + 1)...])))
        }
        // Interim responses such as 100 precede the final one.
        guard status >= 200 else { return }
        let head = ClientResponseHead(status: status, fields: fields)
        isPersistent = words[0].last == UInt8(ascii: "1") && head.value(of: "connection")?.lowercased() != "close"
        self.head = head
        state = try Self.framing(head, isHeadOnly)
    }

    private static func trimmed(_ bytes: ArraySlice<UInt8>) -> String {
        let value = bytes.drop { $0 == 0x20 || $0 == 0x09 }
        let end = value.lastIndex { $0 != 0x20 && $0 != 0x09 }
        return end.map { String(decoding: value[...$0], as: UTF8.self) } ?? ""
    }

    private static func framing(_ head: ClientResponseHead, _ isHeadOnly: Bool) throws(HTTPClientError) -> State {
        if isHeadOnly || head.status == 204 || head.status == 304 { return .done }
        if let encoding = head.value(of: "transfer-encoding") {
            guard encoding.lowercased() == "chunked" else { throw .malformed("transfer-encoding \(encoding)") }
            return .chunked(ChunkDecoder(limits: WebLimits()))
        }
        guard let text = head.value(of: "content-length") else { return .untilClose }
        guard text.utf8.allSatisfy({ 0x30...0x39 ~= $0 }), let length = Int(text) else { throw .malformed("content-length \(text)") }
        return length == 0 ? .done : .length(length)
    }
}

/// Splits a body into lines as it arrives.
struct LineSplitter {
    private(set) var bytes: [UInt8] = []
    private var start = 0
    private var searched = 0

    mutating func append(_ piece: [UInt8]) {
        // Compacts once per chunk, not once per line, because compacting copies the remainder.
        if start > 0 {
            bytes.removeFirst(start)
            searched -= start
            start = 0
        }
        if bytes.isEmpty { bytes = piece } else { bytes += piece }
    }

    /// The next complete line without its line feed.
    ///
    /// - Parameter limit: the maximum line length in bytes.
    mutating func next(limit: Int) throws(HTTPClientError) -> [UInt8]? {
        if let feed = bytes[searched...].firstIndex(of: Octets.lf) {
            defer { (start, searched) = (feed + 1, feed + 1) }
            return Array(bytes[start..<feed])
        }
        searched = bytes.count
        guard searched - start <= limit else { throw .tooLong(limit: limit) }
        return nil
    }

    /// The bytes after the last line feed, or nil if there are none.
    mutating func rest() -> [UInt8]? {
        defer { self = LineSplitter() }
        return start < bytes.count ? Array(bytes[start...]) : nil
    }

    /// The unterminated last line. Spaces alone do not count, because some servers send them as keep-alives.
    mutating func lastLine() -> [UInt8]? { rest().flatMap { $0.allSatisfy { $0 == 0x20 } ? nil : $0 } }
}
