import PatinaCore

/// Writes the imported clocks, and builds the version records and key lists that they refer to, within one transaction.
///
/// Clocks arrive by row but key lists are stored by version, so the entries go through a work table that SQLite sorts.
struct ImportedVersions {
    /// The last sequence number of every imported version. cr-sqlite does not store it, and the highest surviving one differs between
    /// hosts. Chunks from two hosts combine only if they agree on it, so all use cr-sqlite's maximum.
    static let lastSequence = UInt64(Int32.max)
    /// The rows per new version, for clocks that cannot stay in their original version.
    private static let reissuedRows = 4_096

    private let replica: ReplicaState
    private let note: PreparedStatement
    /// The timestamp for versions whose time is not known.
    private let now: HybridTimestamp
    /// The complete versions, by site number.
    private(set) var complete: [IntervalSet]
    /// The new version that is being filled.
    private var reissue: Listing?
    private var nextVersion: UInt64 = 0
    private var record: [UInt8] = []

    init(_ replica: ReplicaState, complete: [IntervalSet]) throws(StoreError) {
        (self.replica, self.complete) = (replica, complete)
        now = HybridTimestamp(unixNanoseconds: replica.options.wallClock())
        try replica.connection.execute("CREATE TABLE __corro_imported (id, first, last, timestamp, table_id, is_deleted, listed)")
        note = try replica.connection.prepareUncached("INSERT INTO __corro_imported VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)")
    }

    // MARK: Rows

    /// Writes the clock of a live row, or a tombstone.
    mutating func add(_ row: CorrosionRows.Row, to table: Table) throws(StoreError) {
        let all = 0..<row.key.count
        var marks = row.marks
        marks.sort { ($0.site, $0.version, $0.sequence, $0.column ?? -1) < ($1.site, $1.version, $1.sequence, $1.column ?? -1) }
        let clock = Self.clock(causalLength: row.causalLength, &marks)
        if clock.exists {
            let hash = table.keying == .rowid ? UInt32(truncatingIfNeeded: row.key.withUnsafeBytes { keyHash($0) }) : nil
            ClockRecord.encode(table.recorded(clock), hash: hash, into: &record)
            try replica.clocks.write(table, rowid: row.rowid, row.key, all, record: record, isNew: true)
            if clock.causalLength > 1 { try replica.clocks.deleteTombstone(table, row.key, all) }
        } else if let sentinel = clock.sentinel {
            try replica.clocks.writeTombstone(table, row.key, all, causalLength: clock.causalLength, sentinel)
        }
        try note.bind(5, table.id)
        try note.bind(6, clock.exists ? 0 : 1)
        if clock.exists, table.keying != .packedKey { try note.bind(7, row.rowid) } else { try note.bind(7, blob: row.key) }
        // One entry for each run of sequence numbers, because writes to different rows may be interleaved.
        var start = 0
        for (index, mark) in marks.enumerated() {
            if index + 1 < marks.count, marks[index + 1].site == mark.site, marks[index + 1].version == mark.version,
                mark.version == 0 || marks[index + 1].sequence == mark.sequence + 1
            {
                continue
            }
            try note.bind(1, Bookkeeping.versionID(mark.site, mark.version))
            try note.bind(2, marks[start].sequence)
            try note.bind(3, mark.sequence)
            try note.bind(4, mark.timestamp)
            try note.run()
            start = index + 1
            // cr-sqlite merges versions atomically, so this one is complete regardless of the bookkeeping.
            if mark.version > 0, !complete[mark.site].contains(mark.version) { complete[mark.site].insert(mark.version) }
        }
    }

