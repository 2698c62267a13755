import PatinaCore

/// Keeps a revert from putting an old definition over values that were rewritten for the new one. Overwritten values are not kept.
struct RewrittenRows {
    let replica: ReplicaState

    /// Notes in the open transaction's history which of its changes concern a table whose values it has rewritten.
    func mark() throws(StoreError) {
        let runner = DDLRunner(replica)
        runner.pin()
        guard let transaction = replica.shared.transaction else { return }
        let tables = try tables(rewrittenBy: transaction)
        guard !tables.isEmpty else { return }
        let own = Set(transaction.history)
        var entries = SchemaHistory(records: try replica.records(of: .schemaHistory).filter { own.contains($0.key) }).entries
            .filter { $0.table.map(tables.contains) ?? false }
        for place in entries.indices { entries[place].hasRewrittenRows = true }
        try runner.write(entries.map { .put($0.record) })
    }

    /// The ids of the earlier tables in which it has deleted a row, or changed a key or an earlier column that still exists. Filling a new
    /// table or column loses nothing, and `ColumnRevert` answers for the values of a dropped column.
    private func tables(rewrittenBy transaction: SchemaTransaction) throws(StoreError) -> BytewiseSet {
        let (buffer, changed, declarations) = (replica.context.buffer, BytewiseSet(transaction.tables), try replica.declarations())
        let keptColumns = transaction.layouts.map { layout -> [Bool]? in
            let id = folded(layout.wireID)
            guard changed.contains(id), let old = transaction.originalTables.first(where: { $0.id == layout.id }) else { return nil }
            let new = declarations.table(id: id)
            return layout.columns.map { old.wireColumnNumbers[$0.wireID] != nil && new?.column(id: folded($0.wireID)) != nil }
        }
        var (rewritten, next) = (keptColumns.map { _ in false }, 0)
        while next < buffer.events.count {
            let event = buffer.events[next]
            next += 1
            if case .undone(let count) = event.kind {
                next += Int(count)
                continue
            }
            let layout = event.table - CaptureBuffer.firstPinned
            guard !rewritten[layout], let isKept = keptColumns[layout] else { continue }
            rewritten[layout] = event.kind == .delete || event.kind == .move
            var position = event.payload.lowerBound
            while event.kind == .update, position < event.payload.upperBound {
                if isKept[Int(buffer.readVarint(&position))] { rewritten[layout] = true }
                _ = buffer.skipValue(&position)
            }
        }
        return BytewiseSet(zip(transaction.layouts, rewritten).filter(\.1).map { folded($0.0.wireID) })
    }

    /// Throws if a revert of the change would leave values that do not belong to the definition.
    func checkRevert(of entry: SchemaHistoryEntry) throws(StoreError) {
        guard let table = entry.table.flatMap(replica.catalog.table(onWire:)), let declared = table.declaration else { return }
        func refusal(_ reason: String, _ remedy: String) -> StoreError {
            StoreError(
                StoreErrorDetail(.unsupported, table: declared.name),
                "change \(entry.id) cannot be reverted, because \(reason): \(remedy), or take the old values from a backup. "
                    + "--force reverts the definition and leaves the rows as they are")
        }
        // Rows that were written since have values of the new type too, and the history of earlier releases has no marks.
        for column in entry.retypedColumns.compactMap(declared.column(id:)) {
            let values = "SELECT 1 FROM \(quoted(table.name)) WHERE \(quoted(column.name)) IS NOT NULL"
            guard try replica.connection.integer("SELECT EXISTS (\(values))") != 0 else { continue }
            throw refusal(
                "column \(declared.name).\(column.name) has values of the new type",
                "convert them with ALTER COLUMN … TYPE … USING on the PostgreSQL port")
        }
        guard entry.hasRewrittenRows else { return }
        throw refusal("its transaction also updated or deleted rows of table \(declared.name)", "run a migration that undoes both")
    }
}
