import PatinaCore

/// The virtual table `crsql_changes`: the current winning cell and sentinel changes of every row, in cr-sqlite's format.
///
/// Rows are ordered by actor, version and sequence number. The cost of a query is roughly proportional to the versions that match its
/// conditions on `site_id` and `db_version`. A condition on `"table"` skips the rows of other tables.
final class ChangeTable: VirtualTable {
    let name = "crsql_changes"
    let columns = """
        "table" TEXT NOT NULL, pk BLOB NOT NULL, cid TEXT NOT NULL, val ANY, col_version INTEGER NOT NULL, db_version INTEGER NOT NULL,
        site_id BLOB NOT NULL, cl INTEGER NOT NULL, seq INTEGER NOT NULL, ts TEXT NOT NULL
        """
    let searchable = [
        SearchableColumn(index: table), SearchableColumn(index: version, isOrdered: true), SearchableColumn(index: site),
    ]
    static let table = 0
    static let version = 5
    static let site = 6

    private let clocks: ReaderClocks
    private let limits: Limits

    init(_ clocks: ReaderClocks, limits: Limits) {
        self.clocks = clocks
        self.limits = limits
    }

    func makeRows() -> any VirtualTableCursor { ChangeRows(clocks, limits: limits) }
}

/// The cursor of `ChangeTable`.
private final class ChangeRows: VirtualTableCursor {
    private let source: ReaderClocks
    private let limits: Limits
    private var reader: VersionReader?
    /// The remaining actors, in reverse order.
    private var sites: [Int] = []
    private var versions: ClosedRange<Int64> = 1...1
    private var table: [UInt8]?
    /// The versions of the current actor.
    private var list: PreparedStatement?
    /// The unread part of the current version.
    private var wants: [ReadRequest.Want] = []
    /// The rows that were read but not yet returned, in reverse order.
    private var rows: [[Value]] = []

    /// The bytes of changes that are read in one batch.
    private static let batchBytes = 256 << 10

    init(_ source: ReaderClocks, limits: Limits) {
        self.source = source
        self.limits = limits
    }

    func search(_ terms: [SearchTerm]) throws(StoreError) {
        (list, wants, rows, sites, table) = (nil, [], [], [], nil)
        guard let range = terms.range(of: ChangeTable.version, within: 1...Int64(Bookkeeping.lastVersion)) else { return }
        versions = range
        if let wanted = terms.value(of: ChangeTable.table) {
            guard case .text(let name) = wanted else { return }
            table = name
        }
        let clocks = try source.current()
        try clocks.refresh(fromStart: false)
        try clocks.catalog.readWhatIsHeld(clocks.connection)
        reader = VersionReader(clocks: clocks, limits: limits)
        if let wanted = terms.value(of: ChangeTable.site) {
            guard case .blob(let bytes) = wanted, let actor = ActorID(bytes: bytes), let site = clocks.sites.ordinal(of: actor) else {
                return
            }
            sites = [site]
        } else {
            sites = Array((0..<clocks.sites.count).reversed())
        }
    }

    func next() throws(StoreError) -> [Value]? {
        while true {
            if let row = rows.popLast() { return row }
            guard let reader else { return nil }
            if wants.isEmpty {
                guard let want = try nextVersion(reader.clocks) else { return nil }
                wants = [want]
            }
            guard case .read(let chunks, _, let remaining) = try reader.answer(ReadRequest(wants: wants, byteLimit: Self.batchBytes))
            else { preconditionFailure("a read request must return a read result") }
            wants = remaining
            for chunk in chunks { rows += try chunk.changes(of: table, name: reader.clocks.connection.name).map(\.row) }
            rows.reverse()
        }
    }

    /// The next version that may have matching changes; nil after the last.
    private func nextVersion(_ clocks: ClockTables) throws(StoreError) -> ReadRequest.Want? {
        while true {
            if let list {
                while try list.step() {
                    let id = list.integer(0)
                    guard try mayMention(list, clocks) else { continue }
                    let actor = clocks.sites.actors[Int(id >> Int64(Bookkeeping.versionBits))]
                    return .sequences(actor, version: Bookkeeping.version(ofID: id), IntervalSet(0...CellRun.counterLimit))
                }
            }
            guard let site = sites.popLast() else { return nil }
            let next = try clocks.connection.prepareUncached(
                "SELECT id, keys FROM __patina_versions WHERE id BETWEEN ?1 AND ?2 ORDER BY id")
            try next.bind(1, Bookkeeping.versionID(site, UInt64(versions.lowerBound)))
            try next.bind(2, Bookkeeping.versionID(site, UInt64(versions.upperBound)))
            list = next
        }
    }

    /// False if a version has no rows of the requested table.
    private func mayMention(_ version: PreparedStatement, _ clocks: ClockTables) throws(StoreError) -> Bool {
        guard let table, !clocks.catalog.mayHaveHeldRows else { return true }
        guard let wanted = clocks.catalog.table(named: String(decoding: table, as: UTF8.self)) else { return false }
        do { return try KeyList.tables(version.blob(1), in: clocks.catalog).contains(wanted.id) } catch {
            throw .corrupt(message: "\(clocks.connection.name): a key list is damaged: \(error.reason)")
        }
    }
}

