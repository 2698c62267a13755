/// Bounds the depth of a query's parse tree from its tokens alone.
///
/// libpg_query writes its tree recursively and does not check its stack, and a chain such as `1+1+1...` is as deep as it is long.
/// The estimate is never too low: every token counts as one level, except where the grammar builds a flat list.
struct NestingScanner {
    /// The highest estimate that reaches the parser. `ParseTree.maximumDepth` then applies to the real depth.
    static let maximumEstimate = 2_000

    static var tooDeep: any Error {
        failure("54001", "the statement is nested too deeply", hint: "Split the statement, or shorten its chains of operators.")
    }

    private enum Token {
        case word(Range<Int>)
        case number(Range<Int>)
        case quoted
        case symbol(UInt8)
    }

    /// A pair of brackets, or CASE ... END.
    private struct Level {
        var isCase = false
        var tokens = 0
        var deepestChild = 0
        var deepestElement = 0
        var pendingBetweens = 0

        var depth: Int { max(deepestElement, tokens + deepestChild) }

        mutating func endElement() {
            deepestElement = depth
            tokens = 0
            deepestChild = 0
        }
    }

    private let source: [UInt8]
    private var offset: Int

    init(_ source: [UInt8], from offset: Int = 0) {
        self.source = source
        self.offset = offset
    }

    static func check(_ source: [UInt8]) throws {
        guard source.count > maximumEstimate else { return }
        var scanner = NestingScanner(source)
        var outer: [Level] = []
        var level = Level()
        // Joins and set operations nest although commas and AND separate their keywords.
        var chained = 0
        var tokens = 0
        var expectsName = false

        func open(isCase: Bool) {
            level.tokens += 1
            outer.append(level)
            level = Level(isCase: isCase)
        }
        func close() {
            guard var parent = outer.popLast() else { return }
            parent.deepestChild = max(parent.deepestChild, level.depth)
            level = parent
        }

        while let token = scanner.next() {
            tokens += 1
            guard tokens <= ParseTree.maximumTokens else {
                throw failure("54000", "the query has more than \(ParseTree.maximumTokens) tokens", hint: "Split it, or use COPY.")
            }
            let keyword = expectsName ? "" : scanner.spelling(of: token)
            expectsName = keyword == "." || keyword == "as"
            switch scanner.isBracketOrSeparator(token) ? scanner.spelling(of: token) : keyword {
            case "(", "[": open(isCase: false)
            case "case": open(isCase: true)
            case ")", "]":
                while level.isCase { close() }
                close()
            case "end" where level.isCase: close()
            case ";" where outer.isEmpty: (level, chained) = (Level(), 0)
            case "between":
                level.pendingBetweens += 1
                level.tokens += 1
            case "and" where level.pendingBetweens > 0: level.pendingBetweens -= 1
            case ",", "and", "or": level.endElement()
            case "when" where level.isCase: level.endElement()
            case "union", "intersect", "except", "join": chained += 1
            default: level.tokens += 1
            }
            guard outer.count + level.depth + chained <= maximumEstimate else { throw tooDeep }
        }
    }

    static func tokenCount(_ source: [UInt8]) -> Int {
        var (scanner, count) = (NestingScanner(source), 0)
        while scanner.next() != nil { count += 1 }
        return count
    }

    /// The next unsigned integer in the text.
    mutating func nextInteger() -> Int? {
        while let token = next() {
            if case .number(let range) = token { return Int(String(decoding: source[range], as: UTF8.self)) }
        }
        return nil
    }

    private func isBracketOrSeparator(_ token: Token) -> Bool {
        if case .symbol(let byte) = token { "()[],;".utf8.contains(byte) } else { false }
    }

    private func spelling(of token: Token) -> String {
        switch token {
        case .word(let range) where range.count <= 9: String(decoding: source[range].lazy.map { $0 | 0x20 }, as: UTF8.self)
        case .symbol(let byte): String(Unicode.Scalar(byte))
        default: ""
        }
    }

    private func peek(_ distance: Int = 0) -> UInt8 { offset + distance < source.count ? source[offset + distance] : 0 }

    private func isAt(_ first: Unicode.Scalar, _ second: Unicode.Scalar) -> Bool {
        peek() == UInt8(ascii: first) && peek(1) == UInt8(ascii: second)
    }

    private static func isDigit(_ byte: UInt8) -> Bool { byte >= 0x30 && byte <= 0x39 }
    private static func isLetter(_ byte: UInt8) -> Bool { byte >= 0x80 || byte == 0x5F || (byte | 0x20 >= 0x61 && byte | 0x20 <= 0x7A) }

    private mutating func next() -> Token? {
        skipSpace(blockComments: true)
        guard offset < source.count else { return nil }
        let start = offset
        let byte = peek()
        if isAt("e", "'") || isAt("E", "'") {
            offset += 1
            skipQuoted(backslashEscapes: true)
            return .quoted
        }
        if byte == UInt8(ascii: "'") || byte == UInt8(ascii: "\"") {
            skipQuoted(backslashEscapes: false)
            return .quoted
        }
        if byte == UInt8(ascii: "$"), skipDollarQuoted() { return .quoted }
        offset += 1
        if Self.isDigit(byte) {
            while Self.isDigit(peek()) { offset += 1 }
            if peek() == UInt8(ascii: "."), Self.isDigit(peek(1)) {
                offset += 1
                while Self.isDigit(peek()) { offset += 1 }
            }
            return .number(start..<offset)
        }
        guard Self.isLetter(byte) else { return .symbol(byte) }
        while Self.isLetter(peek()) || Self.isDigit(peek()) || peek() == UInt8(ascii: "$") { offset += 1 }
        return .word(start..<offset)
    }

    private mutating func skipSpace(blockComments: Bool) {
        while offset < source.count {
            if peek() <= 0x20 {
                offset += 1
            } else if isAt("-", "-") {
                while offset < source.count, peek() != 10, peek() != 13 { offset += 1 }
            } else if blockComments, isAt("/", "*") {
                var depth = 0
                repeat {
                    let change = isAt("/", "*") ? 1 : isAt("*", "/") ? -1 : 0
                    depth += change
                    offset += change == 0 ? 1 : 2
                } while depth > 0 && offset < source.count
            } else {
                return
            }
        }
    }

    private mutating func skipQuoted(backslashEscapes: Bool) {
        let quote = peek()
        offset += 1
        while offset < source.count {
            let byte = peek()
            offset += backslashEscapes && byte == UInt8(ascii: "\\") ? 2 : 1
            guard byte == quote else { continue }
            // A string continues after a line break, and keeps its kind of escapes.
            if backslashEscapes { skipSpace(blockComments: false) }
            guard peek() == quote else { return }
            offset += 1
        }
    }

    private mutating func skipDollarQuoted() -> Bool {
        var length = 1
        while Self.isLetter(peek(length)) || (length > 1 && Self.isDigit(peek(length))) { length += 1 }
        guard peek(length) == UInt8(ascii: "$") else { return false }
        let delimiter = source[offset...(offset + length)]
        offset += delimiter.count
        while offset < source.count, !source[offset...].starts(with: delimiter) { offset += 1 }
        offset += delimiter.count
        return true
    }
}
