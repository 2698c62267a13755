import PatinaCore
import PatinaPostgresTypes
import PatinaSchema

/// Finds the stored expressions that were translated for another type of a column. A type change leaves them behind if it is concurrent
/// with their creation, or if it does not come through the port.
extension CatalogTable {
    /// The annotations that record the columns of a new expression or index.
    func annotations(ofInputs names: [String]) -> [Annotation] {
        let types = names.map { column(named: $0)?.declared.type ?? "" }
        return [(AnnotationKey.columns, names), (.columnTypes, types)].map { Annotation(key: $0.text(), value: AnnotationKey.encode($1)) }
    }

    /// Set if the column is generated from an outdated expression.
    func readRefusal(of column: DeclaredColumn) -> PostgresError? {
        column.generated.flatMap { refusal("generated column \"\(column.name)\"", column.annotations, inputs: $0.expression.columns) }
    }

    /// Set if an outdated expression could accept or reject the wrong rows.
    var writeRefusal: PostgresError? {
        var refusals = declared.columns.compactMap(readRefusal)
        refusals += declared.constraints.compactMap { refusal("constraint \"\($0.name)\"", $0.annotations, inputs: $0.columns) }
        for index in declared.indexes {
            var expressions = index.terms.filter { $0.column == nil }.map(\.expression)
            if let predicate = index.predicate { expressions.append(predicate) }
            let evaluated = expressions.filter { index.isUnique || $0.usesExpressionFunctions }.flatMap(\.columns)
            if let error = refusal("index \"\(index.name)\"", index.annotations, inputs: index.columns, among: evaluated) { return error }
        }
        return refusals.first
    }

    /// - Parameter inputs: the ids of the columns that the object uses, in the order of its text.
    private func refusal(_ object: String, _ annotations: [Annotation], inputs: [String], among relevant: [String]? = nil) -> PostgresError?
    {
        var seen: BytewiseSet = []
        for (type, id) in zip(annotations.names(.columnTypes), inputs.filter { seen.insert($0).inserted }) {
            guard relevant?.containsBytewise(id) ?? true, let column = column(id: id), !Self.storeAlike(type, column.declared.type) else {
                continue
            }
            return PostgresError(
                "0A000", "\(object) of table \"\(name)\" was created for another type of column \"\(column.name)\"",
                hint: "Drop the \(object), and create it again.")
        }
        return nil
    }

    private static func storeAlike(_ old: String, _ new: String) -> Bool {
        if old === new { return true }
        return Affinity(declaredType: old, strict: false) == Affinity(declaredType: new, strict: false)
            && StoredType(declared: old).type.kind == StoredType(declared: new).type.kind
    }
}