    /// - Parameter marks: a sentinel that is not a separate write is removed from it.
    private static func clock(causalLength: UInt64, _ marks: inout [CorrosionRows.Mark]) -> RowClock {
        var clock = RowClock(causalLength: causalLength)
        for mark in marks {
            guard let column = mark.column else { continue }
            clock.cells.append(
                CellClock(
                    column: column, columnVersion: mark.columnVersion, site: mark.site, version: mark.version, sequence: mark.sequence)
            )
        }
        clock.cells.sort { $0.column < $1.column }
        if let index = marks.firstIndex(where: { $0.column == nil }) {
            let mark = marks[index]
            // If a cell arrived before the resurrection of its row, cr-sqlite created a sentinel with that cell's version and sequence
            // number.
            let isDerived =
                causalLength > 1 && mark.version > 0
                && clock.cells.contains { ($0.site, $0.version, $0.sequence) == (mark.site, mark.version, mark.sequence) }
            clock.sentinel = SentinelClock(site: mark.site, version: mark.version, sequence: mark.sequence, isDerived: isDerived)
            if isDerived { marks.remove(at: index) }
        } else if causalLength > 1, let cell = marks.first {
            // The second layout does not record which write resurrected a row.
            clock.sentinel = SentinelClock(site: cell.site, version: cell.version, sequence: cell.sequence, isDerived: true)
        }
        return clock
    }

    // MARK: Versions

    /// Writes the records of all versions.
    ///
    /// Two kinds of changes could not be served to peers and move to new local versions: those of version 0, and those of a version that
    /// uses a sequence number twice. cr-sqlite reuses one after a ROLLBACK TO and when it backfills a new column. Column versions are kept,
    /// so the move overrides no later write.
    ///
    /// - Parameter isUnclean: peers may have versions of this node that the database lacks.
    mutating func finish(isUnclean: Bool, _ progress: ImportProgress) throws(StoreError) {
        let (connection, head) = (replica.connection, complete[replica.ownSite].max ?? 0)
        if head > 0 { complete[replica.ownSite].insert(1...head) }
        let facts = VersionPlan.Facts(
            actor: replica.actor, generation: 0, head: head, newest: nil, isRestored: isUnclean, wall: replica.options.wallClock())
        nextVersion = VersionPlan(facts, found: nil).floor + 1
        progress.begin("listing the rows of each version")
        try connection.execute("CREATE TABLE __corro_ambiguous (id INTEGER PRIMARY KEY)")
        try connection.execute(
            """
            INSERT OR IGNORE INTO __corro_ambiguous SELECT id FROM
                (SELECT id, first, lag(last) OVER (PARTITION BY id ORDER BY first) AS previous FROM __corro_imported)
            WHERE first <= previous OR id & \(Bookkeeping.lastVersion) = 0
            """)
        let notes = try connection.prepareUncached(
            """
            SELECT id, first, timestamp, table_id, is_deleted, listed, id IN (SELECT id FROM __corro_ambiguous) FROM __corro_imported
            ORDER BY id, first, rowid
            """)
        var listing: Listing?
        while try notes.step() {
            progress.advance()
            guard let table = replica.catalog.table(withID: notes.integer(3)) else { preconditionFailure("notes are of known tables") }
            let (site, version) = (Int(notes.unsigned(0) >> Bookkeeping.versionBits), Bookkeeping.version(ofID: notes.integer(0)))
            let row: ListedRow =
                notes.integer(4) != 0
                ? .deleted(notes.blob(5)) : table.keying == .packedKey ? .packedKey(notes.blob(5)) : .rowid(notes.integer(5))
            if notes.integer(6) != 0 {
                try move(row, of: table, site: site, version: version)
                continue
            }
            if listing?.site != site || listing?.version != version {
                try listing?.finish(lastSequence: Self.lastSequence, now: now)
                listing = Listing(connection, site: site, version: version)
            }
            try listing?.add(row, of: table, sequence: notes.unsigned(1), timestamp: notes.unsigned(2))
        }
        try listing?.finish(lastSequence: Self.lastSequence, now: now)
        try finishReissue()
    }

