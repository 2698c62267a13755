import PatinaCore
import PatinaPostgresTypes
import PatinaSchema
import PatinaStore

extension CatalogTable {
    /// The annotations that record the columns of a new expression or index.
    func annotations(ofInputs names: [String]) -> [Annotation] {
        let types = names.map { column(named: $0)?.declared.type ?? "" }
        return [(AnnotationKey.columns, names), (.columnTypes, types)].map { Annotation(key: $0.text(), value: AnnotationKey.encode($1)) }
    }

    /// Set if the column is generated from an outdated expression.
    func readRefusal(of column: DeclaredColumn) -> PostgresError? { declared.outdatedExpression(of: column).map(refusal) }

    /// Set if an outdated expression could accept or reject the wrong rows.
    var writeRefusal: PostgresError? { declared.outdatedExpressions.first.map(refusal) }

    private func refusal(_ outdated: OutdatedExpression) -> PostgresError {
        PostgresError(
            "0A000", "\(outdated.object) of table \"\(name)\" was created for another type of column \"\(outdated.input)\"",
            hint: "Drop the \(outdated.object), and create it again.")
    }
}
