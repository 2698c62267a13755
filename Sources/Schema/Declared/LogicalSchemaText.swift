import PatinaCore
import PatinaSQLite

/// The DDL that declares a table, for people and for tools. It parses back to the same table.
extension DeclaredTable {
    /// The CREATE TABLE and its CREATE INDEX statements, without semicolons.
    package func createStatements(in schema: DeclaredSchema, annotated: Bool = false) -> [String] {
        createStatements(annotated: annotated, parent: schema.table(id:))
    }

    /// - Parameter parent: looks up the table that a foreign key refers to. The key is left out if there is none.
    package func createStatements(annotated: Bool = false, parent: (String) -> DeclaredTable?) -> [String] {
        func notes(_ annotations: [Annotation]) -> String { annotated ? annotations.clauses() : "" }
        func innerNotes(_ annotations: [Annotation]) -> String { annotated ? annotations.clauses(indent: 8) : "" }
        var entries = columns.map { definition(of: $0) + inlineKey(on: $0) + innerNotes($0.annotations) } + keyDefinition
        for constraint in constraints {
            guard let text = definition(of: constraint, parent: parent) else { continue }
            entries.append("CONSTRAINT \(quotedIfNeeded(constraint.name)) \(text)" + innerNotes(constraint.annotations))
        }
        let table = "CREATE TABLE \(quotedIfNeeded(name)) (\n    \(entries.joined(separator: ",\n    "))\n)\(options)\(notes(annotations))"
        return [table] + indexes.map { createStatement(of: $0) + notes($0.annotations) }
    }

    package func createStatement(of index: DeclaredIndex) -> String {
        "CREATE \(index.isUnique ? "UNIQUE " : "")INDEX \(quotedIfNeeded(index.name)) ON \(quotedIfNeeded(name)) \(definition(of: index))"
    }

    /// The column's name, type and clauses, except PRIMARY KEY.
    package func definition(of column: DeclaredColumn) -> String {
        var text = quotedIfNeeded(column.name) + (column.type.isEmpty ? "" : " " + column.type)
        if column.isNotNull { text += " NOT NULL" + Self.onConflict(column.nullConflictAction) }
        if let value = column.defaultSQL { text += " DEFAULT \(value)" }
        if let collation = column.collation { text += " COLLATE \(quotedIfNeeded(collation))" }
        if let generated = column.generated {
            text += " GENERATED ALWAYS AS (\(sql(of: generated.expression))) \(generated.isStored ? "STORED" : "VIRTUAL")"
        }
        return text
    }

    /// The parenthesized terms and the WHERE clause.
    package func definition(of index: DeclaredIndex) -> String {
        let terms = index.terms.map { term in
            sql(of: term.expression) + (term.collation.map { " COLLATE \(quotedIfNeeded($0))" } ?? "") + (term.isDescending ? " DESC" : "")
        }
        return "(\(terms.joined(separator: ", ")))" + (index.predicate.map { " WHERE \(sql(of: $0))" } ?? "")
    }

    /// The constraint without its name. Nil for a foreign key whose table `parent` does not find.
    package func definition(of constraint: DeclaredConstraint, parent: (String) -> DeclaredTable?) -> String? {
        switch constraint.kind {
        case .check(let expression): return "CHECK (\(sql(of: expression)))"
        case .unique(let columns): return "UNIQUE (\(nameList(columns)))"
        case .primaryKey(let columns): return "PRIMARY KEY (\(nameList(columns)))"
        case .foreignKey(let key):
            let other = key.parentTable === id ? self : parent(key.parentTable)
            guard let name = other?.name ?? key.unboundName else { return nil }
            var text = "FOREIGN KEY (\(nameList(key.columns))) REFERENCES \(quotedIfNeeded(name))"
            let columns = other?.nameList(key.parentColumns) ?? key.parentColumns.map { quotedIfNeeded($0) }.joined(separator: ", ")
            if !columns.isEmpty { text += " (\(columns))" }
            if key.onDelete != .noAction { text += " ON DELETE \(key.onDelete.rawValue)" }
            if key.onUpdate != .noAction { text += " ON UPDATE \(key.onUpdate.rawValue)" }
            return key.deferral == .notDeferrable ? text : text + " " + key.deferral.rawValue
        }
    }

    /// The names of columns as SQL, separated by commas.
    package func nameList(_ ids: [String]) -> String { ids.map { quotedIfNeeded(column(id: $0)?.name ?? $0) }.joined(separator: ", ") }

    /// The PRIMARY KEY clause if the column alone is the key, and otherwise an empty text.
    package func inlineKey(on column: DeclaredColumn) -> String {
        guard primaryKey === [column.id] else { return "" }
        let order = descendingKeys.isEmpty ? "" : " DESC"
        return " \(keyKeywords)\(order)\(Self.onConflict(keyConflictAction))\(isAutoincrement ? " AUTOINCREMENT" : "")"
    }

    /// The table constraint for a key of several columns, if there is one.
    package var keyDefinition: [String] {
        guard primaryKey.count > 1 else { return [] }
        let terms = primaryKey.map { nameList([$0]) + (descendingKeys.containsBytewise($0) ? " DESC" : "") }
        return ["\(keyKeywords) (\(terms.joined(separator: ", ")))\(Self.onConflict(keyConflictAction))"]
    }

    /// The text behind the closing parenthesis of CREATE TABLE.
    package var options: String { ((isWithoutRowid ? [" WITHOUT ROWID"] : []) + (isStrict ? [" STRICT"] : [])).joined(separator: ",") }

    private var keyKeywords: String { (primaryKeyName.map { "CONSTRAINT \(quotedIfNeeded($0)) " } ?? "") + "PRIMARY KEY" }

    private static func onConflict(_ action: String?) -> String { action.map { " ON CONFLICT \($0)" } ?? "" }
}

extension [Annotation] {
    /// Those that belong to the definition. A table's former names belong to the configuration of its cluster.
    var defining: [Annotation] { filter { $0.key !== DeclaredTable.formerNamesKey } }

    /// The clauses that follow an object's definition. Several get a line each.
    func clauses(indent: Int = 4) -> String {
        let separator = defining.count == 1 ? " " : "\n" + String(repeating: " ", count: indent)
        return defining.map { "\(separator)ANNOTATE \(quotedText($0.key)) \(quotedText($0.value))" }.joined()
    }
}
