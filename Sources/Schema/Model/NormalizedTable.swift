import PatinaCore
import PatinaSQLite

/// A CREATE TABLE in a normal form, for comparing definitions.
///
/// It ignores white space, comments, quoting, case, the order of clauses, and whether a constraint is written on a column or on the table.
package struct NormalizedTable {
    package struct Column {
        /// The declared type, as words.
        package var type: [String] = []
        var collation = "binary"
        /// The conflict clause of NOT NULL; empty for the default.
        var notNullConflict: [String] = []
        var defaultExpression: [String] = []
        var generated: [String] = []
    }

    /// The columns, by case-folded name.
    package private(set) var columns: BytewiseDictionary<Column> = [:]
    /// The constraints of the table and its columns, except those in `Column`.
    private(set) var constraints: [[String]] = []
    /// The constraints other than CHECK and foreign keys.
    package private(set) var keys: [[String]] = []

    private let names: BytewiseSet

    package var hasAutoincrement: Bool { keys.contains { $0.contains("autoincrement") } }

    package init(_ shape: TableShape) {
        names = BytewiseSet(shape.columns.map { folded($0.name) })
        let text = Array(shape.sql.utf8)
        for definition in TableSyntax(text).definitions {
            let name = definition.column.map(folded)
            var column = Column()
            let described = shape.column(named: name ?? "")
            column.type = words(Array((described?.type ?? "").utf8))
            column.defaultExpression = words(Array((described?.defaultText ?? "").utf8))
            for clause in definition.clauses { read(clause, text, name, &column) }
            if let name { columns[name] = column }
        }
        func precedes(_ left: [String], _ right: [String]) -> Bool { left.lexicographicallyPrecedes(right) { Bytewise($0) < Bytewise($1) } }
        keys.sort(by: precedes)
        constraints = (constraints + keys).sorted(by: precedes)
    }

    private mutating func read(_ clause: TableSyntax.Clause, _ text: [UInt8], _ column: String?, _ result: inout Column) {
        // Only the name of a CHECK constraint matters, because it appears in errors.
        let tokens = words(Array(text[(clause.kind == .check ? clause.range : clause.keyword).lowerBound..<clause.range.upperBound]))
        switch clause.kind {
        case .collation: result.collation = tokens.last ?? "binary"
        case .notNull: result.notNullConflict = Array(tokens.dropFirst(2))
        case .generated:
            // The shape records whether the column is stored.
            result.generated = Array(tokens.drop { $0 != "(" }.dropLast(tokens.last == ")" ? 0 : 1))
        case .null, .defaultValue: break
        case .primaryKey, .unique:
            let keywords = clause.kind == .primaryKey ? 2 : 1
            let rest = tokens.dropFirst(keywords)
            // Normalizes a column constraint to the equivalent table constraint.
            let isOfColumn = column != nil && rest.first != "("
            keys.append(Array(tokens.prefix(keywords)) + (isOfColumn ? ["(", column ?? ""] + order(rest) : Array(rest)))
        case .references: constraints.append(["foreign", "key", "(", column ?? "", ")"] + reference(tokens))
        case .foreignKey: constraints.append(reference(tokens))
        case .check: constraints.append(tokens)
        case .other: keys.append(tokens)
        }
    }

    /// Inserts the closing parenthesis of a table constraint into a column's `DESC ON CONFLICT …`.
    private func order(_ words: ArraySlice<String>) -> [String] {
        let own = words.prefix { $0 == "desc" || $0 == "autoincrement" }
        return own + [")"] + words.dropFirst(own.count)
    }

    /// Removes the clauses that restate SQLite's defaults.
    private func reference(_ words: [String]) -> [String] {
        var text = " " + words.joined(separator: " ")
        for part in [
            " on delete no action", " on update no action", " not deferrable initially deferred", " not deferrable initially immediate",
            " not deferrable", " deferrable initially immediate",
        ] { text = text.replacing(part, with: "") }
        return [text]
    }

    private func words(_ text: [UInt8]) -> [String] { Self.words(of: text, names: names) }

    /// The normalized tokens of a text, without clauses that restate defaults.
    /// - Parameter names: the case-folded names in scope. SQLite treats any other double-quoted text as a string.
    static func words(of text: [UInt8], names: BytewiseSet) -> [String] {
        let scanner = SQLScanner(text)
        var words: [String] = []
        for token in SQLScanner.tokens(of: text) {
            switch token.kind {
            case .quotedName:
                let name = scanner.name(of: token)
                let isText = text[token.range.lowerBound] == UInt8(ascii: "\"") && !names.contains(folded(name))
                words.append(isText ? quotedText(name) : folded(name))
            case .string: words.append(scanner.text(of: token))
            case .word, .number, .blob, .parameter, .symbol: words.append(folded(scanner.name(of: token)))
            }
            if words.suffix(3) == ["on", "conflict", "abort"] { words.removeLast(3) }
            if words.last == "asc" { words.removeLast() }
        }
        return words
    }
}

extension IndexShape {
    /// A normal form for comparing indexes. It depends on the table, because a double-quoted word is a string unless it names a column.
    package func meaning(in table: TableShape) -> [String] {
        let names = BytewiseSet(table.columns.map { folded($0.name) } + [folded(name), folded(table.name)])
        return NormalizedTable.words(of: Array((sql ?? "").utf8), names: names)
    }
}
