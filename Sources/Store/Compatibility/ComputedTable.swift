import PatinaCore

/// A table that a connection shows and no file has: its rows are worked out when a statement asks for them.
protocol ComputedTable: AnyObject {
    /// What statements call it.
    var name: String { get }
    /// The columns, as in CREATE TABLE. Those that are HIDDEN are the parameters of a table-valued function, in this order.
    var columns: String { get }
    /// The columns by which rows can be found without a look at all of them. SQLite compares them itself as well.
    var searchable: [SearchableColumn] { get }

    func makeRows() -> any ComputedRows
}

struct SearchableColumn {
    /// Columns that can be told apart in a plan.
    static let limit = 64

    /// Its place in the declaration, below `limit`.
    let index: Int
    /// Also by `<`, `<=`, `>` and `>=`.
    var isOrdered = false
    /// A parameter of a function: nobody compares it with anything.
    var isParameter = false
}

/// A condition on a column that has to hold for all rows that matter. Rows may come for which it does not.
struct SearchTerm {
    enum Comparison: UInt8, CaseIterable {
        case equal, less, atMost, greater, atLeast
    }

    let column: Int
    let comparison: Comparison
    let value: Value
}

/// The rows of one look at a computed table. While it lasts, the connection sees one snapshot.
protocol ComputedRows: AnyObject {
    /// Begins, or begins anew with other terms.
    func search(_ terms: [SearchTerm]) throws(StoreError)

    /// The next row, with a value for each visible column; nil after the last.
    func next() throws(StoreError) -> [Value]?
}

extension [SearchTerm] {
    /// What a column has to be equal to; nil: anything.
    func value(of column: Int) -> Value? { first { $0.column == column && $0.comparison == .equal }?.value }

    /// The whole numbers that a column may be, within bounds; nil when there are none.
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
