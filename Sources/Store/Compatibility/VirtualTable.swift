import PatinaCore

/// A read-only SQLite virtual table that is implemented in Swift. Its rows are computed when a statement reads them.
protocol VirtualTable: AnyObject {
    /// The name of the table in SQL.
    var name: String { get }
    /// The columns, as in CREATE TABLE. Those that are HIDDEN are the parameters of a table-valued function, in this order.
    var columns: String { get }
    /// The columns that can narrow a search. SQLite checks the conditions again itself.
    var searchable: [SearchableColumn] { get }
    /// The error for a statement that reads a parameter which the row does not include. Without one, the parameter is NULL.
    var unsetParameterError: String? { get }
    /// The number of leading parameters that the rows do not include.
    var omittedColumns: Int { get }

    func makeRows() -> any VirtualTableCursor
}

extension VirtualTable {
    var unsetParameterError: String? { nil }
    var omittedColumns: Int { 0 }
}

/// A column of a virtual table whose conditions can narrow a scan.
struct SearchableColumn {
    /// The number of columns that a query plan can encode.
    static let limit = 64

    /// The position in the declaration, below `limit`.
    let index: Int
    /// The column also supports `<`, `<=`, `>` and `>=`.
    var isOrdered = false
    /// The column is a parameter of a table-valued function, so SQLite does not check it.
    var isParameter = false
}

/// A condition of a query on a virtual table's column. The cursor must return every matching row, and may return others.
struct SearchTerm {
    enum Comparison: UInt8, CaseIterable {
        case equal, less, atMost, greater, atLeast
    }

    let column: Int
    let comparison: Comparison
    let value: Value
}

/// A cursor over a `VirtualTable`. The connection sees one snapshot while it is open.
protocol VirtualTableCursor: AnyObject {
    /// Starts a scan, or restarts it with other conditions.
    func search(_ terms: [SearchTerm]) throws(StoreError)

    /// The next row, with a value for each visible column; nil after the last.
    func next() throws(StoreError) -> [Value]?
}

extension [SearchTerm] {
    /// The value that a column has to equal; nil if there is no such condition.
    func value(of column: Int) -> Value? { first { $0.column == column && $0.comparison == .equal }?.value }

    /// The integers within `bounds` that satisfy the conditions on a column; nil if there are none.
    func range(of column: Int, within bounds: ClosedRange<Int64>) -> ClosedRange<Int64>? {
        var (low, high) = (bounds.lowerBound, bounds.upperBound)
        for term in self where term.column == column {
            guard case .integer(let number) = term.value else { continue }
            switch term.comparison {
            case .equal: (low, high) = (Swift.max(low, number), Swift.min(high, number))
            case .atLeast: low = Swift.max(low, number)
            case .greater: low = Swift.max(low, number == .max ? number : number + 1)
            case .atMost: high = Swift.min(high, number)
            case .less: high = Swift.min(high, number == .min ? number : number - 1)
            }
        }
        return low <= high ? low...high : nil
    }
}
