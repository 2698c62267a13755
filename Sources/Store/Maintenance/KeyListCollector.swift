import CSQLite
import PatinaCore

/// Deletes the key lists (the lists of touched rows) of versions that later versions have completely overwritten. Such a version is served
/// as empty from then on.
///
/// The position of a pass is kept in memory only, so an interrupted pass starts over.
struct KeyListCollector {
    /// The last version that was examined, and how many rows of the next one were.
    private var position: (id: Int64, rows: Int) = (-1, 0)

    /// Examines the next few versions. Returns false at the end of a pass.
    mutating func step(_ replica: ReplicaState, _ owner: some TransactionOwner) throws(StoreError) -> Bool {
        var budget = MaintenanceStep.rows
        var superseded: [Int64] = []
        let statement = try replica.connection.statement(
            "SELECT id, timestamp, last_sequence, keys FROM __patina_versions WHERE id > ?1 ORDER BY id LIMIT ?2")
        try statement.bind(1, position.id)
        try statement.bind(2, budget)
        var isAtEnd = true
        while try statement.step() {
            guard budget > 0 else {
                statement.reset()
                isAtEnd = false
                break
            }
            let id = statement.integer(0)
            let site = Int(id >> Int64(Bookkeeping.versionBits))
            let version = Bookkeeping.version(ofID: id)
            // An actor's newest version is kept for its timestamp, and an unflushed version because it has the only copy of its clocks.
            let isFlushed = site != replica.ownSite || id <= replica.overlay.flushed
            if isFlushed, site < replica.sites.count, replica.ledger.head(of: replica.sites.actors[site]) != version {
                let stored = StoredVersion(
                    actor: replica.sites.actors[site], site: site, version: version,
                    timestamp: HybridTimestamp(ntp64: statement.unsigned(1)),
                    lastSequence: statement.unsigned(2), keys: statement.blob(3))
                switch try isSuperseded(stored, from: position.rows, budget: &budget, replica) {
                case .yes: superseded.append(id)
                case .no: break
                case .unknown(let rows):
                    statement.reset()
                    position.rows = rows
                    try remove(superseded, replica, owner)
                    return true
                }
            }
            budget -= 1
            position = (id, 0)
        }
        try remove(superseded, replica, owner)
        if isAtEnd, budget > 0 {
            position = (-1, 0)
            return false
        }
        return true
    }

    private enum Superseded {
        case yes, no
        /// The budget ran out after this many rows, or at this sequence number of a paged version. All rows so far are overwritten.
        case unknown(rows: Int)
    }

    private func isSuperseded(_ stored: StoredVersion, from first: Int, budget: inout Int, _ replica: ReplicaState) throws(StoreError)
        -> Superseded
    {
        if replica.catalog.listsLost(stored.keys) { return .no }
        if KeyPages.isHead(stored.keys) { return try isSupersededPage(stored, from: first, budget: &budget, replica) }
        var listed: [(table: Int64, row: ListedRow)] = []
        let last = first + max(1, budget)
        var count = 0
        do {
            try KeyList.forEach(stored.keys, in: replica.catalog) { table, row in
                if count >= first, count < last { listed.append((table, row)) }
                count += 1
            }
        } catch {
            // `verify` reports the damaged list.
            return .no
        }
        budget -= listed.count
        var part = KeyListBuilder()
        for entry in listed {
            guard let table = replica.catalog.table(withID: entry.table) else { return .no }
            part.add(entry.row, of: table)
        }
        var rest = stored
        rest.keys = part.finish()
        // A thin version is not empty for a node that still has the dropped column. `VersionRows` accounts for that.
        let thin =
            try ThinVersions.areThere(replica.connection) ? ThinVersions(replica.connection, site: stored.site, stored.version) : .none
        guard try VersionRows(rest, clocks: replica.clocks, thin: thin).isEmpty else { return .no }
        return count > last ? .unknown(rows: last) : .yes
    }

    /// The same for a paged version, one page at a time. `first` is a sequence number.
    private func isSupersededPage(_ stored: StoredVersion, from first: Int, budget: inout Int, _ replica: ReplicaState) throws(StoreError)
        -> Superseded
    {
        guard let page = try KeyPages.page(replica.connection, stored, holding: UInt64(first)) else { return .no }
        budget -= KeyPages.pageRows
        var part = stored
        part.keys = page.keys
        guard try VersionRows(part, clocks: replica.clocks, thin: nil, within: page.sequences).isEmpty else { return .no }
        if page.sequences.upperBound < stored.lastSequence { return .unknown(rows: Int(page.sequences.upperBound) + 1) }
        do {
            guard try ThinVersions(replica.connection, site: stored.site, stored.version).omitted(stored, in: replica.catalog).isEmpty
            else { return .no }
        } catch let error as StoreError {
            throw error
        } catch {
            return .no
        }
        return .yes
    }

    /// Deletes the versions' rows. Their ranges are written first, since completeness can no longer be derived from the rows.
    private func remove(_ versions: [Int64], _ replica: ReplicaState, _ owner: some TransactionOwner) throws(StoreError) {
        guard !versions.isEmpty else { return }
        try replica.writeRanges(owner) { () throws(StoreError) in
            try replica.unwritten.writeOwn(replica.rangeTarget)
            if replica.unwritten.foundByRow > 0 { try replica.unwritten.writeFoundByRows(replica.rangeTarget) }
            let delete = try replica.connection.statement("DELETE FROM __patina_versions WHERE id = ?1")
            for id in versions {
                try delete.bind(1, id)
                try delete.run()
                try KeyPages.delete(replica.connection, id: id)
            }
        }
    }
}
