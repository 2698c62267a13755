import PatinaCore
import PatinaSQLite

/// Derives statements whose rows change whenever the rows of a query or their order do.
///
/// A subscription is an unordered set of rows, so it does not report that `SELECT s FROM t ORDER BY n` has a new order. A template
/// subscribes to a derived statement instead. It only triggers renderings, which run the query itself.
struct QueryOrder {
    private let statement: Statement
    private let bytes: [UInt8]
    private var tokens: [SQLScanner.Token]
    /// Each token's text. Names are unquoted and case-folded.
    private var words: [String] = []
    /// The number of parentheses around each token. A parenthesis does not count itself.
    private var depths: [Int] = []

    init(_ statement: Statement) {
        self.statement = statement
        bytes = Array(statement.sql.utf8)
        tokens = SQLScanner.tokens(of: bytes)
        while tokens.last?.kind == .symbol(UInt8(ascii: ";")) { tokens.removeLast() }
        let scanner = SQLScanner(bytes)
        var depth = 0
        for token in tokens {
            if token.kind == .symbol(UInt8(ascii: ")")) { depth -= 1 }
            depths.append(depth)
            if token.kind == .symbol(UInt8(ascii: "(")) { depth += 1 }
            words.append(token.kind == .word || token.kind == .quotedName ? folded(scanner.name(of: token)) : scanner.text(of: token))
        }
    }

    /// The statements to subscribe to, cheapest first. The agent may refuse one, and the next is then tried. Empty if the query has no
    /// order, or if its own rows determine it.
    ///
    /// - Parameter views: the case-folded names of the views, any of which may be ordered. Nil if they are unknown.
    func statements(views: BytewiseSet?) -> [Statement] {
        guard !tokens.isEmpty else { return [] }
        let isCompound = find(["union", "except", "intersect"], from: 0) != nil
        // A subquery in WHERE decides which rows match, but not their order.
        let filter = isCompound ? nil : find(["where"], from: 0).map { $0..<(find(["window", "order"], from: $0) ?? tokens.count) }
        let orders = tokens.indices.filter { isKeyword($0, "order") && filter?.contains($0) != true }
        let readsView = views.map { views in tokens.indices.contains { name(at: $0).map(views.contains) ?? false } } ?? true
        if readsView || orders.contains(where: { depths[$0] != 0 }) { return [numberingRows] }
        // A compound SELECT can be ordered only by its result columns.
        guard let order = orders.first, !isCompound else { return [] }
        guard let list = resultColumns(before: order), let terms = hiddenTerms(after: order, list) else { return [numberingRows] }
        if terms.isEmpty { return [] }
        // Another column would change which rows are distinct.
        if isKeyword(list.lowerBound - 1, "distinct") { return [numberingRows] }
        return [selecting(terms, after: list), numberingRows].compactMap(\.self)
    }

    // MARK: Derived statements

    /// Adds each row's position. This suits any query, but the agent reruns it in full whenever one of its tables changes.
    private var numberingRows: Statement {
        Statement("SELECT row_number() OVER (), * FROM (\(text(tokens.indices)))", statement.parameters)
    }

    /// Adds the ORDER BY terms to the result columns, so that the agent can still maintain the result incrementally.
    private func selecting(_ terms: [Range<Int>], after list: Range<Int>) -> Statement? {
        var numbers: [Int: Int] = [:]
        if terms.joined().contains(where: { tokens[$0].kind == .parameter }) {
            guard let found = parameterNumbers() else { return nil }
            numbers = found
        }
        let added = terms.map { ", (\(text($0, numbers)))" }.joined()
        let sql = "\(text(0..<list.upperBound, numbers))\(added) \(text(list.upperBound..<tokens.count, numbers))"
        return Statement(sql, statement.parameters)
    }

    /// The number that SQLite gives each plain `?`, by token. A copied parameter needs it to keep its value. Nil if a parameter's value
    /// depends on its position in another way.
    private func parameterNumbers() -> [Int: Int]? {
        let parameters = tokens.indices.filter { tokens[$0].kind == .parameter }
        let positional = parameters.count { words[$0].utf8.first == UInt8(ascii: "?") }
        guard case .positional = statement.parameters else { return positional == 0 ? [:] : nil }
        guard positional == parameters.count else { return nil }
        var numbers: [Int: Int] = [:]
        var highest = 0
        for index in parameters {
            if words[index] == "?" {
                highest += 1
                numbers[index] = highest
            } else {
                guard let number = Int32(words[index].dropFirst()) else { return nil }
                highest = max(highest, Int(number))
            }
        }
        return numbers
    }

    // MARK: Clauses

