import PatinaCore

/// The progress of one pass of the `TombstoneCollector`.
struct TombstonePass {
    /// The last table and key that were examined, and how many tombstones of that table this pass has removed.
    var place: (table: Int64, key: [UInt8], removed: Int) = (.min, [], 0)
    /// Versions are missing, but fewer than in the last pass. They may be old, and would be refused once tombstones are collected.
    let areGapsShrinking: Bool
    /// Invalid rules. They are reported at the end, so that the other tables are still processed.
    var faults: [String] = []
}

/// Garbage-collects tombstones that are older than their table's retention, in short steps.
///
/// The position of a pass is kept in memory only, so an interrupted pass starts over.
struct TombstoneCollector {
    /// When a store with tombstone rules was opened, in nanoseconds since 1970.
    var openedAt: Int64
    /// Nil between two passes.
    private var currentPass: TombstonePass?
    /// How many versions were missing when the last pass began; `UInt64.max` when none was.
    private var missingVersions = UInt64.max

    init(openedAt: Int64 = 0) { self.openedAt = openedAt }

    /// Examines the next few tombstones, and removes the expired ones. Returns false at the end of a pass.
    mutating func step(_ backlog: MergeBacklog, _ catchUp: CatchUpRecord, _ owner: some TransactionOwner) throws(StoreError) -> Bool {
        let replica = backlog.replica
        // Deferred versions and waiting updates are not merged yet, and may have to lose against any of the tombstones.
        guard replica.options.forgetsDeletions, backlog.deferred.versions + replica.catalog.held.waiting == 0,
            !replica.schemaWork.hasRefused
        else { return false }
        var pass = currentPass ?? beginPass(replica)
        var budget = MaintenanceStep.rows
        // The order of ids stays valid when a table is dropped between two steps.
        for table in replica.catalog.tables.sorted(by: { $0.id < $1.id }) where table.id >= pass.place.table {
            guard let retention = table.retention else { continue }
            // Old versions that arrive after a tombstone is collected would be refused permanently.
            if replica.options.awaitsCatchUp ? catchUp.isCatchingUp(retention: retention.duration, replica.options) : pass.areGapsShrinking
            {
                continue
            }
            if table.id > pass.place.table { pass.place = (table.id, [], 0) }
            do throws(StoreError) {
                budget -= try collect(table, retention, &pass, limit: budget, replica, owner)
            } catch {
                guard case .statementRefused(let fault, _) = error else { throw error }
                pass.faults.append(fault)
            }
            guard budget > 0 else {
                currentPass = pass
                return true
            }
        }
        currentPass = nil
        guard pass.faults.isEmpty else { throw .statementRefused(message: pass.faults.joined(separator: "; "), sql: "") }
        return false
    }

    private mutating func beginPass(_ replica: ReplicaState) -> TombstonePass {
        let missing =
            replica.ledger.mayHaveGaps ? replica.ledger.actors.reduce(UInt64(0)) { $0 &+ (replica.ledger[$1]?.gaps.count ?? 0) } : 0
        // A permanent gap must not block collection forever.
        var pass = TombstonePass(areGapsShrinking: missing > 0 && missing < missingVersions)
        missingVersions = missing > 0 ? missing : .max
        for rule in replica.options.tombstoneRules where replica.catalog.tables(configuredAs: rule.table).isEmpty {
            pass.faults.append("a tombstone rule names table \(rule.table), but there is no such table")
        }
        return pass
    }

    /// When the store was first opened with a rule for this table, in nanoseconds since 1970.
    private func beginningOfRule(of table: Table, _ replica: ReplicaState, _ owner: some TransactionOwner) throws(StoreError) -> Int64 {
        let key = CollectedTombstones.key(table, "since")
        if let stored = try Bookkeeping.readMeta(replica.connection, key) { return stored }
        let since = openedAt
        try owner.write(changesMemory: false) { () throws(StoreError) in
            replica.context.setCapturing(false)
            try Bookkeeping.writeMeta(replica.connection, key, since)
            replica.context.setCapturing(true)
        }
        return since
    }

    /// Returns the number of tombstones examined, which is below `limit` at the end of the table.
    private func collect(
        _ table: Table, _ retention: TableRetention, _ pass: inout TombstonePass, limit: Int, _ replica: ReplicaState,
        _ owner: some TransactionOwner
    ) throws(StoreError) -> Int {
        // The filter is compiled even without tombstones, so that a mistake is reported early.
        let isChosen = try retention.filter?.chooser(replica.connection)
        let allowance = (retention.isByRule ? replica.options.tombstonesPerPass ?? .max : .max) - pass.place.removed
        // This is read first, because it records the beginning of a new rule, which a doubt about the clock must not postpone.
        let since = retention.isByRule ? try beginningOfRule(of: table, replica, owner) : nil
        guard let now = replica.trustedTime(for: retention.duration) else { return 0 }
        let window = TombstoneWindow(retention: retention.duration, at: TombstoneWindow.Times(wall: now))
        // A rule reaches the hosts one by one. Hosts without it do not mark insertions, so collecting now could make their writes be
        // refused.
        if let since, since >= window.wall - window.retention { return 0 }
        guard table.mayHaveTombstones, allowance > 0 else { return 0 }
        let statement = try replica.connection.prepareUncached(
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
            // The overlay may have a newer state.
            let current = try replica.clocks.readTombstone(table, last, 0..<last.count)?.sentinel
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
            try owner.write(changesMemory: false) { () throws(StoreError) in
                replica.context.setCapturing(false)
                for key in old { try replica.clocks.deleteTombstone(table, key, 0..<key.count) }
                try window.noteCollected(replica.connection, table, length: length, newest: newest)
                replica.context.setCapturing(true)
            }
        }
        pass.place = (table.id, last, pass.place.removed + old.count)
        return count
    }
}
