import CSQLite
import Glibc
import PatinaCore

/// Two databases with one identity: somebody has copied a machine, or a file. Both give out the same version numbers, so that nobody asks
/// the one for what the other has. When they meet, each writes what it wrote since the copy under new numbers, and the one that started
/// later takes a new identity for that.
extension Store {
    /// Until a database that could not part from its copy, for want of room say, is asked again. Meanwhile rows differ between nodes.
    public static let partingPause = Duration.seconds(5)

    /// What has come of a `Parting`.
    package enum Parted: Sendable {
        /// The process has to start anew.
        case identityGivenUp
        /// For the node's copy of the ledger; none when nothing was left to be given a new number.
        case renumbered([LedgerChange])
    }

    /// Does what the node has decided. After an error it is to be asked again, `partingPause` later.
    package func part(_ parting: Parting) throws(StoreError) -> Parted {
        switch parting.step {
        case .giveUpIdentity:
            try giveUpIdentity(above: parting.floor)
            return .identityGivenUp
        case .renumber:
            let version = try reissue(above: parting.floor, copy: parting.copy)
            if version != nil, catalog.hasPauses {
                // There may be a second one.
                let ranges = ledger[actor]?.complete.ranges.filter { $0.upperBound > parting.floor } ?? []
                return .renumbered(ranges.map { .completed(actor, versions: $0) })
            }
            return .renumbered(version.map { [.completed(actor, versions: $0...$0)] } ?? [])
        }
    }

    /// Notes that this database has to take a new identity when it is opened next.
    ///
    /// - Parameter floor: versions of its actor above this one were written since the copy.
    public func giveUpIdentity(above floor: UInt64) throws(StoreError) {
        try checkUsable()
        // It comes from a peer, which may say anything.
        let floor = min(floor, Bookkeeping.lastVersion - 1)
        try write { () throws(StoreError) in
            try Bookkeeping.writeMeta(connection, Twin.floorKey, Int64(clamping: floor))
            try Bookkeeping.writeMeta(connection, Twin.leftAtKey, Int64(clamping: life.startedAt))
        }
    }

    /// Gives what this actor wrote in versions above `floor`, and what still stands of it, a version of its own far above all that
    /// the twin can have used.
    ///
    /// - Parameter copy: when the twin's process was started; done once for each, and again for a lower floor, because several may have
    ///   been started in one millisecond. Nil: done by every call.
    /// - Returns: the version; nil when nothing was left.
    public func reissue(above floor: UInt64, copy: UInt64? = nil) throws(StoreError) -> UInt64? {
        try checkUsable()
        if let copy {
            let key = "\(Twin.copyKeyPrefix)\(copy)"
            if let done = try Bookkeeping.readMeta(connection, key), done <= Int64(clamping: floor) { return nil }
            let version = try reissue(above: floor)
            // Last: without this the next process does it again, which is no harm. The version is there, so it must be told.
            do throws(StoreError) {
                try write { () throws(StoreError) in try Bookkeeping.writeMeta(connection, key, Int64(clamping: floor)) }
            } catch {
                if error.isFatal { throw error }
            }
            return version
        }
        let floor = min(floor, Bookkeeping.lastVersion - 1)
        try numbers.leap(heard: ledger.head(of: actor), wall: options.wallClock())
        return try reissue(site: ownSite, above: floor)
    }

    /// The same for versions of the former identity, if the database has just taken a new one. They are asked for again: the twin's are
    /// others.
    func reissueFormerVersions() throws(StoreError) {
        guard let site = try Bookkeeping.readMeta(connection, Twin.formerSiteKey),
            let floor = try Bookkeeping.readMeta(connection, Twin.formerFloorKey)
        else { return }
        _ = try reissue(site: Int(site), above: UInt64(clamping: floor))
        try write(changesMemory: true) { () throws(StoreError) in
            let (first, last) = (
                Bookkeeping.versionID(Int(site), UInt64(clamping: floor) + 1), Bookkeeping.versionID(Int(site), Bookkeeping.lastVersion)
            )
            for table in ["__patina_versions", "__patina_key_pages"] {
                try connection.execute("DELETE FROM \(table) WHERE id BETWEEN \(first) AND \(last)")
            }
            try connection.execute("DELETE FROM __patina_ledger WHERE site = \(site) AND first > \(floor)")
            try connection.execute("UPDATE __patina_ledger SET last = \(floor) WHERE site = \(site) AND last > \(floor)")
            for table in ["__patina_chunks", "__patina_waiting"] {
                try connection.execute("DELETE FROM \(table) WHERE site = \(site) AND version > \(floor)")
            }
            try connection.execute("DELETE FROM __patina_meta WHERE key IN ('\(Twin.formerSiteKey)', '\(Twin.formerFloorKey)')")
        }
        try reloadMemory()
    }

