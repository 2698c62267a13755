import CSQLite

/// Splits SQL text into tokens at exactly the boundaries that the installed SQLite uses, even for invalid tokens.
///
/// Patina validates SQL text as a whole, and then builds statements from pieces of it. If this scanner and SQLite disagreed about where a
/// comment or string ends, unvalidated SQL could run.
///
/// The scanner does not validate syntax. Unlike SQLite it does not stop at a NUL, so callers reject such text.
package struct SQLScanner {
    package enum Kind: Hashable, Sendable {
        /// A keyword or a name without quotes.
        case word
        /// A name in double quotes, backquotes or brackets.
        case quotedName
        /// Text in single quotes. SQLite also accepts it where it expects a name.
        case string
        /// `x'0102'`
        case blob
        /// A number without its sign: `12`, `.5`, `1.5e+3`, `0xff`.
        case number
        /// A parameter with its prefix: `?`, `?12`, `:name`, `@name`, `#name`, `$name`, and the Tcl forms `$a::b` and `$a(b)`.
        case parameter
        /// Punctuation or an operator, identified by its first byte even if it has several: `<=`, `==`, `||`, `->>`.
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
        // The most frequent tokens are tested first.
        case UInt8(ascii: ","), UInt8(ascii: "("), UInt8(ascii: ")"):
            position += 1
            return .symbol(byte)
        case UInt8(ascii: "'"):
            skipQuoted(byte)
            return .string
        case UInt8(ascii: "\""), UInt8(ascii: "`"):
            skipQuoted(byte)
            return .quotedName
        case UInt8(ascii: "["):
            skip(past: UInt8(ascii: "]"))
            return .quotedName
        case UInt8(ascii: "x"), UInt8(ascii: "X"):
            guard has(UInt8(ascii: "'"), at: position + 1) else { break }
            // A blob literal has no doubled quotes.
            position += 2
            skip(past: UInt8(ascii: "'"))
            return .blob
        case 48...57:
            skipNumber()
            return .number
        case UInt8(ascii: ".") where position + 1 < text.count && Self.isDigit(text[position + 1]):
            skipNumber()
            return .number
        case UInt8(ascii: "?"):
            position = end(from: position + 1, of: Self.isDigit)
            return .parameter
        case UInt8(ascii: ":"), UInt8(ascii: "@"), UInt8(ascii: "#"), UInt8(ascii: "$"):
            skipNamedParameter()
            return .parameter
        case UInt8(ascii: "<"), UInt8(ascii: ">"), UInt8(ascii: "="), UInt8(ascii: "!"), UInt8(ascii: "|"), UInt8(ascii: "-"):
            position += operatorLength(byte)
            return .symbol(byte)
        default: break
        }
        guard Self.isWordByte(byte) else {
            position += 1
            return .symbol(byte)
        }
        position = end(from: position + 1, of: Self.isWordByte)
        return .word
    }

    /// The normalized text of a token: a word in upper case, a quoted name without its quotes, and anything else as written.
    package func text(of token: Token) -> String {
        switch token.kind {
        // ASCII only: Unicode case mapping would turn `ſelect` into a keyword.
        case .word:
            String(unsafeUninitializedCapacity: token.range.count) { capitals in
                for (place, byte) in text[token.range].enumerated() { capitals[place] = byte &- 97 < 26 ? byte & ~0x20 : byte }
                return token.range.count
            }
        case .quotedName: name(of: token)
        case .string, .blob, .number, .parameter, .symbol: String(decoding: text[token.range], as: UTF8.self)
        }
    }

    /// The name that the token denotes, in its original case.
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

    /// Returns 0 past the end.
    private func byte(at index: Int) -> UInt8 { index < text.count ? text[index] : 0 }

    @inline(__always)
    private func end(from start: Int, of fits: (UInt8) -> Bool) -> Int {
        text.withUnsafeBufferPointer { bytes in
            var index = start
            while index < bytes.count, fits(bytes[index]) { index += 1 }
            return index
        }
    }

    private mutating func skip(past last: UInt8) { position = min(end(from: position) { $0 != last } + 1, text.count) }

    private mutating func skipBlanks() {
        let start = position
        while position < text.count {
            switch text[position] {
            case 9, 10, 12, 13, 32: position += 1
            // A vertical tab can continue white space but not start it.
            case 11 where position > start && Self.isBlank(text[position - 1]): position += 1
            // A byte order mark is white space between tokens, and a letter within one.
            case 0xEF where has(0xBB, at: position + 1) && has(0xBF, at: position + 2): position += 3
            case UInt8(ascii: "-") where has(UInt8(ascii: "-"), at: position + 1):
                while position < text.count, text[position] != 10 { position += 1 }
            case UInt8(ascii: "/") where has(UInt8(ascii: "*"), at: position + 1) && position + 2 < text.count:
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
        // A doubled quote is scanned as a closing and an opening quote.
        repeat {
            position += 1
            skip(past: quote)
        } while has(quote, at: position)
    }

    private func operatorLength(_ first: UInt8) -> Int {
        switch (Unicode.Scalar(first), Unicode.Scalar(byte(at: position + 1))) {
        case ("-", ">"): has(UInt8(ascii: ">"), at: position + 2) ? 3 : 2
        case ("<", "="), ("<", ">"), ("<", "<"), (">", "="), (">", ">"), ("=", "="), ("!", "="), ("|", "|"): 2
        default: 1
        }
    }

    private mutating func skipNamedParameter() {
        var hasName = false
        position += 1
        while true {
            let behind = end(from: position, of: Self.isWordByte)
            (hasName, position) = (hasName || behind > position, behind)
            guard has(UInt8(ascii: ":"), at: position), has(UInt8(ascii: ":"), at: position + 1) else { break }
            position += 2
        }
        guard hasName, has(UInt8(ascii: "("), at: position) else { return }
        // Quotes and comment markers have no meaning inside the parentheses.
        position = end(from: position) { $0 != UInt8(ascii: ")") && !Self.isBlank($0) }
        if has(UInt8(ascii: ")"), at: position) { position += 1 }
    }

    /// Since 3.46 `1_000` is a number. Before, `0x1_0` and `0x1g` were a number and a name.
    private static let separatesDigits = sqlite3_libversion_number() >= 3_046_000

    private mutating func skipNumber() {
        if text[position] == 48, byte(at: position + 1) | 0x20 == UInt8(ascii: "x"), Self.isHexadecimal(byte(at: position + 2)) {
            position = end(from: position + 2, of: Self.isHexadecimal)
            guard Self.separatesDigits else { return }
        } else {
            position = endOfDigits(from: position)
            if has(UInt8(ascii: "."), at: position) { position = endOfDigits(from: position + 1) }
            if byte(at: position) | 0x20 == UInt8(ascii: "e") {
                let hasSign = has(UInt8(ascii: "+"), at: position + 1) || has(UInt8(ascii: "-"), at: position + 1)
                let first = position + (hasSign ? 2 : 1)
                if Self.isDigit(byte(at: first)) { position = endOfDigits(from: first) }
            }
        }
        // Trailing word characters are part of the token, which SQLite then rejects.
        position = end(from: position, of: Self.isWordByte)
    }

    @inline(__always)
    private func endOfDigits(from start: Int) -> Int { end(from: start) { Self.isDigit($0) || $0 == 95 && Self.separatesDigits } }

    private static func isBlank(_ byte: UInt8) -> Bool { byte &- 9 < 5 || byte == 32 }

    private static func isDigit(_ byte: UInt8) -> Bool { byte &- 48 < 10 }

    private static func isHexadecimal(_ byte: UInt8) -> Bool { isDigit(byte) || (byte | 0x20) &- 97 < 6 }

    private static func isWordByte(_ byte: UInt8) -> Bool {
        (byte | 0x20) &- 97 < 26 || isDigit(byte) || byte == 95 || byte == 36 || byte >= 128
    }

    /// All tokens of a text.
    package static func tokens(of text: [UInt8]) -> [Token] {
        var scanner = SQLScanner(text)
        var tokens: [Token] = []
        while let token = scanner.next() { tokens.append(token) }
        return tokens
    }

    /// The tokens of a text, keywords in capitals: equal for texts that differ in blanks and comments only.
    package static func words(of text: [UInt8]) -> [String] {
        let scanner = SQLScanner(text)
        return tokens(of: text).map { scanner.text(of: $0) }
    }

    /// The entries between the outer parentheses of a CREATE TABLE: columns and table constraints, each with the name it begins with.
    package static func definitions(of createTable: [UInt8]) -> [(name: String, range: Range<Int>)] {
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
