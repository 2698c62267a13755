import PatinaCore

/// The virtual table `NAME__crsql_clock`: the rows of `crsql_changes` for one table. Keys and actors appear as their numbers in
/// `NAME__crsql_pks` and `crsql_site_id`.
final class CellClockTable: VirtualTable {
    static let suffix = "__crsql_clock"

    let name: String
    let columns = """
        key INTEGER NOT NULL, col_name TEXT NOT NULL, col_version INTEGER NOT NULL, db_version INTEGER NOT NULL, site_id INTEGER NOT NULL,
        seq INTEGER NOT NULL, ts TEXT NOT NULL
        """
    let searchable = [SearchableColumn(index: 3, isOrdered: true)]
    private let table: String
    private let clocks: ReaderClocks
    private let changes: ChangeTable

    init(_ table: Table, _ clocks: ReaderClocks, limits: Limits) {
        self.table = table.name
        self.clocks = clocks
        name = table.name + Self.suffix
        changes = ChangeTable(clocks, limits: limits)
    }

    func makeRows() -> any VirtualTableCursor { CellClockRows(changes.makeRows(), of: table, clocks) }
}

/// The cursor of `CellClockTable`.
private final class CellClockRows: VirtualTableCursor {
    private let changes: any VirtualTableCursor
    private let table: String
    private let clocks: ReaderClocks
    private var sites = SiteTable()
    private var ownSite = 0

    init(_ changes: any VirtualTableCursor, of table: String, _ clocks: ReaderClocks) {
        self.changes = changes
        self.table = table
        self.clocks = clocks
    }

    func search(_ terms: [SearchTerm]) throws(StoreError) {
        let versions = terms.map { SearchTerm(column: ChangeTable.version, comparison: $0.comparison, value: $0.value) }
        try changes.search(versions + [SearchTerm(column: ChangeTable.table, comparison: .equal, value: .text(table))])
        sites = try clocks.currentSites()
        ownSite = Int(try Bookkeeping.readMeta(clocks.connection, "site") ?? 0)
    }

    func next() throws(StoreError) -> [Value]? {
        guard let change = try changes.next() else { return nil }
        guard case .blob(let key) = change[1], case .blob(let actor) = change[ChangeTable.site],
            let site = ActorID(bytes: actor).flatMap({ sites.ordinal(of: $0) })
        else { throw .corrupt(message: "\(clocks.connection.name): a change of table \(table) has an unknown actor") }
        let ordinal = ProgressTables.ordinal(of: site, own: ownSite)
        return [
            .integer(KeyTable.number(of: key)), change[2], change[4], change[ChangeTable.version], .integer(ordinal), change[8], change[9],
        ]
    }
}