    private func reissue(site: Int, above floor: UInt64) throws(StoreError) -> UInt64? {
        let rows = try listedRows(of: site, above: floor)
        guard let switches = catalog.table(named: PauseSwitches.table)?.id else { return try reissue(rows, of: site, above: floor) }
        // Pauses are known by having a version to themselves.
        let first = try reissue(rows.filter { $0.table == switches }, of: site, above: floor)
        return try reissue(rows.filter { $0.table != switches }, of: site, above: floor) ?? first
    }

    private func reissue(_ rows: [(table: Int64, row: ListedRow)], of site: Int, above floor: UInt64) throws(StoreError) -> UInt64? {
        guard !rows.isEmpty else { return nil }
        let version = try write(changesMemory: true) { () throws(StoreError) -> UInt64? in
            context.stopCapturing()
            defer { context.setCapturing(true) }
            try clocks.fold()
            var writer = Reissue(store: self, site: site, floor: floor, version: try nextVersion())
            for (id, row) in rows {
                if let table = catalog.table(withID: id) { try writer.write(row, of: table) }
            }
            guard writer.sequence > 0 else { return nil }
            var stored = StoredVersion(
                actor: actor, site: ownSite, version: writer.version, timestamp: clock.tick(wall: options.wallClock()),
                lastSequence: writer.sequence - 1, keys: writer.keys.finish())
            if writer.keys.rowCount > KeyPages.rowLimit { stored.keys = try KeyPages.write(stored, clocks: clocks) }
            try Bookkeeping.insertVersion(
                connection, site: ownSite, version: stored.version, timestamp: stored.timestamp, lastSequence: stored.lastSequence,
                keys: stored.keys)
            overlay.took(Bookkeeping.versionID(ownSite, stored.version), logBytes: nil)
            return stored.version
        }
        try reloadMemory()
        return version
    }

    /// The rows that versions of a site list, each once, in the order in which they were written.
    private func listedRows(of site: Int, above floor: UInt64) throws(StoreError) -> [(table: Int64, row: ListedRow)] {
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
}

/// Names in `__patina_meta`.
enum Twin {
    /// While it is there, the next opening takes a new identity.
    static let floorKey = "twin_floor"
    /// What that opening has left to do.
    static let formerSiteKey = "former_site"
    static let formerFloorKey = "former_floor"
    /// What stays of it, for whoever kept the identity.
    static let leftSiteKey = "left_site"
    static let leftFloorKey = "left_floor"
    static let leftAtKey = "left_at"
    /// Stands before the time when a copy's process was started that this database has parted from.
    static let copyKeyPrefix = "copy_"
    /// Which file on which host the database is, and where its versions went on when it came there; with a number behind it, where it was
    /// before.
    static let homeKey = "home"
    static let homeFloorKey = "home_floor"

    static func key(_ name: String, _ place: Int) -> String { place == 0 ? name : "\(name)_\(place)" }

    /// An identity like `drawn` that is greater than the former one. Of two that wrote the same the greater actor is remembered: where that
    /// were the former one, a write would stay under a number that the twin has given to something else, and be offered to nobody.
    static func identity(_ drawn: ActorID, above former: ActorID) -> ActorID {
        let taken = former.bytes
        guard drawn < former, let index = taken.firstIndex(where: { $0 < .max }) else { return drawn }
        var bytes = drawn.bytes
        bytes.replaceSubrange(..<index, with: taken[..<index])
        bytes[index] = taken[index] + 1 + bytes[index] % (.max - taken[index])
        return ActorID(bytes: bytes) ?? drawn
    }

