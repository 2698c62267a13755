import PatinaStore

/// The tokens of a query, with what its parentheses say about them.
struct QueryText {
    let bytes: [UInt8]
    let tokens: [SQLScanner.Token]
    /// Keywords and names as SQLite compares them; symbols and literals as they are written.
    let words: [String]
    /// How many parentheses each token stands in.
    let depths: [Int]
    /// Stands inside a SELECT in parentheses.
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
        /// The depth at which the outermost one begins.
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
            if subquery == nil, index + 1 < tokens.count, tokens[index + 1].kind == .word,
                ["select", "with", "values"].contains(folded(scanner.text(of: tokens[index + 1])))
            {
                subquery = depth
            }
            depth += 1
        }
        self.tokens = tokens
        self.words = words
        self.depths = depths
        self.isInSubquery = isInSubquery
    }

    /// True for a keyword or plain name, not for the same letters in quotes.
    func isWord(_ index: Int, _ word: String) -> Bool {
        tokens.indices.contains(index) && tokens[index].kind == .word && words[index] == word
    }

    func isSymbol(_ index: Int, _ symbol: Unicode.Scalar) -> Bool {
        tokens.indices.contains(index) && tokens[index].kind == .symbol(UInt8(ascii: symbol))
    }

    /// True for what may name something.
    func isName(_ index: Int) -> Bool {
        guard tokens.indices.contains(index) else { return false }
        return tokens[index].kind == .word || tokens[index].kind == .quotedName || tokens[index].kind == .string
    }

    /// Whether a parameter stands so close to another token that its value, written out, may become one with that: `?1e5`, `-?1`.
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

    /// The text of some tokens, with what stands between them.
    func text(_ range: Range<Int>) -> String {
        guard !range.isEmpty else { return "" }
        return String(
            decoding: bytes[tokens[range.lowerBound].range.lowerBound..<tokens[range.upperBound - 1].range.upperBound], as: UTF8.self)
    }

    /// The tables that the query may read: all whose names stand somewhere in its text, or in that of a view which does. More than it
    /// reads, perhaps, never fewer: SQLite does not report all of them. A name with a point behind it only qualifies another one.
    func mentioned(of tables: [QueryTable], views: [String: String], where isIncluded: @escaping (Int) -> Bool = { _ in true }) -> [String]
    {
        var seen: Set<String> = []
        var found: Set<String> = []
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
