import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSchema

/// Matches the target of ON CONFLICT with a table's unique indexes, by comparing expressions in the form in which they are printed.
struct IndexInference {
    let scope: CatalogScope
    let context: FunctionContext
    let table: CatalogTable

    /// The indexes that have the terms of the `InferClause`.
    func indexes(selectedBy clause: ParseNode) throws -> [Relation.InferredIndex] {
        let definitions = DefinitionText(scope: scope.withoutPlaceholders, context: context)
        let terms = try clause.nodes("indexElems").map { try $0.string("name").map(PostgresIdentifier.quoted) ?? text($0.child("expr")) }
        let given = try clause.node("whereClause").map(conjuncts) ?? []
        return table.declared.indexes.compactMap { declared in
            guard declared.isUnique, let index = table.indexes.first(where: { $0.name === declared.name }),
                let own = try? index.terms.map({ try text(ParseTree.expression(definitions.term($0, of: table))) }),
                BytewiseSet(own) == BytewiseSet(terms)
            else { return nil }
            var isSelected = true
            if let predicate = index.predicate {
                let needed = try? conjuncts(ParseTree.expression(definitions.expression(predicate, of: table)))
                isSelected = needed?.allSatisfy(given.containsBytewise) == true
            }
            return Relation.InferredIndex(
                terms: declared.terms.map { table.declared.sql(of: $0.expression) },
                predicate: declared.predicate.map(table.declared.sql(of:)),
                columns: table.columns.filter { declared.columns.containsBytewise($0.declared.id) }.map(\.name), isSelected: isSelected)
        }
    }

    private func text(_ node: ParseNode) throws -> String {
        try ExpressionPrinter(library: scope.library, context: context, column: table.column(named:)).text(node)
    }

    /// Like PostgreSQL, it reads `x = true` as `x`, and `x = false` as `NOT x`.
    private func conjuncts(_ node: ParseNode) throws -> [String] {
        if node.kind == "BoolExpr", node.string("boolop") ?? "AND_EXPR" == "AND_EXPR" { return try node.nodes("args").flatMap(conjuncts) }
        if node.string("kind") == "AEXPR_OP", node.strings("name") == ["="], let flag = node.node("rexpr")?.booleanValue {
            return try flag ? conjuncts(node.child("lexpr")) : ["(NOT \(text(node.child("lexpr"))))"]
        }
        // BETWEEN is printed as two conditions.
        return try node.string("kind") == "AEXPR_BETWEEN" ? conjuncts(ParseTree.expression(text(node))) : [text(node)]
    }
}
