import PatinaCore
import PatinaPostgresTypes
import PatinaStore

/// Finds the stored expressions that were translated for another type of a column. A type change leaves them behind if it is concurrent
/// with their creation, or if an earlier release has accepted it over HTTP.
extension DeclaredTable {
    var outdatedExpressions: [OutdatedExpression] {
        var found: [OutdatedExpression] = []
        for index in indexes where index.predicate != nil || index.terms.contains(where: { $0.column == nil }) {
            var expressions = index.terms.filter { $0.column == nil }.map(\.expression)
            if let predicate = index.predicate { expressions.append(predicate) }
            let evaluated = expressions.filter { index.isUnique || $0.usesExpressionFunctions }.flatMap(\.columns)
            guard let input = retypedInput(index.annotations, inputs: index.columns, among: evaluated) else { continue }
            found.append(OutdatedExpression(object: "index \"\(index.name)\"", input: input, generated: nil))
        }
        found += columns.compactMap(outdatedExpression)
        for constraint in constraints {
            guard let input = retypedInput(constraint.annotations, inputs: constraint.columns) else { continue }
            found.append(OutdatedExpression(object: "constraint \"\(constraint.name)\"", input: input, generated: nil))
        }
        return found
    }

    func outdatedExpression(of column: DeclaredColumn) -> OutdatedExpression? {
        column.generated.flatMap { retypedInput(column.annotations, inputs: $0.expression.columns) }.map {
            OutdatedExpression(object: "generated column \"\(column.name)\"", input: $0, generated: column.id)
        }
    }

    /// - Parameter inputs: the ids of the columns that the object uses, in the order of its text.
    private func retypedInput(_ annotations: [Annotation], inputs: [String], among relevant: [String]? = nil) -> String? {
        guard annotations[.columnTypes] != nil else { return nil }
        var seen: BytewiseSet = []
        for (type, id) in zip(annotations.names(.columnTypes), inputs.filter { seen.insert($0).inserted }) {
            if relevant?.containsBytewise(id) ?? true, let column = column(id: id), !Self.storeAlike(type, column.type) {
                return column.name
            }
        }
        return nil
    }

    private static func storeAlike(_ old: String, _ new: String) -> Bool {
        if old === new { return true }
        return Affinity(declaredType: old, strict: false) == Affinity(declaredType: new, strict: false)
            && StoredType(declared: old).type.kind == StoredType(declared: new).type.kind
    }
}