    /// Moves a version's changes to a row into the new version.
    private mutating func move(_ row: ListedRow, of table: Table, site: Int, version: UInt64) throws(StoreError) {
        let (clocks, own) = (replica.clocks, replica.ownSite)
        let (rowid, key): (Int64, [UInt8]) =
            switch row {
            case .rowid(let rowid): (rowid, [])
            case .packedKey(let key), .deleted(let key): (0, key)
            }
        let found: FoundClock?
        if case .deleted = row {
            found = try clocks.readTombstone(table, key, 0..<key.count).map { FoundClock($0, hash: nil) }
        } else {
            found = try clocks.readUnchecked(table, rowid: rowid, key, 0..<key.count)
        }
        guard var clock = found?.clock else { return }
        let first = reissue?.sequences ?? 0
        var next = first
        if let sentinel = clock.sentinel, sentinel.site == site, sentinel.version == version {
            clock.sentinel = SentinelClock(site: own, version: nextVersion, sequence: next, isDerived: sentinel.isDerived)
            if !sentinel.isDerived { next += 1 }
        }
        for (index, cell) in clock.cells.enumerated() where cell.site == site && cell.version == version {
            clock.cells[index] = CellClock(
                column: cell.column, columnVersion: cell.columnVersion, site: own, version: nextVersion, sequence: next)
            next += 1
        }
        // An earlier entry for this row has moved them already.
        guard next > first else { return }
        if clock.exists {
            ClockRecord.encode(table.recorded(clock), hash: found?.hash, into: &record)
            try clocks.write(table, rowid: rowid, key, 0..<key.count, record: record, isNew: false)
        } else if let sentinel = clock.sentinel {
            try clocks.writeTombstone(table, key, 0..<key.count, causalLength: clock.causalLength, sentinel)
        }
        if reissue == nil { reissue = Listing(replica.connection, site: own, version: nextVersion) }
        try reissue?.add(row, of: table, sequence: first, timestamp: 0)
        reissue?.sequences = next
        if reissue?.rows == Self.reissuedRows { try finishReissue() }
    }

    private mutating func finishReissue() throws(StoreError) {
        guard var listing = reissue else { return }
        try listing.finish(lastSequence: listing.sequences - 1, now: now)
        complete[replica.ownSite].insert(nextVersion)
        (reissue, nextVersion) = (nil, nextVersion + 1)
    }

    /// The key list of one version, whose rows come in the order of their sequence numbers.
    private struct Listing {
        private struct Entry: Hashable {
            let table: Int64
            let row: ListedRow
        }

        let site: Int
        let version: UInt64
        /// For a new version: the sequence numbers assigned so far.
        var sequences: UInt64 = 0
        private(set) var rows = 0
        private let connection: Connection
        private var pages: KeyPageWriter
        private var page = KeyListBuilder()
        private var inPage = Set<Entry>()
        private var pageStart: UInt64 = 0
        private var timestamp: UInt64 = 0

        init(_ connection: Connection, site: Int, version: UInt64) {
            (self.connection, self.site, self.version) = (connection, site, version)
            pages = KeyPageWriter(connection, site: site, version: version)
        }

        mutating func add(_ row: ListedRow, of table: Table, sequence: UInt64, timestamp: UInt64) throws(StoreError) {
            if inPage.count == KeyPages.pageRows {
                try pages.add(page, first: pageStart)
                (page, inPage, pageStart) = (KeyListBuilder(), [], sequence)
            }
            if inPage.insert(Entry(table: table.id, row: row)).inserted { page.add(row, of: table) }
            self.timestamp = max(self.timestamp, timestamp)
            rows += 1
        }

        mutating func finish(lastSequence: UInt64, now: HybridTimestamp) throws(StoreError) {
            try pages.add(page, first: pageStart)
            try Bookkeeping.insertVersion(
                connection, site: site, version: version, timestamp: timestamp == 0 ? now : HybridTimestamp(ntp64: timestamp),
                lastSequence: lastSequence, keys: pages.finish())
        }
    }
}
