import Glibc

/// The method, target and headers of an HTTP/1.1 or HTTP/2 request.
///
/// It holds the raw bytes and the offsets of the important parts, and creates strings only on demand.
public struct RequestHead: Sendable {
    public enum Method: Hashable, Sendable { case get, head, post, put, delete, options, patch, other }
    public enum Version: Hashable, Sendable { case http10, http11, http2 }

    /// A range of `bytes`. An absent part is nil, which differs from an empty one.
    struct Part: Hashable, Sendable {
        var start: UInt32
        var end: UInt32

        init(_ start: Int, _ end: Int) {
            self.start = UInt32(truncatingIfNeeded: start)
            self.end = UInt32(truncatingIfNeeded: end)
        }

        init(_ range: Range<Int>) { self.init(range.lowerBound, range.upperBound) }

        var range: Range<Int> { Int(start)..<Int(end) }
    }

    /// The raw head. Headers are `name: value` lines that end in CR LF.
    let bytes: [UInt8]
    let layout: Layout

    struct Layout: Hashable, Sendable {
        var version = Version.http11
        var method = Method.get
        var methodName = Part(0, 0)
        var path = Part(0, 0)
        var query: Part?
        var fields = Part(0, 0)
        var contentType: Part?
        var contentLength: Int?
        /// The requested host: from an absolute target, or else from the `host` header.
        var host: Part?
        /// The `origin` and `sec-fetch-site` headers.
        var origin: Part?
        var fetchSite: Part?
    }

    public var version: Version { layout.version }
    public var method: Method { layout.method }
    /// The method as it was written: `GET`.
    public var methodName: String { text(layout.methodName) }
    /// The path of the target, not decoded, without the query; `*` for the server as a whole.
    public var path: String { text(layout.path) }
    /// The undecoded query string, or nil if there is none.
    public var query: String? { layout.query.map(text) }
    /// The first `content-type`, as it was written.
    public var contentType: String? { layout.contentType.map(text) }
    /// The declared body length, or nil if there is none.
    public var contentLength: Int? { layout.contentLength }
    /// The requested host, with its port if given. Nil for an HTTP/1.0 request without one.
    public var host: String? { layout.host.map(text) }
    /// Every `authorization` field.
    public var authorization: [String] { values(of: "authorization") }

    /// True when the path is `expected`, without making a string of it.
    public func hasPath(_ expected: StaticString) -> Bool { isEqual(layout.path, expected) }

    /// True if the first `content-type` is exactly `expected`. A fast path for the common case.
    public func hasContentType(_ expected: StaticString) -> Bool { layout.contentType.map { isEqual($0, expected) } ?? false }

    /// The value of the first header with that name, or nil. Invalid UTF-8 is replaced with U+FFFD.
    ///
    /// - Parameter name: in lower case.
    public func value(of name: StaticString) -> String? {
        var result: String?
        forEach(name) { part in
            result = text(part)
            return false
        }
        return result
    }

    /// The values of all fields of that name, in their order.
    ///
    /// - Parameter name: in lower case.
    public func values(of name: StaticString) -> [String] {
        var result: [String] = []
        forEach(name) { part in
            result.append(text(part))
            return true
        }
        return result
    }

    /// Calls `body` for each value until it returns false.
    private func forEach(_ name: StaticString, _ body: (Part) -> Bool) {
        bytes.withUnsafeBytes { bytes in
            guard let base = bytes.baseAddress else { return }
            var position = Int(layout.fields.start)
            let end = Int(layout.fields.end)
            while position < end {
                let lineEnd = memchr(base + position, CInt(Octets.cr), end - position).map { base.distance(to: $0) } ?? end
                let nameEnd = position + name.utf8CodeUnitCount
                if nameEnd < lineEnd, bytes[nameEnd] == UInt8(ascii: ":"),
                    Octets.isEqualIgnoringCase(UnsafeRawBufferPointer(rebasing: bytes[position..<nameEnd]), name)
                {
                    let value = Octets.trimmed(bytes, nameEnd + 1, lineEnd)
                    guard body(Part(value.lowerBound, value.upperBound)) else { return }
                }
                position = lineEnd + 2
            }
        }
    }

    func text(_ part: Part) -> String { String(decoding: bytes[part.range], as: UTF8.self) }

    private func isEqual(_ part: Part, _ expected: StaticString) -> Bool {
        let range = part.range
        guard range.count == expected.utf8CodeUnitCount else { return false }
        return bytes.withUnsafeBytes { bytes in
            bytes.baseAddress.map { memcmp($0 + range.lowerBound, expected.utf8Start, range.count) == 0 } ?? true
        }
    }
}
