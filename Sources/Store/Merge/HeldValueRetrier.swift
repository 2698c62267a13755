import PatinaCore

/// Retries held values and rows, the replicated writes that the local table rejected, when the table may accept them: after a table
/// rebuild, and in background passes.
struct HeldValueRetrier {
    let replica: ReplicaState

    private var connection: Connection { replica.connection }
    private var catalog: Catalog { replica.catalog }
    private var clocks: ClockTables { replica.clocks }

    /// Held rows and values that are retried in one transaction.
    private var heldRetryRows: Int { replica.crashGuard.policy.isIsolating ? 1 : MaintenanceStep.rows }

    // MARK: For the rebuild of a table

    /// Holds the original values of columns whose type has changed, where the new column converts or rejects them. Nodes then converge
    /// regardless of the order in which they change the type.
    ///
    /// It must run in the schema transaction, after the catalog has the new table and before any other write to it.
    /// - Parameters:
    ///   - columns: the replicated non-key columns that both tables have.
    ///   - old: the name of the discarded table, whose rows have the same rowids or keys.
    func holdConversions(of columns: [String], from old: String, in table: Table) throws(StoreError) {
        let numbers = columns.compactMap { table.columnNumbers[$0] }
        guard !numbers.isEmpty, let shape = try connection.shape(of: old) else { return }
        // Values that were already held are the originals, unlike what the old table showed. They are kept, and applied at the end.
        var again = try heldKeys(of: numbers, in: table, after: [], limit: -1)
        let keys = table.keyColumns.map { quoted($0.name) }
        let oldRowid = table.keying == .rowidAlias ? keys[0] : shape.rowidName ?? "rowid"
        let rowid = table.keying == .rowidAlias ? keys[0] : table.rowidName
        let isSameRow = table.keying == .packedKey ? keys.map { "o.\($0) = n.\($0)" } : ["o.\(oldRowid) = n.\(rowid)"]
        let names = numbers.map { quoted(table.columns[$0].name) }
        let differs = names.map { name in
            // SQL cannot distinguish -0.0 from the 0.0 that a REAL column stores for it, so zeros are compared below.
            """
            typeof(o.\(name)) <> typeof(n.\(name)) OR +o.\(name) COLLATE BINARY IS NOT +n.\(name)
            OR (typeof(o.\(name)) = 'real' AND +o.\(name) = 0)
            """
        }
        let list = [table.keying == .packedKey ? "0" : "n.\(rowid)"] + keys.map { "n.\($0)" } + names.flatMap { ["o.\($0)", "n.\($0)"] }
        let rows = try connection.prepareUncached(
            """
            SELECT \(list.joined(separator: ", ")) FROM \(quoted(old)) AS o JOIN \(quoted(table.name)) AS n
            ON \(isSameRow.joined(separator: " AND ")) WHERE \(differs.joined(separator: " OR "))
            """)
        let cells = HeldCells(clocks: clocks)
        while try rows.step() {
            var key: [UInt8] = [UInt8(keys.count)]
            for offset in keys.indices { rows.appendKeyColumn(Int32(1 + offset), to: &key) }
            let hash = key.withUnsafeBytes { keyHash($0) }
            guard let clock = try clocks.read(table, rowid: rows.integer(0), key, 0..<key.count, hash: hash) else { continue }
            let held = try cells.read(table, key: key)
            for (offset, number) in numbers.enumerated() {
                let position = clock.position(of: number)
                guard position.isPresent, !held.contains(where: { $0.isOf(clock.cells[position.index]) }) else { continue }
                let (before, after) = (rows.value(Int32(1 + keys.count + 2 * offset)), rows.value(Int32(2 + keys.count + 2 * offset)))
                if before.isIdentical(to: after) { continue }
                try cells.hold(before, of: clock.cells[position.index], in: table, key: key, reason: nil)
                // The default may replace a rejected value or be the converted value. Applying it again shows which.
                if after.isIdentical(to: table.columns[number].defaultValue ?? .null) { again.append(key) }
            }
        }
        for key in again { try reapplyHeld(of: key, in: table) }
    }

