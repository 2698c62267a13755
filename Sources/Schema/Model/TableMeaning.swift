import PatinaSQLite

/// What a CREATE TABLE says, in a form in which texts are equal that mean the same to SQLite: whatever their blanks, comments, quotes,
/// letter case, the order of their clauses, and whether a constraint stands with its column or behind all of them.
package struct TableMeaning {
    package struct Column {
        /// The declared type, as words.
        package var type: [String] = []
        var collation = "binary"
        /// What NOT NULL says about conflicts; empty for what SQLite does by itself.
        var notNullConflict: [String] = []
        var defaultExpression: [String] = []
        var generated: [String] = []
    }

    /// By folded name.
    package private(set) var columns: [String: Column] = [:]
    /// Constraints of the table and of its columns, but for those in `Column`.
    private(set) var constraints: [[String]] = []
    /// Those of them that are neither a CHECK nor a foreign key.
    package private(set) var keys: [[String]] = []

    private let names: Set<String>

    package var hasAutoincrement: Bool { keys.contains { $0.contains("autoincrement") } }

    package init(_ shape: TableShape) {
        names = Set(shape.columns.map { folded($0.name) })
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
        keys.sort { $0.lexicographicallyPrecedes($1) }
        constraints = (constraints + keys).sorted { $0.lexicographicallyPrecedes($1) }
    }

    private mutating func read(_ clause: TableSyntax.Clause, _ text: [UInt8], _ column: String?, _ result: inout Column) {
        // The name of a constraint shows in errors where it is a CHECK, and nowhere else.
        let said = words(Array(text[(clause.kind == .check ? clause.range : clause.keyword).lowerBound..<clause.range.upperBound]))
        switch clause.kind {
        case .collation: result.collation = said.last ?? "binary"
        case .notNull: result.notNullConflict = Array(said.dropFirst(2))
        case .generated:
            // Whether it is stored is told by the shape.
            result.generated = Array(said.drop { $0 != "(" }.dropLast(said.last == ")" ? 0 : 1))
        case .null, .defaultValue: break
        case .primaryKey, .unique:
            let keywords = clause.kind == .primaryKey ? 2 : 1
            let rest = said.dropFirst(keywords)
            // A column's own constraint as the table's would be.
            let isOfColumn = column != nil && rest.first != "("
            keys.append(Array(said.prefix(keywords)) + (isOfColumn ? ["(", column ?? ""] + order(rest) : Array(rest)))
        case .references: constraints.append(["foreign", "key", "(", column ?? "", ")"] + reference(said))
        case .foreignKey: constraints.append(reference(said))
        case .check: constraints.append(said)
        case .other: keys.append(said)
        }
    }

    /// `DESC ON CONFLICT …` of a column's key with the parenthesis that a table's has.
    private func order(_ words: ArraySlice<String>) -> [String] {
        let own = words.prefix { $0 == "desc" || $0 == "autoincrement" }
        return own + [")"] + words.dropFirst(own.count)
    }

    /// Without what SQLite does anyhow.
    private func reference(_ words: [String]) -> [String] {
        var text = " " + words.joined(separator: " ")
        for part in [
            " on delete no action", " on update no action", " not deferrable initially deferred", " not deferrable initially immediate",
            " not deferrable", " deferrable initially immediate",
        ] { text = text.replacing(part, with: "") }
        return [text]
    }

    private func words(_ text: [UInt8]) -> [String] { Self.words(of: text, names: names) }

    /// The tokens of a text as SQLite reads them, without clauses that say what holds anyhow.
    /// - Parameter names: folded; what else stands in double quotes is a text to SQLite.
    static func words(of text: [UInt8], names: Set<String>) -> [String] {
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
    /// Equal for indexes that mean the same. That depends on the table: a word in double quotes is a string unless a column has that name.
    package func meaning(in table: TableShape) -> [String] {
        let names = Set(table.columns.map { folded($0.name) } + [folded(name), folded(table.name)])
        return TableMeaning.words(of: Array((sql ?? "").utf8), names: names)
    }
}
