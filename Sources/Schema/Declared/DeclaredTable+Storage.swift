import PatinaCore
import PatinaSQLite

/// Facts about how a declared table stores its rows.
extension DeclaredTable {
    /// The value that a column shows in cells that were never written.
    ///
    /// It is the column's fill, unless a later NOT NULL or STRICT type rejects that. It depends only on the current declaration, so nodes
    /// agree on it whichever declarations they have passed through.
    package func shownFill(of column: DeclaredColumn) -> Value {
        let affinity = affinity(of: column)
        var fits = column.fill != .null
        if isStrict, folded(column.type) != "any" {
            switch column.fill {
            case .null: break
            case .integer: fits = affinity != .blob
            case .real: fits = affinity == .real || affinity == .text
            case .text: fits = affinity == .text
            case .blob: fits = affinity == .blob
            }
        }
        return fits ? column.fill : column.isNotNull ? affinity.emptyValue : .null
    }

    /// A name of the rowid that no column has taken.
    package var rowidName: String { ["rowid", "_rowid_"].first { column(named: $0) == nil } ?? "oid" }

    /// The ids of these columns, and of all columns that they are generated from.
    package func dependencies(of ids: [String]) -> [String] {
        var (found, seen): ([String], BytewiseSet) = ([], [])
        var open = ids
        while let id = open.popLast() {
            guard seen.insert(id).inserted else { continue }
            found.append(id)
            open += column(id: id)?.generated?.expression.columns ?? []
        }
        return found
    }

    /// For a table with a hidden key, an index that is always empty. VACUUM renumbers the rows of a table without any index.
    var rowidAnchor: DeclaredIndex? {
        guard hasHiddenKey else { return nil }
        let (never, prefix) = (DeclaredExpression(parts: [.text("0")]), ReservedNames.infix + "_rowids")
        return DeclaredIndex(id: prefix, name: "\(prefix):\(id)", terms: [.init(expression: never)], predicate: never)
    }
}