/// The virtual table `__corro_buffered_changes`: the received changes of versions that are not merged yet, because they are incomplete or
/// need a newer schema.
final class BufferedChangeTable: VirtualTable {
    let name = "__corro_buffered_changes"
    let columns = """
        "table" TEXT NOT NULL, pk BLOB NOT NULL, cid TEXT NOT NULL, val ANY, col_version INTEGER NOT NULL, db_version INTEGER NOT NULL,
        site_id BLOB NOT NULL, seq INTEGER NOT NULL, cl INTEGER NOT NULL, ts TEXT NOT NULL
        """
    let searchable: [SearchableColumn] = []
    private let connection: Connection

    init(_ connection: Connection) { self.connection = connection }

    func makeRows() -> any VirtualTableCursor { BufferedChangeRows(connection) }
}

/// The cursor of `BufferedChangeTable`.
private final class BufferedChangeRows: VirtualTableCursor {
    private let connection: Connection
    private var chunks: PreparedStatement?
    /// The rows that were read but not yet returned, in reverse order.
    private var rows: [[Value]] = []

    init(_ connection: Connection) { self.connection = connection }

    func search(_ terms: [SearchTerm]) throws(StoreError) {
        rows = []
        chunks = try connection.prepareUncached(
            """
            SELECT actor, version, first, last, last_sequence, timestamp, body FROM __patina_chunks JOIN __patina_sites ON ordinal = site
            ORDER BY site, version, first, last
            """)
    }

    func next() throws(StoreError) -> [Value]? {
        while true {
            if let row = rows.popLast() { return row }
            guard let chunks, try chunks.step() else { return nil }
            guard let actor = ActorID(bytes: chunks.bytes(0)), chunks.integer(2) >= 0, chunks.integer(2) <= chunks.integer(3),
                let id = ChunkID(
                    actor: actor, version: chunks.unsigned(1), sequences: chunks.unsigned(2)...chunks.unsigned(3),
                    lastSequence: chunks.unsigned(4))
            else { throw .corrupt(message: "\(connection.name): a buffered chunk lies outside its version") }
            let chunk = Chunk(id: id, timestamp: HybridTimestamp(ntp64: chunks.unsigned(5)), body: chunks.blob(6))
            rows = try chunk.changes(of: nil, name: connection.name).reversed().map(\.bufferedRow)
        }
    }
}

/// One cell or sentinel change, as a row of `crsql_changes` or `__corro_buffered_changes`.
private struct ChangeRow {
    let table: String
    let key: [UInt8]
    let column: String
    let value: Value
    let columnVersion: UInt64
    let causalLength: UInt64
    let sequence: UInt64
    let chunk: ChunkID
    let timestamp: HybridTimestamp

    private var start: [Value] {
        [
            .text(table), .blob(key), .text(column), value, .integer(Int64(clamping: columnVersion)),
            .integer(Int64(clamping: chunk.version)), .blob(chunk.actor.bytes),
        ]
    }

    var row: [Value] { start + [.integer(Int64(clamping: causalLength)), .integer(Int64(clamping: sequence)), time] }
    var bufferedRow: [Value] { start + [.integer(Int64(clamping: sequence)), .integer(Int64(clamping: causalLength)), time] }
    private var time: Value { .text("\(timestamp.ntp64)") }
}

extension Chunk {
    /// The name that cr-sqlite gives to a sentinel.
    private static let sentinel = "-1"

    /// The changes in the chunk, ordered by sequence number.
    ///
    /// - Parameters:
    ///   - table: the table to select; nil for all.
    ///   - name: the name of the database, for errors.
    fileprivate func changes(of table: [UInt8]?, name: String) throws(StoreError) -> [ChangeRow] {
        let changeset: Changeset
        do { changeset = try ChangesetCodec.decode(body) } catch {
            throw .corrupt(message: "\(name): a chunk of version \(id.version) of \(id.actor) is damaged: \(error.reason)")
        }
        let wanted = changeset.tables.map { names in table.map { Array(names.name.utf8) == $0 } ?? true }
        var changes: [ChangeRow] = []
        for row in changeset.rows where wanted[row.table] {
            let names = changeset.tables[row.table]
            func add(_ column: String, _ value: Value, _ columnVersion: UInt64, _ sequence: UInt64) {
                changes.append(
                    ChangeRow(
                        table: names.name, key: row.key, column: column, value: value, columnVersion: columnVersion,
                        causalLength: row.causalLength, sequence: sequence, chunk: id, timestamp: timestamp))
            }
            if let sentinel = row.sentinel { add(Self.sentinel, .null, sentinel.columnVersion, sentinel.sequence) }
            for cell in row.cells { add(names.columns[cell.column], cell.value, cell.columnVersion, cell.sequence) }
        }
        return changes.sorted { $0.sequence < $1.sequence }
    }
}
