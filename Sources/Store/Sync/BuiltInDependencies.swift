import PatinaCore

/// Finds the *mixed* versions, which wrote both built-in and other tables, that a reduced version of built-in tables may need
/// (`docs/internals/anti-entropy.md`, "Built-in tables").
///
/// It follows the rows of a version to the other versions that wrote them, and those to their rows in turn. Where it cannot follow, the
/// version needs every mixed one of those tables.
struct BuiltInDependencies {
    private struct Writer: Hashable {
        let site: Int
        let version: UInt64
    }

    /// What the rows of one version show.
    private struct Links {
        var needs: [MixedVersionName] = []
        var writers: [Writer] = []
        var tables: [Int] = []
    }

    /// The most versions that it follows from one version and in all, and the most names that it lists.
    private static let (linkLimit, versionLimit, nameLimit) = (64, 256, 16)

    private let clocks: ClockTables
    /// The id of each of `BuiltInTableNames.all`, and those of the tables that exist.
    private let ids: [Int64?]
    let tables: [Int64]
    /// Never iterated.
    private var known: [Writer: Links] = [:]

    init(_ clocks: ClockTables) {
        (self.clocks, ids) = (clocks, BuiltInTableNames.all.map { clocks.catalog.table(named: $0)?.id })
        tables = ids.compactMap(\.self)
    }

    mutating func needs(of stored: StoredVersion) throws(StoreError) -> [MixedVersionName] {
        let first = Writer(site: stored.site, version: stored.version)
        var (needs, tables, open, visited) = ([MixedVersionName](), [Int](), [first], Set([first]))
        while let writer = open.popLast() {
            let links = try links(of: writer)
            needs += links.needs.filter { !needs.contains($0) }
            tables += links.tables.filter { !tables.contains($0) }
            open += links.writers.filter { visited.insert($0).inserted }
            guard visited.count <= Self.versionLimit, needs.count <= Self.nameLimit else { return tables.map { .write(table: $0) } }
        }
        return needs
    }

    /// The names under which other versions may need a mixed one.
    func names(ofMixed stored: StoredVersion) throws(StoreError) -> [MixedVersionName] {
        let (tables, rows) = (builtInTables(of: stored), try rows(of: stored))
        let deleted = tables.filter { table in rows?.contains { $0.table == table && $0.clock?.causalLength != 1 } ?? true }
        return [.written(stored.timestamp)] + tables.map { .write(table: $0) } + deleted.map { .deletion(table: $0) }
    }

    private mutating func links(of writer: Writer) throws(StoreError) -> Links {
        if let links = known[writer] { return links }
        var links = Links()
        let actor = clocks.sites.actors[writer.site]
        if let stored = try Bookkeeping.readVersion(clocks.connection, site: writer.site, writer.version, actor: actor) {
            let isMixed = (try? KeyList.tables(stored.keys, in: clocks.catalog))?.allSatisfy(tables.contains) != true
            links = isMixed ? Links(needs: [.written(stored.timestamp)]) : try readLinks(of: stored)
        }
        known[writer] = links
        return links
    }

    private func readLinks(of stored: StoredVersion) throws(StoreError) -> Links {
        var links = Links(tables: builtInTables(of: stored))
        let unfollowed = Links(needs: links.tables.map { .write(table: $0) }, tables: links.tables)
        guard let rows = try rows(of: stored) else { return unfollowed }
        for (table, clock) in rows {
            // Nothing says which version has deleted a row that is gone.
            if clock == nil, !links.needs.contains(.deletion(table: table)) { links.needs.append(.deletion(table: table)) }
            var writers = clock?.cells.map { Writer(site: $0.site, version: $0.version) } ?? []
            if let sentinel = clock?.sentinel { writers.append(Writer(site: sentinel.site, version: sentinel.version)) }
            for writer in writers where writer.site < clocks.sites.count && !links.writers.contains(writer) { links.writers.append(writer) }
            guard links.writers.count <= Self.linkLimit else { return unfollowed }
        }
        return links
    }

    private func builtInTables(of stored: StoredVersion) -> [Int] {
        ((try? KeyList.tables(stored.keys, in: clocks.catalog)) ?? tables).compactMap { ids.firstIndex(of: $0) }
    }

    /// The clocks of a version's rows in built-in tables. One is nil if its row is gone, and the result is if there are too many.
    private func rows(of stored: StoredVersion) throws(StoreError) -> [(table: Int, clock: RowClock?)]? {
        var listed: [(table: Int64, row: ListedRow)] = []
        let id = Bookkeeping.versionID(stored.site, stored.version)
        let isRead: Void? = try? KeyPages.forEachRow(clocks.connection, id: id, keys: stored.keys, in: clocks.catalog) { table, row in
            if listed.count <= KeyPages.rowLimit, tables.contains(table) { listed.append((table, row)) }
        }
        guard isRead != nil, listed.count <= KeyPages.rowLimit else { return nil }
        var found: [(table: Int, clock: RowClock?)] = []
        for (id, row) in listed {
            guard let table = clocks.catalog.table(withID: id), let place = ids.firstIndex(of: id) else { continue }
            switch row {
            case .deleted(let key): found.append((place, try clocks.readTombstone(table, key, 0..<key.count)))
            case .rowid(let rowid): found.append((place, try clocks.readUnchecked(table, rowid: rowid, [], 0..<0)?.clock))
            case .packedKey(let key): found.append((place, try clocks.readUnchecked(table, rowid: 0, key, 0..<key.count)?.clock))
            }
        }
        return found
    }
}