    /// Applies the held values of some columns again, after their type, their constraints or an index changed.
    ///
    /// It must run inside a transaction, after the catalog has the changed table.
    func reapplyHeld(table: Table, columns: [String]) throws(StoreError) {
        guard table.mayHaveHeld else { return }
        let numbers = columns.compactMap { table.columnNumbers[$0] }
        var last: [UInt8] = []
        while true {
            let keys = try heldKeys(of: numbers, in: table, after: last, limit: MaintenanceStep.rows)
            for key in keys { try reapplyHeld(of: key, in: table) }
            guard let end = keys.last else { return }
            last = end
        }
    }

    /// The keys of the rows that have held values in these columns, in order.
    /// - Parameter limit: -1 for all.
    private func heldKeys(of columns: [Int], in table: Table, after last: [UInt8], limit: Int) throws(StoreError) -> [[UInt8]] {
        guard table.mayHaveHeld else { return [] }
        let numbers = columns.map { "\(table.recordNumbers?[$0] ?? $0)" }.joined(separator: ", ")
        let statement = try connection.prepareUncached(
            """
            SELECT DISTINCT key FROM __patina_held WHERE table_id = ?1 AND key > ?2 AND number IN (\(numbers)) ORDER BY key LIMIT \(limit)
            """)
        try statement.bind(1, table.id)
        try statement.bind(2, blob: last)
        var keys: [[UInt8]] = []
        while try statement.step() { keys.append(statement.blob(0)) }
        return keys
    }

    /// Applies a row's held values again, and deletes those that have been overwritten.
    /// - Parameter onlyWaiting: skips a row that has only converted values, since it already shows them.
    private func reapplyHeld(of key: [UInt8], in table: Table, onlyWaiting: Bool = false) throws(StoreError) {
        guard replica.crashGuard.admit(GuardedWork(table: table.wireID, key: key)) else { return }
        let cells = HeldCells(clocks: clocks)
        try cells.dropRetired(of: table, key: key)
        let held = try cells.read(table, key: key)
        var current: [HeldCell] = []
        defer { replica.context.setCapturing(true) }
        replica.context.stopCapturing()
        if let (rowid, values, clock) = try row(of: key, in: table) {
            current = held.filter { $0.isCurrent(in: clock) }
            if current.contains(where: { !onlyWaiting || $0.reason != nil }) {
                replica.tally?.isIncomplete = true
                let written = try RowValues(clocks: clocks, table: table, rowid: rowid, key: values).written(clock, held: current)
                try RowSettlement(clocks: clocks, table: table, rowid: rowid, key: values, packedKey: key)
                    .settle(clock, written: written, held: current)
            }
        }
        for cell in held where !current.contains(where: { $0.column == cell.column }) {
            try cells.drop(cell.column, of: table, key: key)
        }
        replica.crashGuard.suspend()
    }

    private func row(of key: [UInt8], in table: Table) throws(StoreError) -> (rowid: Int64, values: [Value], clock: RowClock)? {
        guard let values = try? KeyFit.values(key, in: table), !values.isEmpty else { return nil }
        let find = try table.statements(.findRow)
        for offset in values.indices { try find.bind(Int32(offset + 1), values[offset]) }
        defer { find.reset() }
        guard try find.step() else { return nil }
        let rowid = find.integer(0)
        guard let clock = try clocks.readUnchecked(table, rowid: rowid, key, 0..<key.count)?.clock else { return nil }
        return (rowid, values, clock)
    }

    // MARK: In maintenance

