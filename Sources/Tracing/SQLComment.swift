/// The comment in which sqlcommenter passes a trace context: `/*route='%2Fcart',traceparent='00-…-01'*/`. It ends a query text, or
/// starts it.
package struct SQLComment: Hashable, Sendable {
    package let traceparent: String
    /// Percent-encoded.
    package let tracestate: String
    /// The text without the comment, so that it is the same for every request. Its tokens keep their positions, for error messages.
    package let query: String

    private typealias Bytes = UnsafeBufferPointer<UInt8>

    /// Nil if there is no such comment. Only the two ends of the text are examined.
    package init?(in text: String) {
        var text = text
        guard let found = text.withUTF8({ Self.trailing(in: $0) ?? Self.leading(in: $0) }) else { return nil }
        self = found
    }

    private init?(body: Slice<Bytes>, query: () -> [UInt8]) {
        guard body.allSatisfy({ $0 >= 0x20 && $0 < 0x7F }) else { return nil }
        let pairs = body.split(separator: UInt8(ascii: ",")).map { $0.drop { $0 == 0x20 } }
        func value(after start: String) -> String? {
            guard let pair = pairs.first(where: { $0.starts(with: start.utf8) }) else { return nil }
            return String(decoding: pair.dropFirst(start.utf8.count).prefix { $0 != UInt8(ascii: "'") }, as: UTF8.self)
        }
        guard let parent = value(after: "traceparent='") else { return nil }
        (traceparent, tracestate, self.query) = (parent, value(after: "tracestate='") ?? "", String(decoding: query(), as: UTF8.self))
    }

    private static func has(_ first: Unicode.Scalar, _ second: Unicode.Scalar, at offset: Int, in text: Bytes) -> Bool {
        offset >= 0 && offset + 1 < text.count && text[offset] == UInt8(ascii: first) && text[offset + 1] == UInt8(ascii: second)
    }

    private static func isDelimiter(at offset: Int, in text: Bytes) -> Bool {
        has("/", "*", at: offset, in: text) || has("*", "/", at: offset, in: text)
    }

    private static func leading(in text: Bytes) -> SQLComment? {
        guard let start = text.firstIndex(where: { $0 > 0x20 }), has("/", "*", at: start, in: text),
            let end = (start + 2..<text.count).prefix(TraceLimits.commentBytes).first(where: { isDelimiter(at: $0, in: text) }),
            text[end] == UInt8(ascii: "*")
        else { return nil }
        return SQLComment(body: text[(start + 2)..<end]) {
            var query = Array(text)
            for offset in start..<(end + 2) { query[offset] = 0x20 }
            return query
        }
    }

    /// No valid statement ends with `*/` outside of a comment, so the text before the comment needs no tokenizing.
    private static func trailing(in text: Bytes) -> SQLComment? {
        guard let last = text.lastIndex(where: { $0 > 0x20 && $0 != UInt8(ascii: ";") }), has("*", "/", at: last - 1, in: text),
            let start = (0..<(last - 1)).suffix(TraceLimits.commentBytes).last(where: { isDelimiter(at: $0, in: text) }),
            text[start] == UInt8(ascii: "/"), start + 2 < last, !isDelimiter(at: start - 1, in: text)
        else { return nil }
        // The supposed comment could start inside a literal and end inside a line comment. Such a text must stay as it is.
        let isAmbiguous = (start..<last).contains { has("-", "-", at: $0, in: text) }
        return SQLComment(body: text[(start + 2)..<(last - 1)]) { isAmbiguous ? Array(text) : Array(text[..<start]) + text[(last + 1)...] }
    }
}
