import PatinaCore

/// Rewrites what a node has written since its database was cloned as a new version, whose number the clone cannot have used.
///
/// Its methods run inside the caller's transaction.
struct VersionReissuer {
    let replica: ReplicaState

    private var connection: Connection { replica.connection }
    private var catalog: Catalog { replica.catalog }
    private var clocks: ClockTables { replica.clocks }

    /// Returns the new version, or nil when all of the rows have been overwritten since.
    func reissue(_ rows: [(table: Int64, row: ListedRow)], of site: Int, above floor: UInt64) throws(StoreError) -> UInt64? {
        replica.context.stopCapturing()
        defer { replica.context.setCapturing(true) }
        try clocks.flushOverlay()
        var writer = Reissue(replica: replica, site: site, floor: floor, version: try replica.nextVersion())
        for (id, row) in rows {
            if let table = catalog.table(withID: id) { try writer.write(row, of: table) }
        }
        guard writer.sequence > 0 else { return nil }
        var stored = StoredVersion(
            actor: replica.actor, site: replica.ownSite, version: writer.version,
            timestamp: replica.clock.tick(wall: replica.options.wallClock()),
            lastSequence: writer.sequence - 1, keys: writer.keys.finish())
        if writer.keys.rowCount > KeyPages.rowLimit { stored.keys = try KeyPages.write(stored, clocks: clocks) }
        try Bookkeeping.insertVersion(
            connection, site: replica.ownSite, version: stored.version, timestamp: stored.timestamp, lastSequence: stored.lastSequence,
            keys: stored.keys)
        replica.overlay.took(Bookkeeping.versionID(replica.ownSite, stored.version), logBytes: nil)
        return stored.version
    }

    /// The rows that versions of a site list, each once, in the order in which they were written.
    func listedRows(of site: Int, above floor: UInt64) throws(StoreError) -> [(table: Int64, row: ListedRow)] {
        var lists: [(id: Int64, keys: [UInt8])] = []
        let versions = try connection.prepareUncached("SELECT id, keys FROM __patina_versions WHERE id BETWEEN ?1 AND ?2 ORDER BY id")
        try versions.bind(1, Bookkeeping.versionID(site, floor + 1))
        try versions.bind(2, Bookkeeping.versionID(site, Bookkeeping.lastVersion))
        while try versions.step() { lists.append((versions.integer(0), versions.blob(1))) }
        var rows: [(table: Int64, row: ListedRow)] = []
        var known: [Int64: Set<ListedRow>] = [:]
        for (id, keys) in lists {
            try KeyPages.forEachRow(connection, id: id, keys: keys, in: catalog) { table, row in
                if known[table, default: []].insert(row).inserted { rows.append((table, row)) }
            }
        }
        return rows
    }

    /// Deletes the versions that this database wrote under its previous identity, so that sync fetches the clone's in their place.
    func forgetVersions(of site: Int64, above floor: Int64) throws(StoreError) {
        let (first, last) = (
            Bookkeeping.versionID(Int(site), UInt64(clamping: floor) + 1), Bookkeeping.versionID(Int(site), Bookkeeping.lastVersion)
        )
        for table in ["__patina_versions", "__patina_key_pages"] {
            try connection.execute("DELETE FROM \(table) WHERE id BETWEEN \(first) AND \(last)")
        }
        try connection.execute("DELETE FROM __patina_ledger WHERE site = \(site) AND first > \(floor)")
        try connection.execute("UPDATE __patina_ledger SET last = \(floor) WHERE site = \(site) AND last > \(floor)")
        for table in ["__patina_chunks", "__patina_waiting", "__patina_held_rows"] {
            try connection.execute("DELETE FROM \(table) WHERE site = \(site) AND version > \(floor)")
        }
        try connection.execute(
            "DELETE FROM __patina_meta WHERE key IN ('\(CloneRecord.previousSiteKey)', '\(CloneRecord.previousFloorKey)')")
    }
}

/// Rewrites row clocks under a new version. Column versions are unchanged, so later writes win as before. The new version beats the old one
/// on peers, because its actor or its number is greater.
private struct Reissue {
    let replica: ReplicaState
    let site: Int
    let floor: UInt64
    let version: UInt64
    private(set) var keys = KeyListBuilder()
    /// The next sequence number.
    private(set) var sequence: UInt64 = 0

    init(replica: ReplicaState, site: Int, floor: UInt64, version: UInt64) {
        (self.replica, self.site, self.floor, self.version) = (replica, site, floor, version)
    }

    private mutating func next() -> UInt64 {
        defer { sequence += 1 }
        return sequence
    }

    /// Whether the clone may have used this version number too. Under a new identity, the new number is unrelated to the old ones.
    private func isAmbiguous(_ site: Int, _ version: UInt64) -> Bool {
        site == self.site && version > floor && (site != replica.ownSite || version < self.version)
    }

    mutating func write(_ row: ListedRow, of table: Table) throws(StoreError) {
        switch row {
        case .deleted(let key):
            guard let found = try replica.clocks.readTombstone(table, key, 0..<key.count), let sentinel = found.sentinel,
                isAmbiguous(sentinel.site, sentinel.version)
            else { return }
            let new = SentinelClock(site: replica.ownSite, version: version, sequence: next())
            try replica.clocks.writeTombstone(table, key, 0..<key.count, causalLength: found.causalLength, new)
            key.withUnsafeBytes { keys.addDeleted(table, key: $0) }
        case .rowid(let rowid): try writeLive(table, rowid: rowid, key: [])
        case .packedKey(let key): try writeLive(table, rowid: 0, key: key)
        }
    }

    private mutating func writeLive(_ table: Table, rowid: Int64, key: [UInt8]) throws(StoreError) {
        guard let found = try replica.clocks.readUnchecked(table, rowid: rowid, key, 0..<key.count) else { return }
        var clock = found.clock
        let before = sequence
        if let sentinel = clock.sentinel, !sentinel.isDerived, isAmbiguous(sentinel.site, sentinel.version) {
            // The row was inserted here. The causal length stays, since raising it would undo concurrent updates from other nodes.
            clock.sentinel = SentinelClock(site: replica.ownSite, version: version, sequence: next())
        }
        for index in clock.cells.indices where isAmbiguous(clock.cells[index].site, clock.cells[index].version) {
            reissue(&clock.cells[index])
        }
        guard sequence > before else { return }
        var record: [UInt8] = []
        ClockRecord.encode(table.recorded(clock), hash: found.hash, into: &record)
        try replica.clocks.write(table, rowid: rowid, key, 0..<key.count, record: record, isNew: false)
        key.withUnsafeBytes { keys.addRow(table, rowid: rowid, key: $0) }
    }

    private mutating func reissue(_ cell: inout CellClock) {
        cell = CellClock(
            column: cell.column, columnVersion: cell.columnVersion, site: replica.ownSite, version: version, sequence: next())
    }
}