    /// Retries the next few held rows or values. Returns the new position, or nil at the end of the pass.
    func retryHeld(_ cursor: HeldCursor, _ backlog: MergeBacklog, _ owner: some TransactionOwner) throws(StoreError) -> HeldCursor? {
        var cursor = cursor
        if let last = cursor.row {
            let rows = try HeldRows(clocks: clocks).read(behind: last, atMost: heldRetryRows)
            cursor.row = rows.last.map { ($0.site, $0.version, Int64($0.sequence)) }
            guard !rows.isEmpty else { return cursor }
            var batch = ApplyBatch(backlog, usesSavepoints: true)
            try owner.write(changesMemory: true) { () throws(StoreError) in
                replica.context.stopCapturing()
                for row in rows where row.isWaiting || !cursor.hasOnlyWaiting { try batch.retry(row) }
                try batch.mergeWaitingUpdates()
                replica.context.setCapturing(true)
            }
            if catalog.isSearchDue { (replica.schemaWork.mayHaveCleanup, catalog.isSearchDue) = (true, false) }
            return cursor
        }
        if cursor.hasOnlyWaiting { return nil }
        let statement = try connection.statement(
            """
            SELECT DISTINCT table_id, key FROM __patina_held
            WHERE \(cursor.isThorough ? "" : "reason IS NOT NULL AND ")(table_id, key) > (?1, ?2)
            ORDER BY table_id, key LIMIT \(heldRetryRows)
            """)
        try statement.bind(1, cursor.value.table)
        try statement.bind(2, blob: cursor.value.key)
        var found: [(table: Int64, key: [UInt8])] = []
        while try statement.step() { found.append((statement.integer(0), statement.blob(1))) }
        guard let end = found.last else { return nil }
        cursor.value = end
        try owner.write(changesMemory: true) { () throws(StoreError) in
            for (id, key) in found {
                guard let table = catalog.table(withID: id) else {
                    try HeldCells(clocks: clocks).drop(table: id, key: key)
                    continue
                }
                try reapplyHeld(of: key, in: table, onlyWaiting: cursor.isThorough)
            }
        }
        return cursor
    }
}

extension ApplyBatch {
    /// Merges a held row if the table now accepts it, and it need not wait for an insert.
    mutating func retry(_ kept: HeldRows.Kept, nothingIsMissing: Bool = false) throws(StoreError) {
        source = kept.isWaiting ? .retry(nothingIsMissing: nothingIsMissing) : .group
        guard replica.crashGuard.admit(GuardedWork(table: kept.table.name, key: kept.change.key)) else { return }
        let rows = HeldRows(clocks: replica.clocks)
        guard
            let stored = try Bookkeeping.readVersion(
                replica.connection, site: kept.site, kept.version, actor: replica.sites.actors[kept.site]),
            let id = ChunkID(
                actor: stored.actor, version: kept.version, sequences: 0...stored.lastSequence, lastSequence: stored.lastSequence)
        else { return }
        do throws(MergeFailure) {
            var assembled = AssembledVersion()
            try assembled.add(kept.changeset, of: id, catalog: replica.catalog, isWhole: false)
            guard let row = assembled.rows.first else { return try inStore { () throws(StoreError) in try rows.drop(kept) } }
            // An older release held deletions with a `HashedKey`, which can now be merged.
            guard !row.key.isEmpty || (row.change.causalLength & 1 == 0 && HashedKey.isOne(row.change.key)) else {
                // No table can have a NULL key. Older releases wrote such keys by mistake, and their writers send the rows again
                // (`UnsentRows`).
                if KeyFit.hasNull(row.change.key) { try inStore { () throws(StoreError) in try rows.drop(kept) } }
                return
            }
            try withSavepoint { (batch: inout ApplyBatch) throws(MergeFailure) in
                var merger = batch.merger(for: stored.timestamp, site: kept.site, version: kept.version)
                try merger.merge(row.change, into: row.table, key: row.key, existence: row.existence)
                guard merger.heldRows == 0 else { return }
                try batch.inStore { () throws(StoreError) in
                    try rows.drop(kept)
                    if !merger.keys.isEmpty { try KeyPages.add(merger.keys.finish(), to: stored, kept.change, batch.replica.connection) }
                }
                batch.replica.context.recorder?.endVersion(stored.actor, kept.version)
            }
        } catch {
            if case .store(let error) = error { throw error }
            // The row stays held. If the merge refuses it, it no longer waits for an insert, and the status reports it.
            guard kept.isWaiting, case .constraint(let reason, _) = error else { return }
            try rows.replaceReason(of: kept, by: reason)
        }
    }
}
