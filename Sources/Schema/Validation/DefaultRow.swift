import CSQLite
import PatinaCore
import PatinaSQLite

/// Checks whether a table accepts a row that consists of default values. Merging needs such rows, because a row's columns may arrive
/// separately.
///
/// The check inserts the row into a scratch database that has the table and its indexes, and that ignores CHECK as merging does.
struct DefaultRow {
    let connection: Connection
    let shape: TableShape

    /// Bytes that a row of defaults may take, and each value that is computed for it.
    static let sizeLimit = 1 << 20

    /// The first column whose default exceeds `sizeLimit`, alone or together with the defaults before it.
    func oversizedColumn() throws(StoreError) -> ColumnShape? {
        var total: Int64 = 0
        for column in shape.columns where column.kind == .ordinary {
            guard let text = column.defaultText else { continue }
            do throws(StoreError) {
                total += try connection.limitingValues(to: Self.sizeLimit) { () throws(StoreError) in
                    try connection.integer("SELECT length(CAST(\(DefaultExpression(text).text) AS BLOB))")
                }
            } catch {
                if error.isTooBig { return column }
                // Any other problem with the expression is found by `failure()`.
                if error.isFatal || error.isOutOfMemory { throw error }
            }
            if total > Self.sizeLimit { return column }
        }
        return nil
    }

    /// SQLite's error for such a row; nil if it is accepted.
    func failure() throws(StoreError) -> StoreError? { try failure(with: [:]) }

    /// Replacement defaults, as SQL text by column, that make such a row valid. Empty if none were found.
    func repair() throws(StoreError) -> [(column: String, text: String)] {
        let columns = shape.replicatedColumns
        for column in columns {
            for text in candidates(column) where try failure(with: [column.name: text]) == nil { return [(column.name, text)] }
        }
        // Several defaults are invalid. Find a valid row, then restore each original default that keeps it valid.
        for kind in 0..<Self.values.count {
            var all: BytewiseDictionary<String> = [:]
            for column in columns { all[column.name] = column.isNotNull ? value(column, kind) : "NULL" }
            guard try failure(with: all) == nil else { continue }
            for column in columns {
                let text = all.removeValue(forKey: column.name)
                if try failure(with: all) != nil { all[column.name] = text }
            }
            return columns.compactMap { column in all[column.name].map { (column.name, $0) } }
        }
        return []
    }

    private static let values = ["''", "'{}'", "0", "x''", "1"]

    /// A candidate value of the column's type.
    private func value(_ column: ColumnShape, _ kind: Int) -> String {
        switch shape.affinity(of: column) {
        case .integer, .real: "0"
        case .blob where column.type.uppercased() == "BLOB": "x''"
        case .text, .numeric, .blob: Self.values[kind]
        }
    }

    private func candidates(_ column: ColumnShape) -> [String] {
        let first = SchemaRules.defaultText(for: column, strict: shape.isStrict)
        let time = column.defaultText?.uppercased().hasPrefix("CURRENT_") == true ? ["(unixepoch())"] : []
        return time + [first] + Self.values.filter { $0 != first } + (column.isNotNull ? [] : ["NULL"])
    }

    /// Inserts a row and rolls it back. `values` override the defaults.
    private func failure(with values: BytewiseDictionary<String>) throws(StoreError) -> StoreError? {
        let columns = values.sortedKeys
        let names = (shape.keyColumns.map(\.name) + columns).map(quoted).joined(separator: ", ")
        var reason: StoreError?
        // Several keys are tried, because an index or generated column may reject a key regardless of the defaults.
        for text in ["'k'", "'{}'", "'1'"] {
            let texts = (shape.keyColumns.map { key($0, text) } + columns.compactMap { values[$0] }).joined(separator: ", ")
            try connection.execute("BEGIN")
            // Some errors end the transaction by themselves.
            defer { connection.rollBack() }
            do throws(StoreError) {
                try connection.limitingValues(to: Self.sizeLimit) { () throws(StoreError) in
                    try connection.execute("INSERT OR ABORT INTO \(quoted(shape.name)) (\(names)) VALUES (\(texts))")
                }
                reason = nil
            } catch {
                if error.isFatal || error.isOutOfMemory { throw error }
                reason = reason ?? error
            }
            if reason == nil { return nil }
        }
        return reason
    }

    /// A value for a key column; `text` if the column accepts text.
    private func key(_ column: ColumnShape, _ text: String) -> String {
        switch shape.affinity(of: column) {
        case .integer, .real: "1"
        case .blob where column.type.uppercased() == "BLOB": "x'01'"
        case .text, .numeric, .blob: text
        }
    }
}
