import PatinaCore

/// Registers the virtual tables that Corrosion's applications read, on a reader connection (`docs/reference/compatibility.md`).
///
/// They are not stored in the file, and their rows are computed only when queried.
final class QueryTables {
    private let clocks: ReaderClocks
    private let limits: Limits
    /// The names of the `KeyTable`s and `CellClockTable`s, each registered when a statement first uses it.
    private var keyTables: [String] = []

    init(_ clocks: ReaderClocks, limits: Limits, notes: LedgerNotes) throws(StoreError) {
        self.clocks = clocks
        self.limits = limits
        let connection = clocks.connection
        try QueryFunctions.install(on: connection)
        let tables: [any VirtualTable] =
            ProgressTables(clocks: clocks, notes: notes).all + SelectedTable.all(connection, notes)
            + [ChangeTable(clocks, limits: limits), BufferedChangeTable(connection), ServiceInstanceTable(notes, mayWait: true)]
        for table in tables { try VirtualTableModule.add(table, to: connection.handle) }
    }

    /// Registers the table whose absence made a statement fail to compile. Returns false if it is not one of these tables.
    func addMissing(_ error: StoreError) throws(StoreError) -> Bool {
        guard let name = Self.missingTable(error), !keyTables.containsBytewise(name),
            let suffix = [Table.keyTableSuffix, CellClockTable.suffix].first(where: name.hasSuffix),
            let table = try clocks.current().catalog.table(named: String(name.dropLast(suffix.count)))
        else { return false }
        let shown: any VirtualTable =
            suffix == Table.keyTableSuffix ? KeyTable(table, clocks) : CellClockTable(table, clocks, limits: limits)
        try VirtualTableModule.add(shown, to: clocks.connection.handle)
        keyTables.append(name)
        return true
    }

    /// Unregisters the per-table virtual tables after a schema change.
    func forgetTables() {
        for name in keyTables { VirtualTableModule.remove(name, from: clocks.connection.handle) }
        keyTables.removeAll()
    }

    /// Explains why a transaction cannot use one of these tables; nil for other errors.
    static func refusal(of error: StoreError) -> String? {
        guard let name = missingTable(error), ReservedNames.reservedPart(of: name) != nil else { return nil }
        return "table \(name) is not available in transactions: read it with a query"
    }

    /// The table name in SQLite's `no such table` error, without the schema prefix.
    private static func missingTable(_ error: StoreError) -> String? {
        guard case .sqlite(_, let message, _) = error, message.hasPrefix("no such table: ") else { return nil }
        let name = message.dropFirst("no such table: ".count)
        return String(name.hasPrefix("main.") ? name.dropFirst("main.".count) : name)
    }
}
