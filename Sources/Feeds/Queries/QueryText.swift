import PatinaCore
import PatinaStore

/// A tokenized query, with the nesting depth of each token.
struct QueryText {
    let bytes: [UInt8]
    let tokens: [SQLScanner.Token]
    /// Keywords and names are case-folded as SQLite compares them. Symbols and literals are unchanged.
    let words: [String]
    /// The parenthesis depth of each token.
    let depths: [Int]
    /// Whether each token is inside a subquery, or names the table in `x IN table`.
    let isInSubquery: [Bool]

    init(_ text: String) {
        bytes = Array(text.utf8)
        let scanner = SQLScanner(bytes)
        var tokens = SQLScanner.tokens(of: bytes)
        while tokens.last?.kind == .symbol(UInt8(ascii: ";")) { tokens.removeLast() }
        var words: [String] = []
        var depths: [Int] = []
        var isInSubquery: [Bool] = []
        var depth = 0
        /// The depth at which the outermost subquery starts.
        var subquery: Int?
        for (index, token) in tokens.enumerated() {
            switch token.kind {
            case .symbol(UInt8(ascii: ")")):
                depth -= 1
                if subquery == depth { subquery = nil }
            default: break
            }
            depths.append(depth)
            isInSubquery.append(subquery != nil)
            words.append(token.kind == .word ? folded(scanner.text(of: token)) : folded(scanner.name(of: token)))
            guard case .symbol(UInt8(ascii: "(")) = token.kind else { continue }
            if subquery == nil, Self.isSubquery(tokens[(index + 1)...], scanner) { subquery = depth }
            depth += 1
        }
        for index in tokens.indices where tokens[index].kind == .word && words[index] == "in" {
            guard index + 1 < tokens.count, tokens[index + 1].kind != .symbol(UInt8(ascii: "(")) else { continue }
            let hasSchema = index + 3 < tokens.count && tokens[index + 2].kind == .symbol(UInt8(ascii: "."))
            for name in (index + 1)...(index + (hasSchema ? 3 : 1)) { isInSubquery[name] = true }
        }
        self.tokens = tokens
        self.words = words
        self.depths = depths
        self.isInSubquery = isInSubquery
    }

    /// Whether the tokens after an opening parenthesis are a query.
    private static func isSubquery(_ tokens: ArraySlice<SQLScanner.Token>, _ scanner: SQLScanner) -> Bool {
        func startsQuery(_ token: SQLScanner.Token) -> Bool {
            token.kind == .word && ["SELECT", "VALUES"].contains(scanner.text(of: token))
        }
        guard let first = tokens.first, first.kind == .word else { return false }
        guard scanner.text(of: first) == "WITH" else { return startsQuery(first) }
        // A column can be named `with` too.
        var depth = 0
        for token in tokens {
            if token.kind == .symbol(UInt8(ascii: "(")) { depth += 1 }
            if token.kind == .symbol(UInt8(ascii: ")")) { depth -= 1 }
            if depth < 0 { break }
            if depth == 0, startsQuery(token) { return true }
        }
        return false
    }

    /// True for a keyword or bare name, but not for the same text in quotes.
    func isWord(_ index: Int, _ word: String) -> Bool {
        tokens.indices.contains(index) && tokens[index].kind == .word && words[index] == word
    }

    func isSymbol(_ index: Int, _ symbol: Unicode.Scalar) -> Bool {
        tokens.indices.contains(index) && tokens[index].kind == .symbol(UInt8(ascii: symbol))
    }

    /// True for a token that can be a name.
    func isName(_ index: Int) -> Bool {
        guard tokens.indices.contains(index) else { return false }
        return tokens[index].kind == .word || tokens[index].kind == .quotedName || tokens[index].kind == .string
    }

    /// True for the `*` of `SELECT *` or `t.*`, but not for a multiplication or `count(*)`.
    func isWildcard(_ index: Int) -> Bool {
        guard isSymbol(index, "*") else { return false }
        return isSymbol(index - 1, ",") || isSymbol(index - 1, ".") || ["select", "all", "distinct"].contains { isWord(index - 1, $0) }
    }

    /// Whether a parameter touches another token, so that its expanded value could merge with it: `?1e5`, `-?1`.
    static func hasCrowdedParameter(_ text: String) -> Bool {
        let tokens = SQLScanner.tokens(of: Array(text.utf8))
        return zip(tokens, tokens.dropFirst()).contains { left, right in
            guard left.range.upperBound == right.range.lowerBound else { return false }
            return switch (left.kind, right.kind) {
            case (.symbol(let symbol), .parameter): symbol == UInt8(ascii: "-")
            case (.parameter, .symbol): false
            default: left.kind == .parameter || right.kind == .parameter
            }
        }
    }

    /// The source text of a range of tokens, including the space between them.
    func text(_ range: Range<Int>) -> String {
        guard !range.isEmpty else { return "" }
        return String(
            decoding: bytes[tokens[range.lowerBound].range.lowerBound..<tokens[range.upperBound - 1].range.upperBound], as: UTF8.self)
    }

    /// The tables that the query may read: all whose names occur in its text or in the text of a view that it names. This is a superset,
    /// because SQLite does not report every table. A name before a dot is only a qualifier.
    func mentioned(of tables: [QueryTable], views: [String: String], where isIncluded: @escaping (Int) -> Bool = { _ in true }) -> [String]
    {
        var seen: BytewiseSet = []
        var found: BytewiseSet = []
        var texts = [(self, isIncluded)]
        while let (text, isIncluded) = texts.popLast() {
            for index in text.tokens.indices where text.isName(index) && !text.isSymbol(index + 1, ".") && isIncluded(index) {
                let name = text.words[index]
                guard seen.insert(name).inserted else { continue }
                found.insert(name)
                if let view = views[name] { texts.append((QueryText(view), { _ in true })) }
            }
        }
        return tables.map(\.name).filter { found.contains(folded($0)) }
    }
}
