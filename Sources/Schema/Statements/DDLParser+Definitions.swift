import PatinaSQLite

/// The definitions of columns and constraints.
extension DDLParser {
    private static let constraintKeywords: Set<String> = ["CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN"]
    private static let clauseKeywords = constraintKeywords.union([
        "NOT", "NULL", "DEFAULT", "COLLATE", "REFERENCES", "AS", "USING", "DEFERRABLE", "AUTOINCREMENT", "ON",
    ])

    var isAtTableConstraint: Bool { Self.constraintKeywords.contains(tokens.peek()?.keyword ?? "") }

    /// Parses a column, and adds the constraints that are written on it to `constraints`.
    mutating func column(_ constraints: inout [WrittenConstraint]) throws(DDLError) -> WrittenColumn {
        if Self.clauseKeywords.contains(tokens.peek()?.keyword ?? "") { throw tokens.unexpected("the name of a column") }
        let name = try tokens.name("the name of a column")
        var written = WrittenColumn(column: DeclaredColumn(id: "", name: name, type: try typeName()))
        while !tokens.isAtEnd, !tokens.isAt(","), !tokens.isAt(")") {
            let constraintName = tokens.take("CONSTRAINT") ? try tokens.name("the name of the constraint") : nil
            if try attribute(of: &written) { continue }
            var constraint = try columnConstraint(on: name)
            constraint.name = constraintName
            // A primary key has no annotations of its own, so those that follow it belong to the column.
            if case .primaryKey = constraint.kind {} else { try annotations(&constraint.annotations) }
            constraints.append(constraint)
        }
        return written
    }

    private mutating func attribute(of written: inout WrittenColumn) throws(DDLError) -> Bool {
        if tokens.take("NOT", "NULL") {
            written.column.isNotNull = true
            written.column.nullConflictAction = try conflictAction()
        } else if tokens.take("NULL") {
            _ = try conflictAction()
        } else if tokens.take("DEFAULT") {
            written.column.defaultSQL = try defaultClause()
        } else if tokens.take("COLLATE") {
            written.column.collation = try collation()
        } else if let mode = identity() {
            written.column.isNotNull = true
            written.column.annotations[key: PostgresShorthand.identityKey] = mode
        } else if tokens.take("GENERATED", "ALWAYS", "AS") || tokens.take("AS") {
            written.generated = try tokens.parenthesized()
            written.isStored = !tokens.take("VIRTUAL") && tokens.take("STORED")
        } else if Self.isAtAnnotation(tokens) {
            try annotations(&written.column.annotations)
        } else {
            return false
        }
        return true
    }

    private mutating func identity() -> String? {
        guard isShorthand else { return nil }
        return PostgresShorthand.identities.first { tokens.take($0.clause.split(separator: " ").map(String.init)) }?.mode
    }

    private mutating func columnConstraint(on column: String) throws(DDLError) -> WrittenConstraint {
        var term = WrittenTerm(expression: WrittenExpression(column: column))
        if tokens.take("PRIMARY", "KEY") {
            term.isDescending = !tokens.take("ASC") && tokens.take("DESC")
            let action = try conflictAction()
            let kind = WrittenConstraint.Kind.primaryKey([term], isAutoincrement: tokens.take("AUTOINCREMENT"))
            return WrittenConstraint(kind: kind, isOnColumn: true, conflictAction: action)
        }
        if tokens.take("UNIQUE") { return WrittenConstraint(kind: .unique([term]), isOnColumn: true, conflictAction: try conflictAction()) }
        if tokens.take("CHECK") { return WrittenConstraint(kind: .check(try tokens.parenthesized()), isOnColumn: true) }
        guard tokens.isAt("REFERENCES") else { throw tokens.unexpected("a column constraint, a comma or a closing parenthesis") }
        return WrittenConstraint(kind: .foreignKey(try reference(from: [column])), isOnColumn: true)
    }

    mutating func tableConstraint() throws(DDLError) -> WrittenConstraint {
        let name = tokens.take("CONSTRAINT") ? try tokens.name("the name of the constraint") : nil
        let kind: WrittenConstraint.Kind
        if tokens.take("PRIMARY", "KEY") {
            var key = try terms()
            let isAutoincrement = key.last?.expression.tokens.last?.keyword == "AUTOINCREMENT"
            if isAutoincrement, let last = key.popLast() { key.append(Self.term(last.expression.tokens.dropLast())) }
            kind = .primaryKey(key, isAutoincrement: isAutoincrement)
        } else if tokens.take("UNIQUE") {
            kind = .unique(try terms())
        } else if tokens.take("CHECK") {
            kind = .check(try tokens.parenthesized())
        } else if tokens.take("FOREIGN", "KEY") {
            kind = .foreignKey(try reference(from: try names()))
        } else {
            throw tokens.unexpected("PRIMARY KEY, UNIQUE, CHECK or FOREIGN KEY")
        }
        var constraint = WrittenConstraint(name: name, kind: kind, isOnColumn: false, conflictAction: try conflictAction())
        try annotations(&constraint.annotations)
        return constraint
    }

