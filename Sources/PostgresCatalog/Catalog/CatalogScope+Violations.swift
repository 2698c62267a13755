import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

/// The parts of constraint errors that depend on the catalogue.
extension CatalogScope {
    /// `Key (a, b)=(1, x)`. The values are left out if they are unknown, or if the client may not read the table.
    package func describe(key columns: [String], _ stored: [Value], of name: String, constraint: String, _ context: FunctionContext)
        -> String
    {
        let table = catalog.table(named: name)
        var (labels, keyTypes): ([String], [Int: PostgresType]) = (columns, [:])
        if let table, let index = table.indexes.first(where: { $0.name === constraint }) {
            labels = index.terms.map { DefinitionText(scope: withoutPlaceholders, context: context, isPretty: true).term($0, of: table) }
            let terms = table.declared.indexes.first { $0.name === constraint }?.terms ?? []
            for (place, (term, label)) in zip(terms, labels).enumerated() where term.expression.usesExpressionFunctions {
                let translator = Translator(scope: self, context: context)
                keyTypes[place] = (try? translator.storedExpression(ParseTree.expression(label), of: relation(table)).type) ?? .record
            }
        }
        let values = zip(columns.indices, stored).compactMap { place, value -> String? in
            // Such a term holds the working form, or else a sort key, which cannot be printed.
            if let type = keyTypes[place] {
                return type.ordering == .native ? try? String(decoding: type.text(value, context), as: UTF8.self) : nil
            }
            let type = table?.column(named: columns[place])?.stored ?? StoredType(declared: "")
            return try? String(decoding: type.type.text(type.load(value), context), as: UTF8.self)
        }
        let isShown = values.count == columns.count && session.mayRead(name)
        return "Key (\(labels.joined(separator: ", ")))" + (isShown ? "=(\(values.joined(separator: ", ")))" : "")
    }

    /// SQLite names only the failed check. If several tables have one of that name, the statement's target decides.
    package func table(withCheck name: String, writtenBy sql: String) -> String? {
        let tables = catalog.tables.filter { $0.constraints.contains { $0.typeCode == "c" && $0.name === name } }.map(\.name)
        guard tables.count > 1 else { return tables.first }
        let target = SQLToken.all(in: sql).drop { $0.kind != .word("into") && $0.kind != .word("update") }.dropFirst().first?.name
        return tables.first { folded($0) === folded(target ?? "") }
    }
}
