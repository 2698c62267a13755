import PatinaCore

/// Gives the columns that a revert has declared again their values, inside the revert's transaction.
struct ColumnRevert {
    private let replica: ReplicaState
    private let runner: DDLRunner
    private let drop: SchemaHistoryEntry
    private let acceptsGaps: Bool

    private var restorer: ColumnRestorer { ColumnRestorer(replica: replica) }

    init(_ replica: ReplicaState, _ runner: DDLRunner, of drop: SchemaHistoryEntry, acceptsGaps: Bool) {
        (self.replica, self.runner, self.drop, self.acceptsGaps) = (replica, runner, drop, acceptsGaps)
    }

    /// Returns the notices.
    func restore(_ columns: [RestoredColumn]) throws(StoreError) -> [String] {
        let declarations = try replica.declarations()
        var restored: [RestoredColumn] = []
        for column in columns {
            guard let table = replica.catalog.table(onWire: column.table),
                let declared = declarations.table(id: column.table)?.column(id: column.to), declared.generated == nil
            else { continue }
            try checkValues(of: column, named: declared.name, in: table)
            guard try replica.size(of: table) != .empty else { continue }
            try restorer.add(table: column.table, source: column.from, target: column.to)
            restored.append(column)
        }
        // Peers then get a column together with its values, so that none of their writes can precede the old value.
        var notices = try runner.rebuild(BytewiseSet(restored.map(\.table)).sorted())
        for column in restored { notices += try restoreValues(of: column) }
        return notices
    }

    private func checkValues(of column: RestoredColumn, named name: String, in table: Table) throws(StoreError) {
        func refusal(_ text: String) -> StoreError {
            StoreError(StoreErrorDetail(.unsupported, table: table.name, column: name), "this node \(text)")
        }
        let subject = Discard.Subject(table: column.table, column: column.from)
        if !acceptsGaps, replica.options.sharedSchema.mutant != .archivesTrusted, try replica.discards()[subject] != nil,
            try Bookkeeping.readMeta(replica.connection, subject.completeArchiveKey) == nil
        {
            throw refusal(
                "may lack values of column \(table.name).\(name), because it did not have all writes when the column was dropped. "
                    + "Revert on \(drop.author), which dropped it, or use --force to restore the values that this node has")
        }
        guard try replica.size(of: table) != .empty, table.wireColumnNumbers[column.from] == nil,
            try ColumnArchive(replica.connection).find(table: table.id, column: column.from) == nil
        else { return }
        throw refusal(
            "has no values of column \(table.name).\(name): the retention has expired, or it had no rows when the column was dropped. "
                + "Revert on a node that had them, or add the column again with ALTER TABLE")
    }

    /// Whether another step leaves room in the transaction for the unseen values and the records.
    private var hasRoom: Bool {
        let buffer = replica.context.buffer
        return buffer.events.count + ColumnRestorer.stepRows < replica.options.largestTransaction / 10 * 9
            && buffer.size < min(QueryMemory.largestChange, CaptureBuffer.sizeLimit) / 4
    }

    private func restoreValues(of column: RestoredColumn) throws(StoreError) -> [String] {
        func job() throws(StoreError) -> ColumnRestorer.Job? {
            try restorer.jobs().first { $0.table === column.table && $0.target === column.to }
        }
        guard let first = try job() else { return [] }
        let name = replica.catalog.table(onWire: column.table)?.name ?? column.table
        var (skipped, unseen) = (0, try restorer.unseenValues(first))
        while hasRoom, let job = try job() { skipped += try restorer.step(job, unseen: &unseen.values) }
        let reason = "their rows were deleted, inserted again or given another key since the drop, or a constraint rejects them"
        let notices = skipped == 0 ? [] : ["\(skipped) archived values of table \(name) were left out, because \(reason)"]
        guard try job() == nil else {
            // The column would be writable before it has its values, and an old value could then win over a new one.
            guard acceptsGaps else {
                throw StoreError(
                    StoreErrorDetail(.limitExceeded, table: name),
                    "the values of table \(name) do not fit in one transaction: raise perf.largest_transaction and perf.memory_mb, or "
                        + "use --force to restore them in the background, and do not write the column until they are back")
            }
            return notices + ["the remaining values of table \(name) are restored in the background: do not write the column until then"]
        }
        let rejected = try restorer.restore(unseen.values, of: first, inOrder: unseen.writes.map(\.key))
        let failed = unseen.failed.union(unseen.writes.filter { rejected.contains($0.key) }.map(\.version))
        let subject = Discard.Subject(table: column.table, column: column.from)
        _ = try runner.dismissUnseenWrites { $0.discard.subject == subject && !failed.contains($0.version) }
        return notices
    }
}
