import PatinaCore

/// Where a pass over the tombstones stands.
struct TombstonePass {
    /// The table and key behind which tombstones have not been looked at, and how many of that table this pass has removed.
    var place: (table: Int64, key: [UInt8], removed: Int) = (.min, [], 0)
    /// Versions are missing, and fewer than at the last pass: they may be old, and would be refused once something is forgotten.
    let areGapsShrinking: Bool
    /// Rules that cannot be followed. Told at the end, so that the other tables have their turn.
    var faults: [String] = []
}

extension Store {
    /// Looks at some tombstones and removes those whose deletions are older than the retention of their table.
    func collectTombstones() throws(StoreError) -> Bool {
        // Versions that wait for a schema have arrived, and are not merged: they may have to lose against any of the tombstones.
        guard options.forgetsDeletions, waiting.versions == 0, !upkeepState.hasRefused else { return false }
        var pass = maintenance.tombstones ?? beginTombstonePass()
        var budget = Self.maintenanceRows
        // In the order of their ids; a table that is gone meanwhile is simply not met.
        for table in catalog.tables.sorted(by: { $0.id < $1.id }) where table.id >= pass.place.table {
            guard let retention = table.retention else { continue }
            // Older versions that arrive after a deletion is forgotten would be refused for good.
            if options.awaitsCatchUp ? isCatchingUp(retention: retention.duration) : pass.areGapsShrinking { continue }
            if table.id > pass.place.table { pass.place = (table.id, [], 0) }
            do throws(StoreError) {
                budget -= try collect(table, retention, &pass, limit: budget)
            } catch {
                guard case .statementRefused(let fault, _) = error else { throw error }
                pass.faults.append(fault)
            }
            guard budget > 0 else {
                maintenance.tombstones = pass
                return true
            }
        }
        maintenance.tombstones = nil
        guard pass.faults.isEmpty else { throw .statementRefused(message: pass.faults.joined(separator: "; "), sql: "") }
        return false
    }

    private func beginTombstonePass() -> TombstonePass {
        let missing = ledger.mayHaveGaps ? ledger.actors.reduce(UInt64(0)) { $0 &+ (ledger[$1]?.gaps.count ?? 0) } : 0
        // A gap that stays must not keep all tombstones for ever.
        var pass = TombstonePass(areGapsShrinking: missing > 0 && missing < maintenance.missingVersions)
        maintenance.missingVersions = missing > 0 ? missing : .max
        for rule in options.tombstoneRules where catalog.table(named: rule.table) == nil {
            pass.faults.append("deletions of table \(rule.table) are to be forgotten, but there is no such table")
        }
        return pass
    }

    /// When the store was first opened with a rule for this table, in nanoseconds since 1970.
    private func beginningOfRule(of table: Table) throws(StoreError) -> Int64 {
        let key = CollectedTombstones.key(table, "since")
        if let stored = try Bookkeeping.readMeta(connection, key) { return stored }
        let since = maintenance.openedAt
        try write { () throws(StoreError) in
            context.setCapturing(false)
            try Bookkeeping.writeMeta(connection, key, since)
            context.setCapturing(true)
        }
        return since
    }

    /// Returns how many tombstones it looked at: fewer than `limit` when the table is through.
    private func collect(_ table: Table, _ retention: TableRetention, _ pass: inout TombstonePass, limit: Int) throws(StoreError) -> Int {
        // Before there is a tombstone, so that a mistake is told early.
        let isChosen = try retention.filter?.chooser(connection)
        let allowance = (retention.isByRule ? options.tombstonesPerPass ?? .max : .max) - pass.place.removed
        let window = TombstoneWindow(retention: retention.duration, at: TombstoneWindow.Times(wall: options.wallClock()))
        // Hosts get a rule one by one. Those without it mark no insertions, so their writes may be refused once something is forgotten.
        if retention.isByRule, try beginningOfRule(of: table) >= window.wall - window.retention { return 0 }
        guard table.mayHaveTombstones, allowance > 0 else { return 0 }
        let statement = try connection.prepareUncached(
            """
            SELECT t.key, t.length, v.timestamp, t.site, t.version FROM \(quoted(table.tombstoneTable)) AS t
            LEFT JOIN __patina_versions AS v ON v.id = (t.site << \(Bookkeeping.versionBits)) | t.version
            WHERE t.key > ?1 ORDER BY t.key LIMIT ?2
            """)
        try statement.bind(1, blob: pass.place.key)
        try statement.bind(2, limit)
        var (count, last) = (0, pass.place.key)
        var old: [[UInt8]] = []
        var (length, newest): (UInt64, Int64) = (0, 0)
        while old.count < allowance, try statement.step() {
            count += 1
            last = statement.blob(0)
            guard !statement.isNull(2) else { continue }
            let timestamp = HybridTimestamp(ntp64: statement.unsigned(2))
            guard timestamp.unixNanoseconds < window.wall - window.retention else { continue }
            // What is not folded yet may know better.
            let current = try clocks.readTombstone(table, last, 0..<last.count)?.sentinel
            guard let current, current.site == Int(statement.integer(3)), current.version == statement.unsigned(4) else { continue }
            let deletion = TombstoneFilter.Deletion(
                length: statement.unsigned(1), site: current.site, version: current.version, sequence: current.sequence,
                timestamp: timestamp)
            if let isChosen, try !isChosen(last, deletion) { continue }
            old.append(last)
            length = max(length, deletion.length)
            newest = max(newest, timestamp.unixNanoseconds)
        }
        statement.reset()
        if !old.isEmpty {
            try write { () throws(StoreError) in
                context.setCapturing(false)
                for key in old { try clocks.deleteTombstone(table, key, 0..<key.count) }
                try window.noteCollected(connection, table, length: length, newest: newest)
                context.setCapturing(true)
            }
        }
        pass.place = (table.id, last, pass.place.removed + old.count)
        return count
    }
}

/// What is known of the tombstones of a table that were removed.
struct CollectedTombstones {
    /// The greatest causal length among them; 0: none was removed.
    var length: UInt64 = 0
    /// When the newest of the deletions happened, in nanoseconds since 1970.
    var newest: Int64 = 0

    init(of table: Table, _ connection: Connection) throws(StoreError) {
        if let stored = try Bookkeeping.readMeta(connection, Self.key(table, "length")) { length = UInt64(bitPattern: stored) }
        if let stored = try Bookkeeping.readMeta(connection, Self.key(table, "newest")) { newest = stored }
    }

    static func key(_ table: Table, _ what: String) -> String { "collected-\(what)-\(table.id)" }
}
