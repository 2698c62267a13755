import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// Chooses the SQLite text of a check, an index expression or a generated column (`Sources/PostgresCatalog/definitions.md`).
struct StoredExpressionWriter {
    let scope: CatalogScope
    let context: FunctionContext
    let table: CatalogTable

    /// - Parameter type: the type of the result; nil for a term of an index.
    /// - Returns: with an approximation, the reason why there is no exact text.
    func sql(_ expression: ParseNode, as type: PostgresType?, isCheck: Bool) throws -> (text: String, obstacle: PostgresError?) {
        let plain = try Translator(scope: scope, context: context).storedExpression(expression, of: scope.relation(table), as: type)
        guard type != nil || plain.type.ordering != .none else {
            throw PostgresError("42704", "data type \(plain.type) has no default operator class for access method \"btree\"")
        }
        if plain.isExact, let text = plain.sql { return (text, nil) }
        // The labels of an enumeration can change, so a definition cannot carry its type.
        if expression.contains(where: { $0.strings("fields").last.flatMap(table.column(named:))?.type.enumeration != nil }) {
            throw expression.unsupported("an enumeration in a check, an index or a generated column that plain SQLite cannot evaluate")
        }
        do {
            let arguments = try arguments(for: expression, as: type)
            guard scope.session.allowsExpressionFunctions else {
                throw PostgresError(
                    "0A000", "not every host is known to evaluate PostgreSQL's functions in checks, indexes and generated columns",
                    hint: "Upgrade and start all hosts, or remove those that are gone.")
            }
            return ("\(isCheck ? ExpressionFunctions.raising : ExpressionFunctions.total)(\(arguments))", nil)
        } catch var error as PostgresError {
            // The expression is valid, so a missing function is one of the session or of the catalogue.
            if error.code == "42883" { error = .unsupported("this function in a check, an index or a generated column") }
            if error.code == "42704" { error = .unsupported("this use of an enumeration in a check, an index or a generated column") }
            error.position = expression.start
            guard let text = plain.sql else { throw error }
            return (text, error)
        }
    }

    private func arguments(for expression: ParseNode, as type: PostgresType?) throws -> String {
        var inputs: [CatalogColumn] = []
        let printer = ExpressionPrinter(library: scope.library, context: context, output: FunctionContext()) { name in
            guard var column = table.column(named: name) else { return nil }
            let index = inputs.firstIndex { $0.number == column.number } ?? inputs.count
            if index == inputs.count { inputs.append(column) }
            column.declared.name = ExpressionDefinition.inputName(index)
            return column
        }
        let text = try printer.text(expression, as: type)
        let definition = ExpressionDefinition(inputs: inputs.map(\.stored), result: type, text: text).encoded
        try scope.session.checkExpression(definition)
        return ([quotedText(definition)] + inputs.map { quoted($0.name) }).joined(separator: ", ")
    }
}