    mutating func typeName() throws(DDLError) -> String {
        var parts: [DDLTokens.Token] = []
        while let token = tokens.peek(), token.isName, !Self.clauseKeywords.contains(token.keyword) {
            if tokens.isAt("GENERATED", "ALWAYS") || isShorthand && tokens.isAt("GENERATED", "BY") || Self.isAtAnnotation(tokens) { break }
            parts.append(try tokens.next("a type"))
        }
        if !parts.isEmpty, tokens.isAt("(") {
            parts.append(try tokens.next("("))
            while let token = tokens.peek(), token.kind == .number || ["+", "-", ","].contains(token.keyword) {
                parts.append(try tokens.next("a number"))
            }
            guard tokens.isAt(")") else { throw tokens.unexpected("a number or )") }
            parts.append(try tokens.next(")"))
        }
        // SQLite ignores the quotes around a type, so "INTEGER" makes a key the rowid.
        if parts.count == 1, quotedIfNeeded(parts[0].name) == parts[0].name { return parts[0].name }
        return WrittenExpression(tokens: parts).text
    }

    /// Nil for BINARY, which is the default of a column.
    mutating func collation() throws(DDLError) -> String? {
        let name = try tokens.name("the name of a collation")
        return folded(name) == "binary" ? nil : name
    }

    private mutating func conflictAction() throws(DDLError) -> String? {
        guard tokens.take("ON", "CONFLICT") else { return nil }
        for action in ["ABORT", "ROLLBACK", "FAIL", "IGNORE", "REPLACE"] where tokens.take(action) {
            return action == "ABORT" ? nil : action
        }
        throw tokens.unexpected("ROLLBACK, ABORT, FAIL, IGNORE or REPLACE")
    }

    private mutating func defaultClause() throws(DDLError) -> String? {
        if tokens.isAt("(") { return "(\(try tokens.parenthesized().text))" }
        var parts = tokens.isAt("-") || tokens.isAt("+") ? [try tokens.next("a sign")] : []
        guard tokens.peek()?.isSymbol == false else { throw tokens.unexpected("a literal or an expression in parentheses") }
        parts.append(try tokens.next("a literal"))
        if isShorthand, parts.count == 1, tokens.take("(", ")") { return parts[0].text + "()" }
        return Self.defaultSQL(WrittenExpression(tokens: parts))
    }

    /// The text to write after DEFAULT; nil for NULL.
    static func defaultSQL(_ expression: WrittenExpression) -> String? {
        let tokens = expression.tokens
        if tokens.count == 1 { return tokens[0].keyword == "NULL" ? nil : expression.text }
        if tokens.count == 2, ["+", "-"].contains(tokens[0].keyword) { return expression.text }
        var depth = 0
        let isEnclosed = tokens.dropLast().allSatisfy { token in
            depth += token.keyword == "(" ? 1 : token.keyword == ")" ? -1 : 0
            return depth > 0
        }
        return isEnclosed ? expression.text : "(\(expression.text))"
    }

    /// The parenthesized list of an index or a key.
    mutating func terms() throws(DDLError) -> [WrittenTerm] {
        try tokens.expect("(")
        var terms: [WrittenTerm] = []
        repeat { terms.append(Self.term(try tokens.expression().tokens[...])) } while tokens.take(",")
        try tokens.expect(")")
        return terms
    }

    private static func term(_ tokens: ArraySlice<DDLTokens.Token>) -> WrittenTerm {
        var tokens = Array(tokens)
        var (isDescending, collation) = (false, String?.none)
        if tokens.count > 1, ["ASC", "DESC"].contains(tokens[tokens.count - 1].keyword) {
            isDescending = tokens.removeLast().keyword == "DESC"
        }
        if tokens.count > 2, tokens[tokens.count - 2].keyword == "COLLATE" {
            collation = tokens.removeLast().name
            tokens.removeLast()
        }
        return WrittenTerm(expression: WrittenExpression(tokens: tokens), isDescending: isDescending, collation: collation)
    }

    private mutating func names() throws(DDLError) -> [String] {
        try tokens.expect("(")
        var names: [String] = []
        repeat { names.append(try tokens.name("the name of a column")) } while tokens.take(",")
        try tokens.expect(")")
        return names
    }

    private mutating func reference(from columns: [String]) throws(DDLError) -> DeclaredForeignKey {
        try tokens.expect("REFERENCES")
        let parent = try tokens.qualifiedName("the name of a table")
        var key = DeclaredForeignKey(columns: columns, parentTable: parent, parentColumns: tokens.isAt("(") ? try names() : [])
        while true {
            if tokens.take("ON", "DELETE") {
                key.onDelete = try referentialAction()
            } else if tokens.take("ON", "UPDATE") {
                key.onUpdate = try referentialAction()
            } else if tokens.take("MATCH") {
                // SQLite treats every kind as MATCH SIMPLE.
                _ = try tokens.name("SIMPLE")
            } else {
                break
            }
        }
        let isDeferrable = tokens.take("DEFERRABLE")
        if isDeferrable || tokens.take("NOT", "DEFERRABLE") {
            let isDeferred = !tokens.take("INITIALLY", "IMMEDIATE") && tokens.take("INITIALLY", "DEFERRED")
            if isDeferrable { key.deferral = isDeferred ? .initiallyDeferred : .initiallyImmediate }
        }
        return key
    }

    private mutating func referentialAction() throws(DDLError) -> DeclaredForeignKey.Action {
        for action in DeclaredForeignKey.Action.allCases where tokens.take(action.rawValue.split(separator: " ").map(String.init)) {
            return action
        }
        throw tokens.unexpected("CASCADE, RESTRICT, SET NULL, SET DEFAULT or NO ACTION")
    }
}
