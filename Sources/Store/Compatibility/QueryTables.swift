import PatinaCore

/// The tables that programs written for Corrosion read, on a connection that reads (`docs/reference/compatibility.md`).
///
/// They exist on that connection only: the file has none of them, and nothing is worked out before somebody asks.
final class QueryTables {
    private let clocks: ReaderClocks
    private let limits: Limits
    /// Those of `KeyTable` and `CellClockTable`, which are shown from the first statement on that names them.
    private var keyTables: [String] = []

    init(_ clocks: ReaderClocks, limits: Limits, notes: LedgerNotes) throws(StoreError) {
        self.clocks = clocks
        self.limits = limits
        let connection = clocks.connection
        try QueryFunctions.install(on: connection)
        let tables: [any ComputedTable] =
            ProgressTables(clocks: clocks, notes: notes).all + SelectedTable.all(connection, notes)
            + [ChangeTable(clocks, limits: limits), BufferedChangeTable(connection)]
        for table in tables { try ComputedTableModule.add(table, to: connection.handle) }
    }

    /// Shows the table that a statement could not be compiled without. False when nobody has it.
    func addMissing(_ error: StoreError) throws(StoreError) -> Bool {
        guard let name = Self.missingTable(error), !keyTables.contains(name),
            let suffix = [Table.keyTableSuffix, CellClockTable.suffix].first(where: name.hasSuffix),
            let table = try clocks.current().catalog.table(named: String(name.dropLast(suffix.count)))
        else { return false }
        let shown: any ComputedTable =
            suffix == Table.keyTableSuffix ? KeyTable(table, clocks) : CellClockTable(table, clocks, limits: limits)
        try ComputedTableModule.add(shown, to: clocks.connection.handle)
        keyTables.append(name)
        return true
    }

    /// The schema is another one.
    func forgetTables() {
        for name in keyTables { ComputedTableModule.remove(name, from: clocks.connection.handle) }
        keyTables.removeAll()
    }

    /// Why a transaction does not find one of these tables; nil when that was not the error.
    static func refusal(of error: StoreError) -> String? {
        guard let name = missingTable(error), ReservedNames.reservedPart(of: name) != nil else { return nil }
        return "table \(name) is not for transactions: it shows what this node knows, and queries can read it"
    }

    /// The name behind `no such table: `, without that of the database.
    private static func missingTable(_ error: StoreError) -> String? {
        guard case .sqlite(_, let message, _) = error, message.hasPrefix("no such table: ") else { return nil }
        let name = message.dropFirst("no such table: ".count)
        return String(name.hasPrefix("main.") ? name.dropFirst("main.".count) : name)
    }
}
