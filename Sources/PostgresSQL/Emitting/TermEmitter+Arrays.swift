import PatinaCore
import PatinaPostgresTypes

extension TermEmitter {
    /// Up to this size, searching a constant array for each row is cheap enough.
    private static let shortArrayBytes = 256

    /// The function name of `x op ANY (array)` or `x op ALL (array)`.
    static func quantifiedName(_ comparison: String, isAll: Bool) -> String { "\(comparison) \(isAll ? "ALL" : "ANY")" }

    private static let membershipTests = [quantifiedName("=", isAll: false): "IN", quantifiedName("<>", isAll: true): "NOT IN"]

    /// `= ANY` or `<> ALL` as a subquery, if the array is the same for all rows. SQLite then decodes and indexes it once.
    func membership(_ call: BoundFunction, _ arguments: [Term]) -> String? {
        guard allowsSubqueries, let test = Self.membershipTests[call.function.name] else { return nil }
        let (value, array) = (arguments[0], arguments[1])
        guard value.depths != nil, array.depths == nil, array.traits.isEmpty, array.constant?.contentLength ?? .max > Self.shortArrayBytes,
            let element = array.type.element, element.ordering != .none
        else { return nil }
        let source = rows([sql(array)]) { call in
            // A NULL array makes the test NULL, and so does a single NULL element.
            try call.rows(call[0] == .null ? [.null] : call.array(0).elements)
        }
        let item = Term(.column(ColumnReference(sql: "c0", depth: 0)), type: element)
        let sql = "(\(key(value)) \(test) (SELECT \(key(item)) FROM \(source)))"
        // SQLite would pass the operand's collation up to the enclosing expression.
        return collation(of: value).isEmpty ? sql : "(\(sql) COLLATE BINARY)"
    }
}
