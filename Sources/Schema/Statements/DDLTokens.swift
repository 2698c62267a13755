import PatinaSQLite

/// A cursor over the tokens of one statement.
struct DDLTokens {
    struct Token: Hashable, Sendable {
        let kind: SQLScanner.Kind
        /// As written.
        let text: String
        /// A word in upper case, or a symbol. Empty for other tokens.
        let keyword: String
        /// The name or string that the token denotes, without quotes.
        let name: String
        /// White space or a comment precedes the token.
        let isSpaced: Bool

        var isName: Bool { kind == .word || kind == .quotedName || kind == .string }
        var isSymbol: Bool { if case .symbol = kind { true } else { false } }
    }

    static let statementByteLimit = 1 << 20

    private let tokens: [Token]
    private var position = 0
    /// The statement without its semicolon.
    let text: String
    /// The offset behind the semicolon.
    let end: Int

    init(_ sql: [UInt8], from start: Int) throws(DDLError) {
        var scanner = SQLScanner(sql, from: start)
        var tokens: [Token] = []
        var (first, last) = (start, start)
        while let token = scanner.next() {
            if token.kind == .symbol(UInt8(ascii: ";")) {
                if tokens.isEmpty { continue }
                break
            }
            if tokens.isEmpty { first = token.range.lowerBound }
            guard token.range.upperBound - first <= Self.statementByteLimit else {
                throw DDLError(.limitExceeded, "a DDL statement may have at most \(Self.statementByteLimit) bytes: split it")
            }
            tokens.append(try Self.token(token, in: sql, scanner, isSpaced: token.range.lowerBound > last))
            last = token.range.upperBound
        }
        (self.tokens, end) = (tokens, scanner.position)
        text = tokens.isEmpty ? "" : String(decoding: sql[first..<last], as: UTF8.self)
    }

    private static func token(_ token: SQLScanner.Token, in sql: [UInt8], _ scanner: SQLScanner, isSpaced: Bool) throws(DDLError) -> Token {
        let bytes = sql[token.range]
        let text = String(decoding: bytes, as: UTF8.self)
        guard !bytes.contains(0), text.utf8.elementsEqual(bytes) else {
            throw DDLError(.syntax, "a DDL statement must be valid UTF-8 without NUL characters")
        }
        var keyword = ""
        switch token.kind {
        case .word, .symbol: keyword = scanner.text(of: token)
        case .parameter: throw DDLError(.syntax, "a DDL statement cannot have parameters (\(text)): write the value as a literal")
        case .quotedName, .string:
            let quote = bytes.first ?? 0
            let isClosed = quote == UInt8(ascii: "[") ? bytes.last == UInt8(ascii: "]") : bytes.count { $0 == quote } % 2 == 0
            guard isClosed else { throw DDLError(.syntax, "unrecognized token: the quote in \(text.prefix(40)) is not closed") }
        case .blob, .number: break
        }
        return Token(kind: token.kind, text: text, keyword: keyword, name: scanner.name(of: token), isSpaced: isSpaced)
    }

    /// Rejects typographic quotes and spaces, which would silently become part of a name.
    func checkCharacters() throws(DDLError) {
        if let found = Lookalike.all(in: Array(text.utf8)).first { throw DDLError(.syntax, found.message) }
    }

    var isAtEnd: Bool { position == tokens.count }

    func peek(_ ahead: Int = 0) -> Token? { position + ahead < tokens.count ? tokens[position + ahead] : nil }

    /// Whether the statement has this ANNOTATE clause anywhere.
    func contains(_ annotation: Annotation) -> Bool {
        tokens.indices.dropLast(2).contains {
            tokens[$0].keyword == "ANNOTATE" && tokens[$0 + 1].name == annotation.key && tokens[$0 + 2].name == annotation.value
        }
    }

    func isAt(_ keywords: String...) -> Bool { isAt(keywords) }

    private func isAt(_ keywords: [String]) -> Bool { keywords.indices.allSatisfy { peek($0)?.keyword == keywords[$0] } }

    /// Consumes the sequence of keywords if all of it follows.
    @discardableResult mutating func take(_ keywords: String...) -> Bool { take(keywords) }

    mutating func take(_ keywords: [String]) -> Bool {
        guard isAt(keywords) else { return false }
        position += keywords.count
        return true
    }

    mutating func expect(_ keywords: String...) throws(DDLError) {
        for keyword in keywords where !take(keyword) { throw unexpected(keyword) }
    }

    mutating func next(_ expected: String) throws(DDLError) -> Token {
        guard let token = peek() else { throw unexpected(expected) }
        position += 1
        return token
    }

    mutating func name(_ expected: String) throws(DDLError) -> String {
        guard peek()?.isName == true else { throw unexpected(expected) }
        return try next(expected).name
    }

    /// A name that may be qualified with `main`.
    mutating func qualifiedName(_ expected: String) throws(DDLError) -> String {
        let first = try name(expected)
        guard take(".") else { return first }
        guard folded(first) == "main" else { throw DDLError(.unsupported, "only the database 'main' is replicated: remove '\(first).'") }
        return try name(expected)
    }

    mutating func string(_ expected: String) throws(DDLError) -> String {
        guard peek()?.kind == .string else { throw unexpected(expected) }
        return try next(expected).name
    }

    /// Consumes tokens up to a comma, a closing parenthesis or one of the keywords, outside of any parentheses that it opens.
    mutating func expression(until stop: (DDLTokens) -> Bool = { _ in false }) throws(DDLError) -> WrittenExpression {
        let start = position
        var depth = 0
        while let token = peek() {
            if depth == 0, token.keyword == "," || token.keyword == ")" || (position > start && stop(self)) { break }
            if token.keyword == "(" { depth += 1 }
            if token.keyword == ")" { depth -= 1 }
            position += 1
        }
        guard depth == 0 else { throw unexpected(")") }
        guard position > start else { throw unexpected("an expression") }
        return WrittenExpression(tokens: Array(tokens[start..<position]))
    }

    /// An expression in parentheses, without them.
    mutating func parenthesized() throws(DDLError) -> WrittenExpression {
        try expect("(")
        let inner = try expression()
        try expect(")")
        return inner
    }

    func unexpected(_ expected: String) -> DDLError {
        guard let token = peek() else { return DDLError(.syntax, "incomplete input: expected \(expected)") }
        return DDLError(.syntax, "near \"\(token.text.prefix(60))\": syntax error: expected \(expected)")
    }
}
