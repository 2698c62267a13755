import PatinaCore

/// Finds the *mixed* versions, which wrote both built-in and other tables, that a reduced version of built-in tables may need
/// (`docs/internals/anti-entropy.md`, "Built-in tables").
///
/// It follows the rows of a version to the other versions that wrote them, and those to their rows in turn.
struct BuiltInDependencies {
    /// A version that is connected with more versions, or with more mixed ones, may need any mixed version.
    private static let (versionLimit, mixedLimit) = (256, 8)

    private let clocks: ClockTables
    /// The ids of the built-in tables.
    let tables: [Int64]
    /// The results so far, by version ID.
    private var known: [Int64: [MixedVersionName]] = [:]

    init(_ clocks: ClockTables) {
        (self.clocks, tables) = (clocks, BuiltInTableNames.all.compactMap { clocks.catalog.table(named: $0)?.id })
    }

    mutating func needs(of stored: StoredVersion) throws(StoreError) -> [MixedVersionName] {
        let first = Bookkeeping.versionID(stored.site, stored.version)
        if let result = known[first] { return result }
        var (needs, open, visited) = ([MixedVersionName](), [stored], [first])
        while let version = open.popLast(), !needs.contains(.any) {
            guard let rows = try rows(of: version), visited.count <= Self.versionLimit, needs.count <= Self.mixedLimit else {
                needs = [.any]
                break
            }
            if rows.contains(where: { $0 == nil }), !needs.contains(.anyWithDeletion) { needs.append(.anyWithDeletion) }
            for clock in rows.compactMap(\.self) {
                for (site, number) in clock.cells.map({ ($0.site, $0.version) }) + (clock.sentinel.map { [($0.site, $0.version)] } ?? []) {
                    let id = Bookkeeping.versionID(site, number)
                    guard !visited.contains(id), site < clocks.sites.count else { continue }
                    visited.append(id)
                    if let result = known[id] {
                        needs += result.filter { !needs.contains($0) }
                        continue
                    }
                    guard let other = try Bookkeeping.readVersion(clocks.connection, site: site, number, actor: clocks.sites.actors[site])
                    else { continue }
                    let isMixed = (try? KeyList.tables(other.keys, in: clocks.catalog))?.allSatisfy(tables.contains) != true
                    if isMixed { needs.append(.written(other.timestamp)) } else { open.append(other) }
                }
            }
        }
        if needs.contains(.any) || needs.count > Self.mixedLimit { needs = [.any] }
        // The versions that it has led to need no more than it does, but they may need less.
        for id in needs.isEmpty ? visited : [first] { known[id] = needs }
        return needs
    }

    /// Whether a mixed version may have deleted or replaced a row of a built-in table.
    func mayHaveDeleted(_ stored: StoredVersion) throws(StoreError) -> Bool {
        try rows(of: stored)?.contains { $0?.causalLength != 1 } ?? true
    }

    /// The clocks of a version's rows in built-in tables. One is nil if its row is gone, and all are if there are too many.
    private func rows(of stored: StoredVersion) throws(StoreError) -> [RowClock?]? {
        var listed: [(table: Int64, row: ListedRow)] = []
        let id = Bookkeeping.versionID(stored.site, stored.version)
        let isRead: Void? = try? KeyPages.forEachRow(clocks.connection, id: id, keys: stored.keys, in: clocks.catalog) { table, row in
            if listed.count <= KeyPages.rowLimit, tables.contains(table) { listed.append((table, row)) }
        }
        guard isRead != nil, listed.count <= KeyPages.rowLimit else { return nil }
        var found: [RowClock?] = []
        for (id, row) in listed {
            guard let table = clocks.catalog.table(withID: id) else { continue }
            switch row {
            case .deleted(let key): found.append(try clocks.readTombstone(table, key, 0..<key.count))
            case .rowid(let rowid): found.append(try clocks.readUnchecked(table, rowid: rowid, [], 0..<0)?.clock)
            case .packedKey(let key): found.append(try clocks.readUnchecked(table, rowid: 0, key, 0..<key.count)?.clock)
            }
        }
        return found
    }
}
