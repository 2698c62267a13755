import PatinaCore

/// A virtual table whose rows are computed per actor. A condition on the actor column is answered without a scan.
final class ActorTable: VirtualTable {
    let name: String
    let columns: String
    let searchable: [SearchableColumn]
    fileprivate let actorColumn: Int
    fileprivate let clocks: ReaderClocks
    fileprivate let rows: (_ site: Int, _ actor: ActorID) throws(StoreError) -> [[Value]]

    /// - Parameter actorColumn: the index of the column that holds the actor ID.
    init(
        _ name: String, _ columns: String, actorColumn: Int = 0, _ clocks: ReaderClocks,
        rows: @escaping (_ site: Int, _ actor: ActorID) throws(StoreError) -> [[Value]]
    ) {
        self.name = name
        self.columns = columns
        self.actorColumn = actorColumn
        self.clocks = clocks
        self.rows = rows
        searchable = [SearchableColumn(index: actorColumn)]
    }

    func makeRows() -> any VirtualTableCursor { ActorRows(self) }
}

/// The cursor of `ActorTable`.
private final class ActorRows: VirtualTableCursor {
    private let table: ActorTable
    /// The remaining actors, in reverse order.
    private var sites: [(site: Int, actor: ActorID)] = []
    /// The remaining rows of the current actor, in reverse order.
    private var rows: [[Value]] = []

    init(_ table: ActorTable) { self.table = table }

    func search(_ terms: [SearchTerm]) throws(StoreError) {
        (sites, rows) = ([], [])
        let known = try table.clocks.currentSites()
        if let wanted = terms.value(of: table.actorColumn) {
            guard case .blob(let bytes) = wanted, let actor = ActorID(bytes: bytes), let site = known.ordinal(of: actor) else { return }
            sites = [(site, actor)]
        } else {
            sites = known.actors.enumerated().reversed().map { ($0.offset, $0.element) }
        }
    }

    func next() throws(StoreError) -> [Value]? {
        while rows.isEmpty {
            guard let next = sites.popLast() else { return nil }
            rows = try table.rows(next.site, next.actor).reversed()
        }
        return rows.removeLast()
    }
}

/// The virtual tables that show this node's replication progress per actor, under the names that Corrosion and cr-sqlite use.
struct ProgressTables {
    let clocks: ReaderClocks
    let notes: LedgerNotes

    private var connection: Connection { clocks.connection }

    var all: [any VirtualTable] { [versions, gaps, partialVersions, sites] }

    /// The highest complete version of each actor.
    private var versions: ActorTable {
        ActorTable("crsql_db_versions", "site_id BLOB NOT NULL, db_version INTEGER NOT NULL", clocks) {
            [connection, notes] (site, actor) throws(StoreError) in
            let highest = max(try Bookkeeping.readHighestComplete(connection, site: site), notes.unwritten(site).max ?? 0)
            return highest > 0 ? [[.blob(actor.bytes), .integer(Int64(clamping: highest))]] : []
        }
    }

    /// The versions below the highest one that are entirely missing, except for numbers that their actor skipped.
    private var gaps: ActorTable {
        ActorTable("__corro_bookkeeping_gaps", "actor_id BLOB NOT NULL, start INTEGER NOT NULL, end INTEGER NOT NULL", clocks) {
            [self] (site, actor) throws(StoreError) in
            guard let entry = try entry(site, actor) else { return [] }
            let isOwn = try Bookkeeping.readMeta(connection, "site") == Int64(site)
            return notes.missing(entry, of: actor, isOwn: isOwn).ranges.map {
                [.blob(actor.bytes), .integer(Int64(clamping: $0.lowerBound)), .integer(Int64(clamping: $0.upperBound))]
            }
        }
    }

    /// The received sequence numbers of versions that are not merged yet.
    private var partialVersions: ActorTable {
        let columns = """
            site_id BLOB NOT NULL, db_version INTEGER NOT NULL, start_seq INTEGER NOT NULL, end_seq INTEGER NOT NULL,
            last_seq INTEGER NOT NULL, ts TEXT NOT NULL
            """
        return ActorTable("__corro_seq_bookkeeping", columns, clocks) { [self] (site, actor) throws(StoreError) in
            guard let entry = try entry(site, actor) else { return [] }
            var rows: [[Value]] = []
            for (version, partial) in entry.partials {
                let time = try Bookkeeping.readBuffered(connection, site: site, actor: actor, version...version, withBodies: false)
                    .first?.chunk.timestamp.ntp64
                for range in partial.received.ranges {
                    rows.append([
                        .blob(actor.bytes), .integer(Int64(clamping: version)), .integer(Int64(clamping: range.lowerBound)),
                        .integer(Int64(clamping: range.upperBound)), .integer(Int64(clamping: partial.lastSequence)), .text("\(time ?? 0)"),
                    ])
                }
            }
            return rows
        }
    }

    /// The actors with cr-sqlite's ordinals, in which 0 is this node.
    private var sites: ActorTable {
        ActorTable("crsql_site_id", "site_id BLOB NOT NULL, ordinal INTEGER PRIMARY KEY", clocks) {
            [connection] (site, actor) throws(StoreError) in
            let own = Int(try Bookkeeping.readMeta(connection, "site") ?? 0)
            return [[.blob(actor.bytes), .integer(Self.ordinal(of: site, own: own))]]
        }
    }

    /// The number that cr-sqlite would give to one of the store's sites.
    static func ordinal(of site: Int, own: Int) -> Int64 { Int64(site == own ? 0 : site < own ? site + 1 : site) }

    private func entry(_ site: Int, _ actor: ActorID) throws(StoreError) -> LedgerEntry? {
        var ledger = VersionLedger()
        try ledger.read(actor, site: site, from: connection)
        for range in notes.unwritten(site).ranges { ledger.apply(.completed(actor, versions: range)) }
        return ledger[actor]
    }
}
