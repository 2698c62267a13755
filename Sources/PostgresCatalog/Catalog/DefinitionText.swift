import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// The texts of `pg_get_expr`, `pg_get_indexdef` and `pg_get_constraintdef`.
struct DefinitionText {
    let scope: CatalogScope
    let context: FunctionContext
    var isPretty = false

    /// An expression in SQLite's dialect that PostgreSQL could not evaluate is shown as it was written. A dump gets `substitute` instead.
    func expression(_ expression: CatalogExpression, of table: CatalogTable?, as type: PostgresType? = nil, substitute: String = "true")
        -> String
    {
        guard scope.isDumping, let table, expression.sqlite != nil else { return printed(expression, of: table, as: type) }
        return portable(expression, of: table, as: type) ?? SQLiteExpression.placeholder(substitute, for: expression.text)
    }

    /// The expression in PostgreSQL's dialect; nil if only SQLite can evaluate it.
    func portable(_ expression: CatalogExpression, of table: CatalogTable, as type: PostgresType?) -> String? {
        guard let sqlite = expression.sqlite else { return printed(expression, of: table, as: type) }
        return SQLiteExpression(scope: scope).translation(of: sqlite, in: table, as: type, isCheck: expression.isCheck)
    }

    private func printed(_ expression: CatalogExpression, of table: CatalogTable?, as type: PostgresType?) -> String {
        let printer = ExpressionPrinter(library: scope.library, context: context, isPretty: isPretty) { name in
            expression.columnIDs[name].flatMap { table?.column(id: $0) } ?? table?.column(named: name)
        }
        return (try? printer.text(ParseTree.expression(expression.text), as: type)) ?? expression.text
    }

    /// The default or the generation expression, if `pg_attrdef` has one.
    func columnDefault(_ column: CatalogColumn, of table: CatalogTable) -> String? {
        guard column.defaultOID != 0 else { return nil }
        if let sequence = column.sequence { return "nextval(\(quotedText(scope.qualified(sequence.name)))::regclass)" }
        if let source = table.generation(of: column) {
            guard showsAsGenerated(column, of: table) else { return SQLiteExpression.placeholder("NULL", for: source.text) }
            return expression(source, of: table, as: column.type)
        }
        if scope.isDumping, column.recordedDefault == nil, let text = column.declared.defaultSQL {
            return SQLiteExpression(scope: scope).translation(ofDefault: text, for: column)
                ?? SQLiteExpression.placeholder("NULL", for: text)
        }
        return printed(CatalogExpression(column.recordedDefault ?? column.declared.defaultSQL ?? "NULL"), of: table, as: column.type)
    }

    /// A column that PostgreSQL could not generate is dumped as an ordinary one, with its values.
    func showsAsGenerated(_ column: CatalogColumn, of table: CatalogTable) -> Bool {
        guard let source = table.generation(of: column), let inputs = column.declared.generated?.expression.columns else { return false }
        guard scope.isDumping else { return true }
        return inputs.allSatisfy { table.column(id: $0)?.declared.generated == nil } && portable(source, of: table, as: column.type) != nil
    }

    /// A column's name, or an expression in the form in which CREATE INDEX accepts it.
    func term(_ term: CatalogIndex.Term, of table: CatalogTable) -> String {
        guard let source = term.expression else { return PostgresIdentifier.quoted(table.column(number: term.column)?.name ?? "") }
        let text = expression(source, of: table, substitute: "NULL::integer")
        return ["FuncCall", "CoalesceExpr"].contains((try? ParseTree.expression(text))?.kind) ? text : "(\(text))"
    }

    func index(_ index: CatalogIndex, of table: CatalogTable) -> String {
        let keys = index.terms.prefix(index.keyCount).map { key in
            let order = key.nullsFirst == key.isDescending ? "" : key.nullsFirst ? " NULLS FIRST" : " NULLS LAST"
            return term(key, of: table) + (key.operatorClass.map { " " + $0 } ?? "") + (key.isDescending ? " DESC" : "") + order
        }
        let included = index.terms.dropFirst(index.keyCount).map { term($0, of: table) }
        let name = isPretty ? scope.qualified(table.name) : "public." + PostgresIdentifier.quoted(table.name)
        var text = "CREATE \(index.isUnique ? "UNIQUE " : "")INDEX \(PostgresIdentifier.quoted(index.name)) ON \(name)"
        text += " USING \(index.method) (\(keys.joined(separator: ", ")))"
        if !included.isEmpty { text += " INCLUDE (\(included.joined(separator: ", ")))" }
        let options = index.annotations.names(.options).map { option in
            "\(option.prefix { $0 != "=" })=\(quotedText(String(option.drop { $0 != "=" }.dropFirst())))"
        }
        if !options.isEmpty { text += " WITH (\(options.joined(separator: ", ")))" }
        return text + (index.predicate.map { " WHERE " + expression($0, of: table, as: .bool, substitute: "false") } ?? "")
    }

    func constraint(_ constraint: CatalogConstraint, of table: CatalogTable) -> String? {
        func list(_ numbers: [Int], of table: CatalogTable) -> String {
            table.names(of: numbers).map(PostgresIdentifier.quoted).joined(separator: ", ")
        }
        let columns = list(constraint.columns, of: table)
        switch constraint.kind {
        case .primaryKey: return "PRIMARY KEY (\(columns))"
        case .unique: return "UNIQUE (\(columns))"
        case .check(let check): return "CHECK (\(expression(check, of: table, as: .bool)))"
        case .foreignKey(let key):
            guard let parent = scope.catalog.parent(of: key) else { return nil }
            var text =
                "FOREIGN KEY (\(columns)) REFERENCES \(scope.qualified(parent.table.name))(\(list(parent.columns, of: parent.table)))"
            if key.onUpdate != .noAction { text += " ON UPDATE " + key.onUpdate.rawValue }
            if key.onDelete != .noAction { text += " ON DELETE " + key.onDelete.rawValue }
            return text
                + (key.deferral == .notDeferrable ? "" : key.deferral == .initiallyDeferred ? " " + key.deferral.rawValue : " DEFERRABLE")
        }
    }

    func view(_ table: CatalogTable) -> String? {
        table.kind == .view ? " \(ViewBinder(scope: scope, context: context).printedQuery(of: table));" : nil
    }
}
