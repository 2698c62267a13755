import CSQLite
import PatinaCore

/// Writes the archived values of a dropped column into the column that a revert has added. They are ordinary replicated writes.
///
/// The jobs are rows of `__patina_restores`, so they resume after a crash.
struct ColumnRestorer {
    struct Job {
        let rowid: Int64
        let table: String
        /// The ids of the dropped column and of the new one.
        let source: String
        let target: String
        /// The packed key after which the job resumes.
        let cursor: [UInt8]?
    }

    static let table = "__patina_restores"
    /// The most rows that one background step writes.
    static let stepRows = 500

    let replica: ReplicaState

    private var connection: Connection { replica.connection }

    static func createTable(_ connection: Connection) throws(StoreError) {
        try connection.execute(
            "CREATE TABLE \(table) (id INTEGER PRIMARY KEY, table_id TEXT NOT NULL, source TEXT NOT NULL, target TEXT NOT NULL, "
                + "cursor BLOB)")
        try connection.makeGuards(table)
    }

    func add(table: String, source: String, target: String) throws(StoreError) {
        let values = [table, source, target].map(quotedText).joined(separator: ", ")
        try connection.execute("INSERT INTO \(Self.table) (table_id, source, target) VALUES (\(values))")
    }

    func jobs() throws(StoreError) -> [Job] {
        guard replica.catalog.isShared else { return [] }
        let rows = try connection.prepareUncached("SELECT id, table_id, source, target, cursor FROM \(Self.table) ORDER BY id")
        var jobs: [Job] = []
        while try rows.step() {
            jobs.append(
                Job(
                    rowid: rows.integer(0), table: rows.text(1), source: rows.text(2), target: rows.text(3),
                    cursor: rows.isNull(4) ? nil : rows.blob(4)))
        }
        return jobs
    }

    /// The values reach the archive with the rebuild that removes the dropped column.
    func isReady(_ job: Job, _ declarations: SchemaDeclarations) -> Bool {
        guard declarations.table(id: job.table)?.column(id: job.target) != nil else { return true }
        guard let current = replica.catalog.table(onWire: job.table)?.declaration else { return false }
        return current.column(id: job.source) == nil && current.column(id: job.target) != nil
    }

    /// By packed key, the winners among the writes that the drop had not seen.
    typealias UnseenValues = [[UInt8]: CellChange]

    /// Restores the next values inside the open, capturing transaction. A cell that was written since the revert is kept.
    ///
    /// - Parameter unseen: loses the values that an archived one beats.
    /// - Returns: the number of values that were left out, mostly because their rows no longer exist under the same key.
    @discardableResult
    func step(_ job: Job, unseen: inout UnseenValues) throws(StoreError) -> Int {
        var (next, skipped): ([Value]?, Int) = (nil, 0)
        let archive = ColumnArchive(connection)
        if let table = replica.catalog.table(onWire: job.table), let entry = try archive.find(table: table.id, column: job.source) {
            let portion = try archive.read(entry, after: job.cursor.flatMap { try? PackedKey.decode($0) }, limit: Self.stepRows)
            let seen = try replica.discards()[Discard.Subject(table: job.table, column: job.source)]?.seen
            let target = table.wireColumnNumbers[job.target]
            var rows: [(key: [Value], value: Value)] = []
            for row in portion.rows {
                if let current = try clock(of: row.key, in: table) {
                    guard belongs(row, to: current, of: table, seen: seen) else {
                        skipped += 1
                        continue
                    }
                    if current.cells.contains(where: { $0.column == target }) { continue }
                }
                if !unseen.isEmpty, case let key = PackedKey.encode(row.key), let rival = unseen[key] {
                    if rival.beats(row.value, columnVersion: row.clock?.cell.columnVersion ?? 0) { continue }
                    unseen[key] = nil
                }
                rows.append((row.key, row.value))
            }
            skipped += try write(rows, to: job.target, of: table).count
            next = portion.next
        }
        if let next {
            try connection.execute(
                "UPDATE \(Self.table) SET cursor = \(Value.blob(PackedKey.encode(next)).literal) WHERE id = \(job.rowid)")
        } else {
            try connection.execute("DELETE FROM \(Self.table) WHERE id = \(job.rowid)")
        }
        return skipped
    }

