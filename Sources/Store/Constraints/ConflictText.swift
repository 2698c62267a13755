import PatinaCore

/// Locates the table and the conflict clauses of an INSERT or UPDATE. The text has not been compiled, and may be invalid.
struct ConflictText {
    /// `ON CONFLICT (target) WHERE … DO …`
    struct Upsert {
        /// The offsets of the whole clause.
        var range: Range<Int>
        /// The offsets from the parenthesis to DO; empty if there is no target.
        var targetRange: Range<Int>
        /// The words of each item of the target, as `ConflictText.words` gives them.
        var target: [[String]] = []
        /// The words after the WHERE of the target.
        var targetCondition: [String]?
        /// The target and its condition as written.
        var targetText = ""
        var updates: Bool
        /// The offset behind the WHERE of DO UPDATE.
        var condition: Int?
        /// The folded names that follow `excluded.`.
        var excludedColumns: BytewiseSet = []
    }

    let text: [UInt8]
    private(set) var table = ""
    private(set) var isInsert = true
    /// IGNORE, REPLACE or another word after OR.
    private(set) var algorithm: String?
    private(set) var upserts: [Upsert] = []
    private let scanner: SQLScanner
    private let tokens: [SQLScanner.Token]

    /// Nil if the text is no INSERT or UPDATE, or certainly has no conflict clause.
    init?(_ sql: String) {
        guard Self.mayHaveClause(sql) else { return nil }
        text = Array(sql.utf8)
        (scanner, tokens) = (SQLScanner(text), SQLScanner.tokens(of: text))
        var depth = 0
        // The positions of the tokens outside of parentheses.
        let outer = tokens.indices.filter { place in
            if isSymbol(place, ")") { depth -= 1 }
            defer { if isSymbol(place, "(") { depth += 1 } }
            return depth == 0
        }
        // The keyword comes first or after a WITH clause's closing parenthesis.
        let verbs = ["INSERT", "REPLACE", "UPDATE"]
        guard let verb = outer.first(where: { ($0 == 0 || isSymbol($0 - 1, ")")) && verbs.contains(word($0)) }) else { return nil }
        isInsert = word(verb) != "UPDATE"
        var place = verb + 1
        if word(verb) == "REPLACE" { algorithm = "REPLACE" }
        if word(place) == "OR" { (algorithm, place) = (word(place + 1), place + 2) }
        if isInsert { place += 1 }
        if isSymbol(place + 1, ".") { place += 2 }
        guard place < tokens.count else { return nil }
        table = scanner.name(of: tokens[place])
        if isInsert { readUpserts(outer.filter { $0 > place }) }
    }

    /// Looks for the endings of CONFLICT, IGNORE and REPLACE without copying the text.
    private static func mayHaveClause(_ sql: String) -> Bool {
        var window: UInt32 = 0
        for byte in sql.utf8 {
            window = window << 8 | UInt32(byte | 0x20)
            // "lict", "nore" and "lace"
            if window == 0x6C69_6374 || window == 0x6E6F_7265 || window == 0x6C61_6365 { return true }
        }
        return false
    }

    private func word(_ place: Int) -> String {
        place < tokens.count && tokens[place].kind == .word ? scanner.text(of: tokens[place]) : ""
    }

    private func isSymbol(_ place: Int, _ symbol: Unicode.Scalar) -> Bool {
        place < tokens.count && tokens[place].kind == .symbol(UInt8(ascii: symbol))
    }

    private mutating func readUpserts(_ outer: [Int]) {
        let end = outer.first { isSymbol($0, ";") || word($0) == "RETURNING" } ?? tokens.count
        let starts = outer.filter {
            $0 < end && word($0) == "ON" && word($0 + 1) == "CONFLICT" && (isSymbol($0 + 2, "(") || word($0 + 2) == "DO")
        }
        for (start, next) in zip(starts, starts.dropFirst() + [end]) {
            // The search for each clause is linear. Conflicts that are not handled still fail the check after the statement.
            guard upserts.count < Self.upsertLimit else { return }
            let own = outer.filter { $0 > start + 1 && $0 < next }
            guard let action = own.first(where: { word($0) == "DO" }) else { continue }
            var upsert = Upsert(
                range: tokens[start].range.lowerBound..<tokens[next - 1].range.upperBound,
                targetRange: tokens[start + 2].range.lowerBound..<tokens[action].range.lowerBound, updates: word(action + 1) == "UPDATE")
            if action > start + 2, let close = own.first(where: { isSymbol($0, ")") }), close < action {
                upsert.target = items(in: (start + 3)..<close)
                upsert.targetText = String(decoding: text[upsert.targetRange], as: UTF8.self)
                if close + 1 < action { upsert.targetCondition = Self.words(Array(tokens[(close + 2)..<action]), scanner) }
            }
            upsert.condition = own.first { $0 > action && word($0) == "WHERE" }.map { tokens[$0].range.upperBound }
            for place in action..<next
            where place + 2 < next && isSymbol(place + 1, ".") && folded(scanner.name(of: tokens[place])) == "excluded" {
                upsert.excludedColumns.insert(folded(scanner.name(of: tokens[place + 2])))
            }
            upserts.append(upsert)
        }
    }

    private static let upsertLimit = 64

    private func items(in range: Range<Int>) -> [[String]] {
        var depth = 0
        return range.split { place in
            if isSymbol(place, "(") { depth += 1 }
            if isSymbol(place, ")") { depth -= 1 }
            return depth == 0 && isSymbol(place, ",")
        }.map { Self.words($0.map { tokens[$0] }, scanner) }
    }

    /// The words of an indexed term, in a form that is independent of quoting, case, parentheses, collation and direction.
    static func words(of sql: String) -> [String] {
        let text = Array(sql.utf8)
        return words(SQLScanner.tokens(of: text), SQLScanner(text))
    }

    private static func words(_ tokens: [SQLScanner.Token], _ scanner: SQLScanner) -> [String] {
        var tokens = tokens
        func isWord(_ back: Int, _ words: String...) -> Bool {
            tokens.count > back && tokens[tokens.count - back].kind == .word
                && words.contains(scanner.text(of: tokens[tokens.count - back]))
        }
        if isWord(1, "ASC", "DESC") { tokens.removeLast() }
        if isWord(2, "COLLATE") { tokens.removeLast(2) }
        return tokens.filter { $0.kind != .symbol(UInt8(ascii: "(")) && $0.kind != .symbol(UInt8(ascii: ")")) }.map {
            $0.kind == .word || $0.kind == .quotedName ? folded(scanner.name(of: $0)) : scanner.text(of: $0)
        }
    }
}
