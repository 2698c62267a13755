import PatinaCore
import PatinaPostgresTypes

/// Provides `xmax` in the RETURNING list of an INSERT. Applications test it for zero to tell inserted rows from updated ones.
///
/// SQLite evaluates DO UPDATE and RETURNING row by row. The first assignment sets a flag, and the first returned value takes it.
enum UpsertMarker {
    private static let name = "xmax"

    static func isUsed(by statement: ParseNode, on relation: Relation) -> Bool {
        statement.kind == "InsertStmt" && !relation.columns.contains { $0.name === name }
            && statement.nodes("returningList").contains { $0.contains { $0.kind == "ColumnRef" && $0.strings("fields").last === name } }
    }

    /// 0 for an inserted row, and 1 for an updated one.
    static var column: RangeEntry.Column {
        RangeEntry.Column(name: name, term: call(name, .xid) { .boolean($0.write.upsert.wasUpdate) }, isSystem: true)
    }

    static func marking(assigned value: Term) -> Term { evaluating(value) { $0.write.upsert.isUpdating = true } }

    static func marking(returned value: Term) -> Term { evaluating(value) { $0.write.upsert = (false, $0.write.upsert.isUpdating) } }

    private static func evaluating(_ value: Term, after effect: @escaping @Sendable (FunctionContext) -> Void) -> Term {
        let mark = call("mark", .bool) { context in
            effect(context)
            return .boolean(true)
        }
        return Term(sql: "CASE WHEN \(mark) THEN \(value) END", value.type)
    }

    private static func call(_ name: String, _ type: PostgresType, _ body: @escaping @Sendable (FunctionContext) -> Value) -> Term {
        var function = BoundFunction(name, [], type) { body($0.context) }
        function.function.volatility = .volatile
        return Term(calling: function, [])
    }
}