    /// The tokens of the outermost SELECT's result columns.
    private func resultColumns(before order: Int) -> Range<Int>? {
        guard let select = find(["select"], from: 0) else { return nil }
        let start = isKeyword(select + 1, "distinct") || isKeyword(select + 1, "all") ? select + 2 : select + 1
        var from = find(["from"], from: start)
        // IS DISTINCT FROM is an operator.
        while let found = from, isKeyword(found - 1, "distinct") { from = find(["from"], from: found + 1) }
        guard let from, start < from, from < order else { return nil }
        return start..<from
    }

    /// The ORDER BY terms that are not result columns. Nil if one may use an alias, which means nothing among the result columns.
    private func hiddenTerms(after order: Int, _ list: Range<Int>) -> [Range<Int>]? {
        let end = find(["limit"], from: order) ?? tokens.count
        guard order + 2 < end else { return nil }
        let columns = items(in: list)
        let aliases = BytewiseSet(columns.filter { isKeyword($0.upperBound - 2, "as") }.compactMap { name(at: $0.upperBound - 1) })
        let possibleAliases = BytewiseSet(columns.filter(mayEndInAlias).compactMap { name(at: $0.upperBound - 1) })
        let expressions = Set(columns.map { Bytewise(Array(words[$0])) })
        var hidden: [Range<Int>] = []
        for term in items(in: order + 2..<end).map(withoutModifiers) {
            let names = term.filter { tokens[$0].kind != .string && !isSymbol($0 - 1, ".") }.compactMap(name(at:))
            if term.count == 1, tokens[term.lowerBound].kind == .number || names.contains(where: aliases.contains) { continue }
            guard possibleAliases.isDisjoint(with: names) else { return nil }
            // Each plain `?` has a value of its own.
            if words[term].contains("?") || !expressions.contains(Bytewise(Array(words[term]))) { hidden.append(term) }
        }
        return hidden
    }

    /// AS is optional, so any name that does not follow an operator or a dot may be an alias.
    private func mayEndInAlias(_ column: Range<Int>) -> Bool {
        guard column.count > 1, !isKeyword(column.upperBound - 1, "null") else { return false }
        if isKeyword(column.upperBound - 1, "end"),
            column.count(where: { isKeyword($0, "case") }) == column.count(where: { isKeyword($0, "end") })
        {
            return false
        }
        guard case .symbol = tokens[column.upperBound - 2].kind else { return true }
        return isSymbol(column.upperBound - 2, ")")
    }

    /// Removes COLLATE, the direction and NULLS FIRST or LAST from an ORDER BY term.
    private func withoutModifiers(_ term: Range<Int>) -> Range<Int> {
        var term = term
        if term.count > 2, isKeyword(term.upperBound - 2, "nulls"), ["first", "last"].contains(words[term.upperBound - 1]) {
            term = term.dropLast(2)
        }
        if term.count > 1, isKeyword(term.upperBound - 1, "asc") || isKeyword(term.upperBound - 1, "desc") { term = term.dropLast() }
        if term.count > 2, isKeyword(term.upperBound - 2, "collate") { term = term.dropLast(2) }
        return term
    }

    // MARK: Tokens

    /// Splits a list at its outermost commas.
    private func items(in list: Range<Int>) -> [Range<Int>] { list.split { depths[$0] == 0 && isSymbol($0, ",") } }

    /// The first of these keywords outside of parentheses.
    private func find(_ keywords: [String], from start: Int) -> Int? {
        tokens.indices.dropFirst(start).first { depths[$0] == 0 && tokens[$0].kind == .word && keywords.contains(words[$0]) }
    }

    private func isKeyword(_ index: Int, _ keyword: String) -> Bool {
        tokens.indices.contains(index) && tokens[index].kind == .word && words[index] == keyword
    }

    private func isSymbol(_ index: Int, _ symbol: Unicode.Scalar) -> Bool {
        tokens.indices.contains(index) && tokens[index].kind == .symbol(UInt8(ascii: symbol))
    }

    /// SQLite also accepts a string where it expects a name.
    private func name(at index: Int) -> String? {
        switch tokens[index].kind {
        case .word, .quotedName: words[index]
        case .string: folded(SQLScanner(bytes).name(of: tokens[index]))
        case .blob, .number, .parameter, .symbol: nil
        }
    }

    /// The source text of some tokens, in which the given plain parameters have their numbers.
    private func text(_ range: Range<Int>, _ numbers: [Int: Int] = [:]) -> String {
        var text: [UInt8] = []
        for index in range {
            let start = index == range.lowerBound ? tokens[index].range.lowerBound : tokens[index - 1].range.upperBound
            text += bytes[start..<tokens[index].range.upperBound]
            if let number = numbers[index] { text += String(number).utf8 }
        }
        return String(decoding: text, as: UTF8.self)
    }
}