    /// Whether an archived value belongs to the present incarnation of its row.
    ///
    /// - Parameter seen: nil for a drop of release 0.5.0.
    private func belongs(_ row: ColumnArchive.Row, to current: RowClock, of table: Table, seen: VersionSets?) -> Bool {
        if let archived = row.clock {
            guard archived.causalLength == current.causalLength else { return false }
            // Only the collection of a tombstone could make a causal length repeat.
            if table.retention == nil { return true }
        }
        guard let seen, let insertion = current.sentinel else { return true }
        return seen[replica.sites.actors[insertion.site]]?.contains(insertion.version) == true
    }

    /// The values that the drop had not seen and whose rows still exist, and the versions that this node cannot restore.
    func unseenValues(_ job: Job) throws(StoreError) -> (
        values: UnseenValues, writes: [(key: [UInt8], version: ActorVersion)], failed: Set<ActorVersion>
    ) {
        var (values, writes, failed) = (UnseenValues(), [(key: [UInt8], version: ActorVersion)](), Set<ActorVersion>())
        try UnseenWrites(replica: replica).scan { discard, write, changeset throws(StoreError) in
            guard discard.subject == Discard.Subject(table: job.table, column: job.source) else { return true }
            guard let table = replica.catalog.table(onWire: job.table),
                replica.ledger.isComplete(write.version.actor, write.version.version),
                let row = changeset?.rows.first, let cell = row.cells.first, let key = try? PackedKey.decode(row.key),
                key.count == table.keyColumns.count
            else {
                failed.insert(write.version)
                return true
            }
            guard try clock(of: key, in: table)?.causalLength == row.causalLength else { return true }
            if values[row.key]?.beats(cell.value, columnVersion: cell.columnVersion) != true { values[row.key] = cell }
            writes.append((row.key, write.version))
            return true
        }
        return (values, writes, failed)
    }

    /// Writes the unseen values that are left after the job's last step. Returns the keys of those that the table rejects.
    func restore(_ unseen: UnseenValues, of job: Job, inOrder keys: [[UInt8]]) throws(StoreError) -> Set<[UInt8]> {
        guard let table = replica.catalog.table(onWire: job.table) else { return Set(keys) }
        var left = unseen
        let rows = keys.compactMap { key in left.removeValue(forKey: key).map { (key: key, value: $0.value) } }
        let rejected = try write(rows.map { ((try? PackedKey.decode($0.key)) ?? [], $0.value) }, to: job.target, of: table)
        return Set(rejected.map { rows[$0].key })
    }

    /// Nil if there is no such row.
    private func clock(of key: [Value], in table: Table) throws(StoreError) -> RowClock? {
        let find = try table.statements(.findRow)
        defer { find.reset() }
        for (offset, value) in key.enumerated() { try find.bind(Int32(offset + 1), value) }
        guard try find.step() else { return nil }
        let packed = PackedKey.encode(key)
        return try replica.clocks.read(table, rowid: find.integer(0), packed, 0..<packed.count, hash: nil)
    }

    /// Returns the positions of the rows that were not updated.
    private func write(_ rows: [(key: [Value], value: Value)], to id: String, of table: Table) throws(StoreError)
        -> [Int]
    {
        guard let number = table.wireColumnNumbers[id] else { return Array(rows.indices) }
        let column = quoted(table.columns[number].name)
        let key = table.keyColumns.enumerated().map { "\(quoted($1.name)) = ?\($0 + 2)" }.joined(separator: " AND ")
        // As in a merge, a value that the table rejects today must not stop the others.
        let update = try connection.prepareUncached(
            "UPDATE OR IGNORE \(quoted(table.name)) SET \(column) = ?1 WHERE \(key)")
        replica.context.updates = nil
        var missed: [Int] = []
        for (position, row) in rows.enumerated() {
            try update.bind(1, row.value)
            for (offset, value) in row.key.enumerated() { try update.bind(Int32(offset + 2), value) }
            replica.context.phase = .user
            defer { replica.context.phase = .own }
            try update.run()
            if sqlite3_changes64(connection.handle) == 0 { missed.append(position) }
        }
        if let violation = replica.context.excess ?? replica.context.buffer.violation { throw violation }
        return missed
    }
}

extension CellChange {
    /// The rule of `Merge` for two writes of one cell.
    fileprivate func beats(_ other: Value, columnVersion version: UInt64) -> Bool {
        columnVersion == version ? value.mergeOrdering(to: other) == .greater : columnVersion > version
    }
}
