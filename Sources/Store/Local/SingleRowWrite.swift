import PatinaCore

/// Recognizes the statements whose result depends on only one row of a replicated table: an INSERT of one row, and an UPDATE or DELETE that
/// compares the whole primary key with constants. It rejects whatever it does not understand.
struct SingleRowWrite {
    /// Longer statements are not examined.
    private static let textLimit = 16 << 10
    /// The deepest nesting of parentheses in which a condition is examined.
    private static let depthLimit = 16

    private var kinds: [SQLScanner.Kind] = []
    /// `SQLScanner.text(of:)` of each token, and `?` for a parameter.
    private var texts: [String] = []

    static func matches(_ sql: String, in catalog: Catalog, rules: ConstraintRules?) -> Bool {
        sql.utf8.count <= textLimit && Self(sql).matches(sql, catalog, rules)
    }

    /// Drops the query with which the PostgreSQL port tests a plan's assumptions before a write. It fails or has no effect.
    static func withoutAssertion(_ statements: [Statement]) -> ArraySlice<Statement> {
        statements.dropFirst(
            statements.count == 2 && statements[0].sql.utf8.count <= textLimit && Self(statements[0].sql).isAssertion ? 1 : 0)
    }

    private var isAssertion: Bool { has("SELECT ? WHERE CASE", from: 0) && has("ELSE 0 END", from: kinds.count - 3) }

    private init(_ sql: String) {
        var scanner = SQLScanner(Array(sql.utf8))
        while let token = scanner.next(), token.kind != .symbol(UInt8(ascii: ";")) {
            kinds.append(token.kind)
            texts.append(token.kind == .parameter ? "?" : scanner.text(of: token))
        }
        // After an assertion, the write starts with a clause that only mentions the last parameter.
        if has("WITH", at: 0), has("AS ( SELECT ? )", from: 2) {
            kinds.removeFirst(7)
            texts.removeFirst(7)
        }
    }

    private func matches(_ sql: String, _ catalog: Catalog, _ rules: ConstraintRules?) -> Bool {
        let isInsert = has("INSERT", at: 0) && has("INTO", at: 1)
        guard isInsert || has("UPDATE", at: 0) && !has("OR", at: 1) || has("DELETE", at: 0) else { return false }
        let target = has("UPDATE", at: 0) ? 1 : 2
        guard let name = name(at: target), !has(".", at: target + 1),
            let table = catalog.table(named: name) ?? catalog.table(named: texts[target])
        else { return false }
        let rest = (target + 1)..<kinds.count
        // Only these two keywords can name another source of rows.
        if rest.contains(where: { has("FROM", at: $0) || has("IN", at: $0) && !has("(", at: $0 + 1) }) { return false }
        if let rules, rules.tables[table.place].asParent.contains(where: { mayCascade(rules.foreignKeys[$0].rule) }) { return false }
        let key = table.keyColumns.map { folded($0.name) }
        if isInsert {
            guard case .rows(let rows) = InsertText(sql)?.source, rows.count == 1 else { return false }
            return find("CONFLICT", in: rest).allSatisfy { isList(of: key, at: $0 + 1) }
        }
        guard let start = find("WHERE", in: rest).first else { return false }
        let end = find("RETURNING", in: start..<kinds.count).first ?? kinds.count
        let fixed = fixedColumns(in: (start + 1)..<end, depth: 0)
        return key.allSatisfy { fixed.containsBytewise($0) }
    }

    /// Whether the statement may start the action of a foreign key that references its table, which can change any number of rows.
    private func mayCascade(_ rule: ForeignKeyRule) -> Bool {
        let isDelete = has("DELETE", at: 0)
        let action = isDelete ? rule.key.onDelete : rule.key.onUpdate
        guard action != .noAction, action != .restrict else { return false }
        guard let start = find("SET", in: kinds.indices).first else { return isDelete }
        let end = find("WHERE", in: start..<kinds.count).first ?? find("RETURNING", in: start..<kinds.count).first ?? kinds.count
        let referenced = rule.parentColumns.map { folded($0.name) }
        return (start..<end).contains { !has(".", at: $0 - 1) && referenced.containsBytewise(folded(texts[$0])) }
    }

    /// The columns that a condition requires to equal a constant.
    private func fixedColumns(in range: Range<Int>, depth: Int) -> [String] {
        guard range.count >= 3, depth < Self.depthLimit else { return [] }
        let outer = outerTokens(in: range)
        if outer.count == 1 { return fixedColumns(in: range.dropFirst().dropLast(), depth: depth + 1) }
        // With one of these, AND does not separate the terms of a conjunction.
        if outer.contains(where: { has("OR", at: $0) || has("BETWEEN", at: $0) || has("CASE", at: $0) || has("SELECT", at: $0) }) {
            return []
        }
        let separators = outer.filter { has("AND", at: $0) }
        guard separators.isEmpty else {
            return zip([range.lowerBound - 1] + separators, separators + [range.upperBound])
                .flatMap { fixedColumns(in: ($0 + 1)..<$1, depth: depth + 1) }
        }
        let column = range.lowerBound + (has(".", at: range.lowerBound + 1) ? 2 : 0)
        guard column + 2 < range.upperBound, has("=", at: column + 1), ((column + 2)..<range.upperBound).allSatisfy(isPartOfConstant)
        else { return [] }
        return name(at: column).map { [$0] } ?? []
    }

    private func isPartOfConstant(_ index: Int) -> Bool {
        switch kinds[index] {
        case .parameter, .number, .string, .blob: true
        case .symbol: has("-", at: index) || has("(", at: index) || has(")", at: index) || has(",", at: index)
        // The PostgreSQL port converts values like this. If a call is volatile, it writes `+column`, which does not match.
        case .word: has("SELECT", at: index) || has("PATINA_CALL (", from: index)
        case .quotedName: false
        }
    }

    private func isList(of names: [String], at start: Int) -> Bool {
        has("(", at: start) && has(")", at: start + 2 * names.count)
            && names.indices.allSatisfy { place in name(at: start + 1 + 2 * place).map { $0 === names[place] } ?? false }
    }

    // MARK: Tokens

    /// Whether the token is this keyword or symbol.
    private func has(_ text: String, at index: Int) -> Bool { index < kinds.count && texts[index] == text && kinds[index] != .quotedName }

    /// Whether these tokens, separated by spaces, follow each other.
    private func has(_ phrase: String, from start: Int) -> Bool {
        zip(phrase.split(separator: " "), start...).allSatisfy { has(String($0), at: $1) }
    }

    private func name(at index: Int) -> String? {
        index < kinds.count && (kinds[index] == .word || kinds[index] == .quotedName) ? folded(texts[index]) : nil
    }

    private func find(_ keyword: String, in range: Range<Int>) -> [Int] { outerTokens(in: range).filter { has(keyword, at: $0) } }

    /// The tokens outside of parentheses. An opening parenthesis stands for its whole group.
    private func outerTokens(in range: Range<Int>) -> [Int] {
        var depth = 0
        return range.filter { index in
            defer { depth += has("(", at: index) ? 1 : has(")", at: index) ? -1 : 0 }
            return depth == 0
        }
    }
}
