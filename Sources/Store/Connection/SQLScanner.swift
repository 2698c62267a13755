/// Finds the tokens of SQL text, as SQLite's own tokenizer does: comments, quotes, numbers and parentheses.
///
/// Whether the text is correct is for SQLite to judge.
package struct SQLScanner {
    package enum Kind: Hashable, Sendable {
        /// A keyword or a name without quotes.
        case word
        /// A name in double quotes, backquotes or brackets.
        case quotedName
        /// In single quotes. Where SQLite expects a name, it is one.
        case string
        /// `x'0102'`
        case blob
        /// Without its sign: `12`, `.5`, `1.5e+3`, `0xff`.
        case number
        case symbol(UInt8)
    }

    package struct Token: Hashable, Sendable {
        package var kind: Kind
        package var range: Range<Int>
    }

    private let text: [UInt8]
    package private(set) var position: Int

    package init(_ text: [UInt8], from position: Int = 0) {
        self.text = text
        self.position = position
    }

    /// The next token; nil at the end.
    package mutating func next() -> Token? {
        skipBlanks()
        guard position < text.count else { return nil }
        let start = position
        let kind = take()
        return Token(kind: kind, range: start..<position)
    }

    private mutating func take() -> Kind {
        let byte = text[position]
        switch byte {
        case UInt8(ascii: "'"):
            skipQuoted(byte)
            return .string
        case UInt8(ascii: "\""), UInt8(ascii: "`"):
            skipQuoted(byte)
            return .quotedName
        case UInt8(ascii: "["):
            while position < text.count, text[position] != UInt8(ascii: "]") { position += 1 }
            position = min(position + 1, text.count)
            return .quotedName
        case UInt8(ascii: "x"), UInt8(ascii: "X"):
            guard has(UInt8(ascii: "'"), at: position + 1) else { break }
            position += 1
            skipQuoted(UInt8(ascii: "'"))
            return .blob
        case 48...57:
            skipNumber()
            return .number
        case UInt8(ascii: ".") where position + 1 < text.count && Self.isDigit(text[position + 1]):
            skipNumber()
            return .number
        default: break
        }
        guard Self.isWordByte(byte) else {
            position += 1
            return .symbol(byte)
        }
        while position < text.count, Self.isWordByte(text[position]) { position += 1 }
        return .word
    }

    /// A word in capitals, a name without its quotes, and everything else as it is written.
    package func text(of token: Token) -> String {
        switch token.kind {
        case .word: String(decoding: text[token.range], as: UTF8.self).uppercased()
        case .quotedName: name(of: token)
        case .string, .blob, .number, .symbol: String(decoding: text[token.range], as: UTF8.self)
        }
    }

    /// The name that the token stands for, in the letters in which it is written.
    package func name(of token: Token) -> String {
        let bytes = text[token.range]
        guard token.kind == .quotedName || token.kind == .string, let quote = bytes.first else {
            return String(decoding: bytes, as: UTF8.self)
        }
        if quote == UInt8(ascii: "[") { return String(decoding: bytes.dropFirst().dropLast(), as: UTF8.self) }
        var result: [UInt8] = []
        var index = bytes.startIndex + 1
        while index < bytes.endIndex - 1 {
            result.append(bytes[index])
            // A doubled quote stands for one.
            index += bytes[index] == quote ? 2 : 1
        }
        return String(decoding: result, as: UTF8.self)
    }

    private func has(_ byte: UInt8, at index: Int) -> Bool { index < text.count && text[index] == byte }

    private mutating func skipBlanks() {
        while position < text.count {
            switch text[position] {
            case 9...13, 32: position += 1
            // A byte order mark is a blank to SQLite, wherever it stands.
            case 0xEF where has(0xBB, at: position + 1) && has(0xBF, at: position + 2): position += 3
            case UInt8(ascii: "-") where has(UInt8(ascii: "-"), at: position + 1):
                while position < text.count, text[position] != 10 { position += 1 }
            case UInt8(ascii: "/") where has(UInt8(ascii: "*"), at: position + 1):
                position += 2
                while position < text.count, text[position] != UInt8(ascii: "*") || !has(UInt8(ascii: "/"), at: position + 1) {
                    position += 1
                }
                position = min(position + 2, text.count)
            default: return
            }
        }
    }

    private mutating func skipQuoted(_ quote: UInt8) {
        position += 1
        while position < text.count {
            if text[position] == quote {
                guard has(quote, at: position + 1) else { break }
                position += 1
            }
            position += 1
        }
        position = min(position + 1, text.count)
    }

    private mutating func skipNumber() {
        let isHexadecimal = text[position] == 48 && (has(UInt8(ascii: "x"), at: position + 1) || has(UInt8(ascii: "X"), at: position + 1))
        position += 1
        while position < text.count {
            let byte = text[position]
            let isSign = byte == UInt8(ascii: "+") || byte == UInt8(ascii: "-")
            let followsExponent = !isHexadecimal && text[position - 1] | 0x20 == UInt8(ascii: "e")
            guard Self.isWordByte(byte) || byte == UInt8(ascii: ".") || isSign && followsExponent else { return }
            position += 1
        }
    }

    private static func isDigit(_ byte: UInt8) -> Bool { (48...57).contains(byte) }

    private static func isWordByte(_ byte: UInt8) -> Bool {
        isDigit(byte) || (65...90).contains(byte) || (97...122).contains(byte) || byte == 95 || byte == 36 || byte >= 128
    }

    /// All tokens of a text.
    package static func tokens(of text: [UInt8]) -> [Token] {
        var scanner = SQLScanner(text)
        var tokens: [Token] = []
        while let token = scanner.next() { tokens.append(token) }
        return tokens
    }

    /// The tokens of a text, keywords in capitals: equal for texts that differ in blanks and comments only.
    static func words(of text: [UInt8]) -> [String] {
        let scanner = SQLScanner(text)
        return tokens(of: text).map { scanner.text(of: $0) }
    }

    /// The entries between the outer parentheses of a CREATE TABLE: columns and table constraints, each with the name it begins with.
    static func definitions(of createTable: [UInt8]) -> [(name: String, range: Range<Int>)] {
        var scanner = SQLScanner(createTable)
        while let token = scanner.next(), token.kind != .symbol(UInt8(ascii: "(")) {}
        var result: [(name: String, range: Range<Int>)] = []
        var depth = 0
        var first: Token?
        var end = scanner.position
        while let token = scanner.next() {
            let isClosing = depth == 0 && token.kind == .symbol(UInt8(ascii: ")"))
            if isClosing || (depth == 0 && token.kind == .symbol(UInt8(ascii: ","))) {
                if let first { result.append((scanner.name(of: first), first.range.lowerBound..<end)) }
                if isClosing { return result }
                first = nil
                continue
            }
            if first == nil { first = token }
            if token.kind == .symbol(UInt8(ascii: "(")) { depth += 1 }
            if token.kind == .symbol(UInt8(ascii: ")")) { depth -= 1 }
            end = token.range.upperBound
        }
        return result
    }
}
