import CSQLite
import PatinaCore

/// An INSERT into a table with an INTEGER PRIMARY KEY or a hidden key that may leave the key to the database.
///
/// SQLite would use the greatest key plus 1, and concurrent inserts on other nodes would get the same key. The statement is therefore
/// rewritten to call `KeySource` wherever the key is NULL or missing. The rewritten form runs only when it is needed.
final class KeylessInsert {
    /// The rewritten SQL.
    let sql: String
    /// The rewritten statement, compiled on first use.
    var compiled: PreparedStatement?
    /// The parameters that supply the keys. If none is NULL, every row has a key. Nil when that cannot be known in advance.
    private let parameters: [ParameterNumbering.Parameter]?

    /// - Parameters:
    ///   - key: the key column and its table's id.
    ///   - columns: the table's columns in order, without generated ones, as an INSERT without a column list fills them.
    /// - Returns: nil when every row certainly has a key.
    init?(_ statement: PreparedStatement, _ insert: InsertText, key: (column: String, table: Int64), columns: [String]) {
        let call = "\(KeySource.function)(\(key.table))"
        let names = insert.columns ?? columns.map(folded)
        let own = folded(key.column)
        // Every alias of the rowid names the key, unless a column has that name.
        let aliases = ["rowid", "_rowid_", "oid"].filter { alias in !columns.contains { folded($0) == alias } }
        let place = names.lastIndex { $0 === own || aliases.contains($0) }
        var text = EditedText(insert.text)
        var numbering = ParameterNumbering(statement, insert.text, insert.tokens)
        var parameters: [ParameterNumbering.Parameter]? = []
        if place == nil, insert.columns != nil { text.insert(", \(quoted(key.column))", at: insert.columnsEnd) }
        if place == nil, insert.columns == nil, let rows = insert.sourceRange {
            // A hidden key is not among the columns, so they have to be listed.
            text.insert("(\((columns + [key.column]).map(quoted).joined(separator: ", "))) ", at: rows.lowerBound)
        }
        switch insert.source {
        case .defaults(let range):
            text.replace(range, by: "(\(quoted(key.column))) VALUES (\(call))")
            parameters = nil
        case .rows(let rows):
            for row in rows {
                guard let place else {
                    text.insert(", \(call)", at: row.end)
                    parameters = nil
                    continue
                }
                guard place < row.values.count, let first = row.values[place].first, let last = row.values[place].last else { return nil }
                let value = row.values[place]
                if Self.isLiteral(value) { continue }
                text.insert("coalesce(", at: first.range.lowerBound)
                text.insert(", \(call))", at: last.range.upperBound)
                if let parameter = numbering.parameter(value) {
                    parameters?.append(parameter)
                } else {
                    parameters = nil
                }
            }
            if let parameters, parameters.isEmpty { return nil }
        case .query(let range):
            // The LIMIT keeps SQLite from flattening the subquery, so keys are generated in the order of its rows.
            let values = names.indices.map { "c\($0)" }
            text.insert("WITH __patina_rows (\(values.joined(separator: ", "))) AS (SELECT * FROM (", at: range.lowerBound)
            var results = values
            if let place { results[place] = "coalesce(\(values[place]), \(call))" } else { results.append(call) }
            text.insert(
                ") LIMIT -1) SELECT \(results.joined(separator: ", ")) FROM __patina_rows WHERE true", at: range.upperBound)
            parameters = nil
        }
        sql = text.finish()
        self.parameters = parameters
    }

    /// Whether some row may be without a key.
    func needsKeys(_ given: Statement.Parameters) -> Bool {
        guard let parameters else { return true }
        switch given {
        case .none: return false
        case .positional(let values):
            return parameters.contains { parameter in
                if parameter.index <= values.count, case .null = values[parameter.index - 1] { true } else { false }
            }
        case .named(let values):
            return parameters.contains { parameter in values.contains { $0.name === parameter.name && $0.value == .null } }
        }
    }

    /// True for a number or a text.
    private static func isLiteral(_ value: ArraySlice<SQLScanner.Token>) -> Bool {
        var rest = value
        if rest.count == 2, let sign = rest.first, [.symbol(UInt8(ascii: "-")), .symbol(UInt8(ascii: "+"))].contains(sign.kind) {
            rest.removeFirst()
        }
        return rest.count == 1 && [.string, .number, .blob].contains(rest.first?.kind)
    }
}

/// What change capture knows about a client's compiled statement. It is the statement's `attachment`.
private final class CaptureAnalysis {
    @exclusivity(unchecked) var updates: UpdatedColumns?
    @exclusivity(unchecked) var keylessInsert: KeylessInsert?
}

extension PreparedStatement {
    /// The columns that the statement may change; nil until it has been examined.
    var updates: UpdatedColumns? {
        get { analysis?.updates }
        set { attachedAnalysis().updates = newValue }
    }

    /// Set for an INSERT that may leave keys to the database.
    var keylessInsert: KeylessInsert? {
        get { analysis?.keylessInsert }
        set { attachedAnalysis().keylessInsert = newValue }
    }

    /// The store attaches nothing else, and a checked cast would slow down every statement.
    private var analysis: CaptureAnalysis? { attachment.map { unsafeDowncast($0, to: CaptureAnalysis.self) } }

    private func attachedAnalysis() -> CaptureAnalysis {
        let attached = analysis ?? CaptureAnalysis()
        attachment = attached
        return attached
    }
}
