import PatinaCore

/// Selects rows by their identity, which is the rowid, or the key of a WITHOUT ROWID table.
enum RowSelection {
    /// The rows above `after` up to and including `through`. A nil bound is open.
    case range(after: [Value]?, through: [Value]?)
    /// The rows that a change log names in its entries up to this one.
    case logged(in: String, through: Int64)
    case row([Value])

    /// A condition with anonymous parameters, which `bind` sets.
    ///
    /// - Parameter identity: the SQL for the identifying columns.
    func condition(on identity: [String]) -> String {
        let (row, parameters) = (identity.joined(separator: ", "), identity.map { _ in "?" }.joined(separator: ", "))
        switch self {
        case .range(let after, let through):
            let bounds = [after.map { _ in "(\(row)) > (\(parameters))" }, through.map { _ in "(\(row)) <= (\(parameters))" }]
            return (["1"] + bounds.compactMap(\.self)).joined(separator: " AND ")
        case .logged(let log, _):
            return "(\(row)) IN (SELECT \(numberedNames("i", identity.count).joined(separator: ", ")) FROM \(quoted(log)) WHERE entry <= ?)"
        case .row: return "(\(row)) = (\(parameters))"
        }
    }

    func bind(to statement: PreparedStatement) throws(StoreError) {
        let values: [Value] =
            switch self {
            case .range(let after, let through): (after ?? []) + (through ?? [])
            case .logged(_, let through): [.integer(through)]
            case .row(let identity): identity
            }
        try statement.bind(values)
    }
}

extension Connection {
    /// Runs a statement that ends where the condition for the selected rows belongs.
    func execute(_ sql: String, _ selection: RowSelection, on identity: [String], then rest: String = "") throws(StoreError) {
        let statement = try prepareUncached("\(sql) \(selection.condition(on: identity)) \(rest)")
        try selection.bind(to: statement)
        try statement.run()
    }

    /// The first row of a query; nil if there is none.
    func firstRow(_ sql: String, _ selection: RowSelection? = nil) throws(StoreError) -> [Value]? {
        let statement = try prepareUncached(sql)
        try selection?.bind(to: statement)
        defer { statement.reset() }
        return try statement.step() ? statement.values(0..<Int(statement.columnCount)) : nil
    }

    func hasTable(_ name: String) throws(StoreError) -> Bool {
        try integer("SELECT EXISTS (SELECT 1 FROM pragma_table_xinfo(\(quotedText(name)), 'main'))") != 0
    }
}