    /// The identity that the database has given up; nil when it always had its own.
    static func former(_ connection: Connection, _ sites: SiteTable) throws(StoreError) -> FormerIdentity? {
        guard let site = try Bookkeeping.readMeta(connection, leftSiteKey), let floor = try Bookkeeping.readMeta(connection, leftFloorKey),
            let startedAt = try Bookkeeping.readMeta(connection, leftAtKey), (0..<Int64(sites.count)).contains(site)
        else { return nil }
        return FormerIdentity(actor: sites.actors[Int(site)], floor: UInt64(clamping: floor), startedAt: UInt64(clamping: startedAt))
    }

    /// Tells a file from its copies: a hash of its inode and the host's name; nil where there is no file.
    static func home(_ connection: Connection) -> Int64? {
        guard let path = sqlite3_db_filename(connection.handle, "main") else { return nil }
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        var name = [UInt8](repeating: 0, count: 256)
        name.withUnsafeMutableBytes { buffer in
            if let start = buffer.baseAddress { _ = gethostname(start.assumingMemoryBound(to: CChar.self), buffer.count - 1) }
        }
        var hasher = Fingerprint.Hasher(seed: 0x686F_6D65)
        hasher.combine(UInt64(status.st_dev))
        hasher.combine(UInt64(status.st_ino))
        for byte in name.prefix(while: { $0 != 0 }) { hasher.combine(UInt64(byte)) }
        return Int64(hasher.finish().low >> 1)
    }
}

/// Writes clocks anew under another version. Their column versions stay, so that whatever was written after them wins as before; the new
/// version wins where the old one is, because its actor, or its number, is greater.
private struct Reissue {
    let store: Store
    let site: Int
    let floor: UInt64
    let version: UInt64
    private(set) var keys = KeyListBuilder()
    /// The next sequence number.
    private(set) var sequence: UInt64 = 0

    init(store: Store, site: Int, floor: UInt64, version: UInt64) {
        (self.store, self.site, self.floor, self.version) = (store, site, floor, version)
    }

    private mutating func next() -> UInt64 {
        defer { sequence += 1 }
        return sequence
    }

    /// Under a new identity the new number says nothing about the former ones.
    private func isAmbiguous(_ site: Int, _ version: UInt64) -> Bool {
        site == self.site && version > floor && (site != store.ownSite || version < self.version)
    }

    mutating func write(_ row: ListedRow, of table: Table) throws(StoreError) {
        switch row {
        case .deleted(let key):
            guard let found = try store.clocks.readTombstone(table, key, 0..<key.count), let sentinel = found.sentinel,
                isAmbiguous(sentinel.site, sentinel.version)
            else { return }
            let new = SentinelClock(site: store.ownSite, version: version, sequence: next())
            try store.clocks.writeTombstone(table, key, 0..<key.count, causalLength: found.causalLength, new)
            key.withUnsafeBytes { keys.addDeleted(table, key: $0) }
        case .rowid(let rowid): try writeLive(table, rowid: rowid, key: [])
        case .packedKey(let key): try writeLive(table, rowid: 0, key: key)
        }
    }

    private mutating func writeLive(_ table: Table, rowid: Int64, key: [UInt8]) throws(StoreError) {
        guard let found = try store.clocks.readUnchecked(table, rowid: rowid, key, 0..<key.count) else { return }
        var clock = found.clock
        let before = sequence
        if let sentinel = clock.sentinel, !sentinel.isDerived, isAmbiguous(sentinel.site, sentinel.version) {
            // The row was made, or brought back, here. To do that once more would undo what others write into it at this moment.
            clock.sentinel = SentinelClock(site: store.ownSite, version: version, sequence: next())
        }
        for index in clock.cells.indices where isAmbiguous(clock.cells[index].site, clock.cells[index].version) {
            reissue(&clock.cells[index])
        }
        guard sequence > before else { return }
        var record: [UInt8] = []
        ClockRecord.encode(table.recorded(clock), hash: found.hash, into: &record)
        try store.clocks.write(table, rowid: rowid, key, 0..<key.count, record: record, isNew: false)
        key.withUnsafeBytes { keys.addRow(table, rowid: rowid, key: $0) }
    }

    private mutating func reissue(_ cell: inout CellClock) {
        cell = CellClock(
            column: cell.column, columnVersion: cell.columnVersion, site: store.ownSite, version: version, sequence: next())
    }
}
