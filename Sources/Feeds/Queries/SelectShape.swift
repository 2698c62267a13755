import PatinaCore
import PatinaStore

/// The structure of a simple SELECT: its joined tables and the conditions on them.
///
/// The initializer returns nil for anything that it does not understand. Such a query is still correct, but runs in full whenever one of
/// its tables changes. Likewise, a condition is left out unless it certainly means the same in a statement without the result columns and
/// the other tables.
struct SelectShape {
    struct Source {
        var table: QueryTable
        /// The name that qualifies its columns.
        var alias: String
        /// The right side of a LEFT JOIN.
        var isOptional: Bool
        /// The ON condition of a LEFT JOIN. Nil if it is missing or was left out.
        var condition: Term?
    }

    /// A condition that every result row satisfies.
    struct Term {
        var tokens: Range<Int>
        /// A bit mask of the tables that it references.
        var sources: UInt64
    }

    /// The maximum number of tables that are analysed.
    static let sourceLimit = 16

    /// The tokens between SELECT and FROM.
    var columns: Range<Int>
    /// The tokens between FROM and WHERE, or the end.
    var from: Range<Int>
    /// The tokens of the WHERE clause.
    var filter: Range<Int>?
    /// The remaining tokens, usually ORDER BY.
    var rest: Range<Int>
    var sources: [Source] = []
    var terms: [Term] = []
    /// Each result row comes from exactly one row of each table.
    var isRowByRow: Bool
    /// A subquery has an aggregate function, which may belong to the outer query: `SELECT (SELECT max(id)) FROM t` returns one row.
    var hasInnerAggregate = false
    /// The folded names of the result columns. SQLite lets conditions refer to them.
    private let resultNames: Set<String>

    /// - Parameter tables: at least those that the query names.
    init?(_ text: QueryText, resultNames: [String], tables: [QueryTable], aggregates: Set<String>) {
        guard text.isWord(0, "select"), !Self.hasEquivalentNames(text, tables) else { return nil }
        self.resultNames = Set(resultNames.map(folded))
        var clauses: [(word: String, index: Int)] = []
        for index in text.tokens.indices where text.depths[index] == 0 && text.tokens[index].kind == .word {
            let word = text.words[index]
            switch word {
            case "union", "except", "intersect", "values": return nil
            case "from":
                // IS DISTINCT FROM is an operator.
                let isOperator = text.isWord(index - 1, "distinct") && (text.isWord(index - 2, "is") || text.isWord(index - 2, "not"))
                if !isOperator { clauses.append((word, index)) }
            // As in SQLite, any other `window` is a name.
            case "window" where text.isName(index + 1) && text.isWord(index + 2, "as"): clauses.append((word, index))
            case "where", "group", "having", "order", "limit": clauses.append((word, index))
            default: break
            }
        }
        guard let first = clauses.first, first.word == "from", clauses.count(where: { $0.word == "from" }) == 1 else { return nil }
        let isDistinct = text.isWord(1, "distinct")
        columns = (isDistinct || text.isWord(1, "all") ? 2 : 1)..<first.index
        let afterFrom = clauses.count > 1 ? clauses[1].index : text.tokens.count
        from = (first.index + 1)..<afterFrom
        var restStart = afterFrom
        if clauses.count > 1, clauses[1].word == "where" {
            restStart = clauses.count > 2 ? clauses[2].index : text.tokens.count
            filter = (afterFrom + 1)..<restStart
        }
        rest = restStart..<text.tokens.count
        guard !columns.isEmpty, !from.isEmpty, filter.map({ !$0.isEmpty }) ?? true else { return nil }
        isRowByRow = !isDistinct && clauses.allSatisfy { ["from", "where", "order"].contains($0.word) }
        for index in text.tokens.indices where text.isName(index) && isRowByRow {
            let isAggregate = text.isSymbol(index + 1, "(") && aggregates.contains(text.words[index])
            if text.isInSubquery[index] {
                if isAggregate { hasInnerAggregate = true }
            } else if text.isWord(index, "over") || isAggregate {
                isRowByRow = false
            }
        }
        guard readSources(text, tables) else { return nil }
        if let filter { addTerms(of: filter, text) }
    }

    /// Whether two names differ for SQLite but are equal as Swift strings, so that looking one up might find the other.
    private static func hasEquivalentNames(_ text: QueryText, _ tables: [QueryTable]) -> Bool {
        let declared = tables.flatMap { [$0.name] + $0.columns.map(\.name) }
        let names = text.tokens.indices.filter(text.isName).map { text.words[$0] } + declared.map(folded)
        guard names.contains(where: { $0.utf8.contains { $0 >= 0x80 } }) else { return false }
        return Set(names).count != Set(names.map { Array($0.utf8) }).count
    }

    private mutating func addTerms(of condition: Range<Int>, _ text: QueryText) {
        for part in Self.conjuncts(of: condition, text) {
            if let sources = references(part, text) { terms.append(Term(tokens: part, sources: sources)) }
        }
    }

