import PatinaCore

/// Writes a version's key list (the rows that it touched) while its rows are processed in sequence order. It switches to `KeyPages` once
/// the list is too long.
struct KeyPageWriter {
    private let connection: Connection
    private let id: Int64
    /// The pages that are not written yet.
    private var pages: [(first: UInt64, keys: [UInt8])] = []
    private var rows = 0
    private var tables: [Int64] = []
    private var isPaged = false

    init(_ connection: Connection, site: Int, version: UInt64) {
        self.connection = connection
        id = Bookkeeping.versionID(site, version)
    }

    var isEmpty: Bool { pages.isEmpty && !isPaged }

    /// Adds the rows that come next, at most `KeyPages.pageRows`.
    /// - Parameter first: the lowest sequence number that any of them has.
    mutating func add(_ keys: KeyListBuilder, first: UInt64) throws(StoreError) {
        guard !keys.isEmpty else { return }
        for table in keys.tables where !tables.contains(table) { tables.append(table) }
        // The first page also covers all earlier sequence numbers.
        pages.append((isEmpty ? 0 : first, keys.finish()))
        rows += keys.rowCount + keys.heldCount
        guard rows > KeyPages.rowLimit else { return }
        isPaged = true
        for page in pages { try KeyPages.insert(connection, id: id, first: page.first, keys: page.keys) }
        pages.removeAll(keepingCapacity: true)
    }

    /// The value for the `keys` column of the version's row.
    func finish() -> [UInt8] { isPaged ? KeyPages.head(tables) : pages.flatMap(\.keys) }
}
