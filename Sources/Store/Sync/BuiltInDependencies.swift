import PatinaCore

/// Finds the versions of built-in tables whose missing cells may be in a version that also wrote other tables
/// (`docs/internals/anti-entropy.md`, "Built-in tables").
struct BuiltInDependencies {
    /// A longer chain of versions that have overwritten each other counts as dependent.
    private static let depthLimit = 16

    private let clocks: ClockTables
    /// The ids of the built-in tables.
    let tables: [Int64]
    /// The results so far, by version ID.
    private var known: [Int64: Bool] = [:]

    init(_ clocks: ClockTables) {
        (self.clocks, tables) = (clocks, BuiltInTableNames.all.compactMap { clocks.catalog.table(named: $0)?.id })
    }

    mutating func isDependent(_ stored: StoredVersion, depth: Int = 0) throws(StoreError) -> Bool {
        let id = Bookkeeping.versionID(stored.site, stored.version)
        if let result = known[id] { return result }
        let result = try examine(stored, depth: depth)
        known[id] = result
        return result
    }

    private mutating func examine(_ stored: StoredVersion, depth: Int) throws(StoreError) -> Bool {
        guard depth < Self.depthLimit, !KeyPages.isHead(stored.keys), let writers = try writers(ofRowsOf: stored) else { return true }
        for (site, version) in writers where site != stored.site || version != stored.version {
            guard site < clocks.sites.count,
                let other = try Bookkeeping.readVersion(clocks.connection, site: site, version, actor: clocks.sites.actors[site]),
                (try? KeyList.tables(other.keys, in: clocks.catalog))?.allSatisfy(tables.contains) == true
            else { return true }
            if other.timestamp > stored.timestamp, try isDependent(other, depth: depth + 1) { return true }
        }
        return false
    }

    /// The versions that the rows of a version consist of. Nil if a row is gone, because nothing says which version has deleted it.
    private func writers(ofRowsOf stored: StoredVersion) throws(StoreError) -> [(site: Int, version: UInt64)]? {
        var rows: [(table: Int64, row: ListedRow)] = []
        guard (try? KeyList.forEach(stored.keys, in: clocks.catalog, { rows.append(($0, $1)) })) != nil else { return nil }
        var writers: [(site: Int, version: UInt64)] = []
        for (id, row) in rows {
            guard let table = clocks.catalog.table(withID: id), let clock = try clock(of: row, in: table) else { return nil }
            for writer in clock.cells.map({ ($0.site, $0.version) }) + (clock.sentinel.map { [($0.site, $0.version)] } ?? [])
            where writers.last.map({ $0 != writer }) ?? true {
                writers.append(writer)
            }
        }
        return writers
    }

    private func clock(of row: ListedRow, in table: Table) throws(StoreError) -> RowClock? {
        switch row {
        case .deleted(let key): return try clocks.readTombstone(table, key, 0..<key.count)
        case .rowid(let rowid): return try clocks.readUnchecked(table, rowid: rowid, [], 0..<0)?.clock
        case .packedKey(let key): return try clocks.readUnchecked(table, rowid: 0, key, 0..<key.count)?.clock
        }
    }
}