    /// Words that end a table's entry, and cannot be its alias.
    private static let joinWords: Set<String> = [
        "on", "join", "inner", "left", "cross", "natural", "right", "full", "using", "indexed", "not", "outer",
    ]

    private mutating func readSources(_ text: QueryText, _ tables: [QueryTable]) -> Bool {
        var index = from.lowerBound
        var conditions: [(Range<Int>, source: Int)] = []
        var isOptional = false
        while true {
            guard text.isName(index), let table = tables.first(where: { folded($0.name) === text.words[index] }),
                !table.key.isEmpty, sources.count < Self.sourceLimit
            else { return false }
            var alias = text.words[index]
            index += 1
            if text.isWord(index, "as") { index += 1 }
            if index < from.upperBound, text.isName(index),
                !(text.tokens[index].kind == .word && Self.joinWords.contains(text.words[index]))
            {
                alias = text.words[index]
                index += 1
            } else if text.isWord(index - 1, "as") {
                return false
            }
            guard !sources.contains(where: { $0.alias === alias }) else { return false }
            sources.append(Source(table: table, alias: alias, isOptional: isOptional))
            if index < from.upperBound, text.isWord(index, "on") {
                let start = index + 1
                index = start
                while index < from.upperBound, !isJoin(index, text) { index += 1 }
                guard start < index else { return false }
                conditions.append((start..<index, sources.count - 1))
            }
            guard index < from.upperBound else { break }
            isOptional = false
            if text.isSymbol(index, ",") {
                index += 1
            } else {
                switch text.words[index] {
                case "left":
                    isOptional = true
                    index += text.isWord(index + 1, "outer") ? 2 : 1
                case "inner", "cross": index += 1
                case "join": break
                default: return false
                }
                guard text.isWord(index, "join") else { return false }
                index += 1
            }
        }
        // Column names can be resolved only once all tables are known.
        for (range, source) in conditions {
            if !sources[source].isOptional {
                addTerms(of: range, text)
            } else if let references = references(range, text) {
                guard references >> UInt64(source + 1) == 0 else { return false }
                sources[source].condition = Term(tokens: range, sources: references)
            }
        }
        return true
    }

    private func isJoin(_ index: Int, _ text: QueryText) -> Bool {
        guard text.depths[index] == 0 else { return false }
        if text.isSymbol(index, ",") { return true }
        guard text.tokens[index].kind == .word, !text.isSymbol(index - 1, ".") else { return false }
        return ["join", "inner", "left", "cross", "natural", "right", "full"].contains(text.words[index])
    }

    /// Splits a condition at its top-level ANDs. Returns it whole if it has a top-level OR, or if its structure is unclear.
    private static func conjuncts(of range: Range<Int>, _ text: QueryText) -> [Range<Int>] {
        let base = text.depths[range.lowerBound]
        let words = range.filter { text.depths[$0] == base && text.tokens[$0].kind == .word && !text.isSymbol($0 - 1, ".") }
        // `end` can also be a name. That is certain without a CASE, and impossible if each CASE needs one.
        let allCases = words.count { text.words[$0] == "case" }
        guard allCases == 0 || allCases == words.count(where: { text.words[$0] == "end" }) else { return [range] }
        var parts: [Range<Int>] = []
        var start = range.lowerBound
        var (cases, betweens) = (0, 0)
        for index in words {
            switch text.words[index] {
            case "case": cases += 1
            case "end" where allCases > 0: cases -= 1
            case "or" where cases == 0: return [range]
            case "between" where cases == 0: betweens += 1
            case "and" where cases == 0 && betweens > 0: betweens -= 1
            case "and" where cases == 0:
                parts.append(start..<index)
                start = index + 1
            default: break
            }
        }
        parts.append(start..<range.upperBound)
        return parts.contains(where: \.isEmpty) ? [range] : parts
    }

    /// The tables that the tokens reference. Nil if they have a subquery, or a name that may refer to something else.
    private func references(_ range: Range<Int>, _ text: QueryText) -> UInt64? {
        guard !range.contains(where: { text.isInSubquery[$0] }) else { return nil }
        var result: UInt64 = 0
        for index in range where text.isName(index) && !text.isSymbol(index + 1, "(") && !text.isSymbol(index - 1, ".") {
            let (name, kind) = (text.words[index], text.tokens[index].kind)
            if text.isSymbol(index + 1, ".") {
                guard let source = sources.firstIndex(where: { $0.alias === name }), !text.isSymbol(index + 3, "."),
                    text.isName(index + 2), sources[source].table.column(named: text.words[index + 2]) != nil
                else { return nil }
                result |= 1 << UInt64(source)
                continue
            }
            if kind == .string { continue }
            let owners = sources.indices.filter { sources[$0].table.column(named: name) != nil }
            guard owners.count <= 1 else { return nil }
            if let owner = owners.first {
                result |= 1 << UInt64(owner)
            } else if kind == .quotedName || resultNames.contains(name) || ["rowid", "_rowid_", "oid"].contains(name) {
                // SQLite would not always report such a name as unknown: it reads "kind" as a string, and `false` as 0.
                return nil
            }
        }
        return result
    }
}
