import PatinaCore
import PatinaSQLite

/// The positions of the columns and constraints in the text of a CREATE TABLE. It parses everything that SQLite accepts, and other text on
/// a best-effort basis.
package struct TableSyntax {
    /// A column or table constraint, including its CONSTRAINT name and its conflict clause.
    package struct Clause {
        package enum Kind {
            case primaryKey, unique, notNull, null, check, defaultValue, collation, references, foreignKey, generated, other
        }

        package var kind: Kind
        package var range: Range<Int>
        /// The position of its first keyword, such as UNIQUE.
        package var keyword: Range<Int>
        /// For a table-level key: the items between its parentheses.
        package var items: [Item] = []
        /// True when the clause has an ON CONFLICT clause.
        var hasConflictClause = false
    }

    /// A part of a key: a column, perhaps with collation and order, or an expression.
    package struct Item {
        package var range: Range<Int>
        /// Nil for an expression.
        package var column: String?
    }

    /// An entry between the outer parentheses.
    package struct Definition {
        /// Nil for constraints of the table.
        package var column: String?
        package var range: Range<Int>
        /// For a column, the end of its name and type.
        var typeEnd: Int
        package var clauses: [Clause]
        /// The comma that follows.
        var comma: Range<Int>?
    }

    /// The table's name, as SQLite reads it.
    package private(set) var name = ""
    /// The position of the name, including a schema qualifier.
    package private(set) var nameRange = 0..<0
    package private(set) var definitions: [Definition] = []
    /// The offset after the parenthesis that opens the definitions.
    package private(set) var start = 0
    /// The parenthesis that closes them.
    package private(set) var end = 0

    private let scanner: SQLScanner
    private let tokens: [SQLScanner.Token]

    package init(_ text: [UInt8]) {
        scanner = SQLScanner(text)
        tokens = SQLScanner.tokens(of: text)
        guard let open = tokens.firstIndex(where: { $0.kind == .symbol(UInt8(ascii: "(")) }) else { return }
        readName(before: open)
        start = tokens[open].range.upperBound
        var first = open + 1
        var index = first
        while index < tokens.count {
            if isSymbol(index, "(") {
                index = behindGroup(index)
                continue
            }
            let isLast = isSymbol(index, ")")
            if isLast || isSymbol(index, ",") {
                if first < index { definitions.append(readDefinition(first..<index, comma: isLast ? nil : tokens[index].range)) }
                first = index + 1
            }
            if isLast {
                end = tokens[index].range.lowerBound
                return
            }
            index += 1
        }
        end = text.count
    }

    package func definition(of column: String) -> Definition? { definitions.first { $0.column === column } }

    private mutating func readName(before open: Int) {
        guard var index = tokens[..<open].firstIndex(where: { $0.kind == .word && scanner.text(of: $0) == "TABLE" }) else { return }
        index += 1
        if word(index) == "IF", word(index + 1) == "NOT", word(index + 2) == "EXISTS" { index += 3 }
        guard index < open else { return }
        let last = index + 2 < open && isSymbol(index + 1, ".") ? index + 2 : index
        name = scanner.name(of: tokens[last])
        nameRange = tokens[index].range.lowerBound..<tokens[last].range.upperBound
    }

    // MARK: Entries

    private func readDefinition(_ range: Range<Int>, comma: Range<Int>?) -> Definition {
        let bytes = tokens[range.lowerBound].range.lowerBound..<tokens[range.upperBound - 1].range.upperBound
        if tokens[range.lowerBound].kind == .word, ["CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN"].contains(word(range.lowerBound))
        {
            return Definition(column: nil, range: bytes, typeEnd: bytes.lowerBound, clauses: readClauses(range), comma: comma)
        }
        var index = range.lowerBound + 1
        while index < range.upperBound, !beginsClause(index) { index = isSymbol(index, "(") ? behindGroup(index) : index + 1 }
        return Definition(
            column: scanner.name(of: tokens[range.lowerBound]), range: bytes, typeEnd: tokens[index - 1].range.upperBound,
            clauses: readClauses(index..<range.upperBound), comma: comma)
    }

    private func beginsClause(_ index: Int) -> Bool {
        switch word(index) {
        case "CONSTRAINT", "DEFAULT", "NOT", "NULL", "PRIMARY", "UNIQUE", "CHECK", "REFERENCES", "COLLATE", "AS", "DEFERRABLE", "FOREIGN":
            true
        // A type may have this name.
        case "GENERATED": word(index + 1) == "ALWAYS"
        default: false
        }
    }

    private func readClauses(_ range: Range<Int>) -> [Clause] {
        var clauses: [Clause] = []
        var index = range.lowerBound
        while index < range.upperBound {
            let first = index
            // A CONSTRAINT name without a constraint is attached to the next one.
            while word(index) == "CONSTRAINT", index + 2 < range.upperBound { index += 2 }
            let keyword = tokens[index].range
            var clause = Clause(kind: .other, range: keyword, keyword: keyword)
            index = min(readClause(&clause, index), range.upperBound)
            if word(index) == "ON", word(index + 1) == "CONFLICT", index < range.upperBound {
                clause.hasConflictClause = true
                index = min(index + 3, range.upperBound)
            }
            if clause.kind == .primaryKey, word(index) == "AUTOINCREMENT", index < range.upperBound { index += 1 }
            clause.range = tokens[first].range.lowerBound..<tokens[index - 1].range.upperBound
            clauses.append(clause)
        }
        return clauses
    }

    /// Parses the clause that starts with this keyword, and returns the index after it.
    private func readClause(_ clause: inout Clause, _ index: Int) -> Int {
        switch word(index) {
        case "NOT" where word(index + 1) == "NULL":
            clause.kind = .notNull
            return index + 2
        case "NULL":
            clause.kind = .null
            return index + 1
        case "PRIMARY":
            clause.kind = .primaryKey
            if isSymbol(index + 2, "(") { return readItems(&clause, index + 2) }
            return ["ASC", "DESC"].contains(word(index + 2)) ? index + 3 : index + 2
        case "UNIQUE":
            clause.kind = .unique
            return isSymbol(index + 1, "(") ? readItems(&clause, index + 1) : index + 1
        case "CHECK":
            clause.kind = .check
            return behindGroup(index + 1)
        case "DEFAULT":
            clause.kind = .defaultValue
            if isSymbol(index + 1, "(") { return behindGroup(index + 1) }
            return isSymbol(index + 1, "+") || isSymbol(index + 1, "-") ? index + 3 : index + 2
        case "COLLATE":
            clause.kind = .collation
            return index + 2
        case "REFERENCES":
            clause.kind = .references
            return behindReference(index)
        case "FOREIGN":
            clause.kind = .foreignKey
            return behindReference(behindGroup(index + 2))
        case "GENERATED", "AS":
            clause.kind = .generated
            let behind = behindGroup(word(index) == "AS" ? index + 1 : index + 3)
            return ["STORED", "VIRTUAL"].contains(word(behind)) ? behind + 1 : behind
        default: return index + 1
        }
    }

    /// From REFERENCES on.
    private func behindReference(_ index: Int) -> Int {
        var index = index + 2
        if isSymbol(index, "(") { index = behindGroup(index) }
        while true {
            switch word(index) {
            case "ON" where word(index + 1) != "CONFLICT": index += ["SET", "NO"].contains(word(index + 2)) ? 4 : 3
            case "MATCH", "INITIALLY": index += 2
            case "NOT" where word(index + 1) == "DEFERRABLE": index += 2
            case "DEFERRABLE": index += 1
            default: return index
            }
        }
    }

    private func readItems(_ clause: inout Clause, _ open: Int) -> Int {
        let behind = behindGroup(open)
        var first = open + 1
        var index = first
        while index < behind {
            if isSymbol(index, "(") {
                index = behindGroup(index)
                continue
            }
            if isSymbol(index, ",") || index == behind - 1 {
                if first < index { clause.items.append(readItem(first..<index)) }
                first = index + 1
            }
            index += 1
        }
        return behind
    }

    private func readItem(_ range: Range<Int>) -> Item {
        let bytes = tokens[range.lowerBound].range.lowerBound..<tokens[range.upperBound - 1].range.upperBound
        var rest = range.dropFirst()
        if let next = rest.first, word(next) == "COLLATE" { rest = rest.dropFirst(2) }
        if let next = rest.first, ["ASC", "DESC", "AUTOINCREMENT"].contains(word(next)) { rest = rest.dropFirst() }
        if let next = rest.first, word(next) == "AUTOINCREMENT" { rest = rest.dropFirst() }
        let first = tokens[range.lowerBound]
        let isName = first.kind == .word || first.kind == .quotedName || first.kind == .string
        return Item(range: bytes, column: rest.isEmpty && isName ? scanner.name(of: first) : nil)
    }

    // MARK: Tokens. An index may lie beyond the last one.

    private func word(_ index: Int) -> String {
        index < tokens.count && tokens[index].kind == .word ? scanner.text(of: tokens[index]) : ""
    }

    private func isSymbol(_ index: Int, _ symbol: Unicode.Scalar) -> Bool {
        index < tokens.count && tokens[index].kind == .symbol(UInt8(ascii: symbol))
    }

    /// The index after the parenthesis that closes the one at `open`.
    private func behindGroup(_ open: Int) -> Int {
        var depth = 0
        var index = open
        while index < tokens.count {
            if isSymbol(index, "(") { depth += 1 }
            if isSymbol(index, ")") { depth -= 1 }
            index += 1
            if depth <= 0 { return index }
        }
        return index
    }
}
