/// A query text without its literals. Texts with the same `key` have the same tokens, apart from the values of these literals.
package struct QueryShape {
    package struct Literal {
        /// What decides the literal's type.
        enum Kind: UInt8 { case string, int4, int8, numeric }

        let kind: Kind
        /// The byte offset in the query text.
        let location: Int
        /// A number with its sign, or the content of a string.
        package let text: [UInt8]
        let integer: Int64?
    }

    package static let (maximumBytes, maximumLiterals) = (16 << 10, 1_000)

    package private(set) var key: [UInt8] = []
    package private(set) var literals: [Literal] = []

    /// Nil if the text has no literals, is too long, or has parameters or rarer forms of literals, such as `E'\n'` and `1e3`.
    package init?(_ query: String) {
        var query = query
        guard query.utf8.count <= Self.maximumBytes, query.withUTF8({ scan($0) }), !literals.isEmpty else { return nil }
    }

    private typealias Bytes = UnsafeBufferPointer<UInt8>

    private static func isDigit(_ byte: UInt8) -> Bool { byte &- 48 < 10 }
    private static func isInWord(_ byte: UInt8) -> Bool { isDigit(byte) || (byte | 32) &- 97 < 26 || byte == 95 || byte >= 128 }

    private mutating func scan(_ text: Bytes) -> Bool {
        guard !text.contains(0) else { return false }
        key.reserveCapacity(text.count + 16)
        var (offset, copied) = (0, 0)
        while offset < text.count {
            let (start, byte) = (offset, text[offset])
            guard Self.isDigit(byte) || byte == UInt8(ascii: "'") else {
                guard let end = Self.endOfOtherToken(in: text, at: start) else { return false }
                offset = end
                continue
            }
            guard literals.count < Self.maximumLiterals,
                let literal = Self.isDigit(byte) ? Self.number(in: text, at: &offset) : Self.string(in: text, at: &offset)
            else { return false }
            key.append(contentsOf: Bytes(rebasing: text[copied..<start]))
            key.append(0)
            key.append(literal.kind.rawValue)
            literals.append(literal)
            copied = offset
        }
        key.append(contentsOf: Bytes(rebasing: text[copied...]))
        return true
    }

    private static func endOfOtherToken(in text: Bytes, at start: Int) -> Int? {
        func has(_ first: Unicode.Scalar, _ second: Unicode.Scalar, at offset: Int) -> Bool {
            offset + 1 < text.count && text[offset] == UInt8(ascii: first) && text[offset + 1] == UInt8(ascii: second)
        }
        if isInWord(text[start]) { return text[start...].firstIndex { !isInWord($0) } ?? text.count }
        if text[start] == UInt8(ascii: "\"") { return text[(start + 1)...].firstIndex(of: text[start]).map { $0 + 1 } }
        if has("-", "-", at: start) { return text[start...].firstIndex { $0 == 10 || $0 == 13 } ?? text.count }
        guard has("/", "*", at: start) else { return text[start] == UInt8(ascii: "$") ? nil : start + 1 }
        var (offset, depth) = (start + 2, 1)
        while depth > 0, offset < text.count {
            let change = has("/", "*", at: offset) ? 1 : has("*", "/", at: offset) ? -1 : 0
            depth += change
            offset += change == 0 ? 1 : 2
        }
        return offset
    }

    /// The grammar makes a prefix minus part of the constant. The sign also stays in the key, because it may be a subtraction instead.
    private static func number(in text: Bytes, at offset: inout Int) -> Literal? {
        let start = offset > 0 && text[offset - 1] == UInt8(ascii: "-") ? offset - 1 : offset
        while offset < text.count, isDigit(text[offset]) { offset += 1 }
        if offset < text.count, text[offset] == UInt8(ascii: ".") { offset += 1 }
        while offset < text.count, isDigit(text[offset]) { offset += 1 }
        if offset < text.count, isInWord(text[offset]) || text[offset] == UInt8(ascii: ".") { return nil }
        let digits = Bytes(rebasing: text[start..<offset])
        let integer = Int64(String(decoding: digits, as: UTF8.self))
        let kind: Literal.Kind = integer.map { Int32(exactly: $0) == nil ? .int8 : .int4 } ?? .numeric
        return Literal(kind: kind, location: start, text: Array(digits), integer: integer)
    }

    private static func string(in text: Bytes, at offset: inout Int) -> Literal? {
        let (start, quote) = (offset, text[offset])
        // A prefix changes the rules for escapes.
        if start > 0, isInWord(text[start - 1]) || text[start - 1] == UInt8(ascii: "&") { return nil }
        var content: [UInt8] = []
        while let end = text[(offset + 1)...].firstIndex(of: quote) {
            content.append(contentsOf: Bytes(rebasing: text[(offset + 1)..<end]))
            offset = end + 1
            guard offset < text.count, text[offset] == quote else {
                return Literal(kind: .string, location: start, text: content, integer: nil)
            }
            content.append(quote)
        }
        return nil
    }
}
