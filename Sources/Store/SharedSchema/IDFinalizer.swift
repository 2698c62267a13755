import PatinaCore

/// Gives tables and columns their `FinalIDs` just before a transaction commits. No row is rewritten, and no peer sees a provisional id.
struct IDFinalizer {
    let replica: ReplicaState

    private var connection: Connection { replica.connection }
    private var state: SharedSchemaState { replica.shared }

    func run() throws(StoreError) {
        // The same migration must yield the same ids on a host with release 0.5.0.
        guard let transaction = state.transaction, state.support != .lacking else { return }
        let (declarations, runner) = (try replica.declarations(), DDLRunner(replica))
        let ids = FinalIDs(of: transaction.tables, from: transaction.original, to: declarations)
        guard !ids.isEmpty else { return }
        // Deferred foreign keys are remembered by the ids of their tables.
        try replica.context.watcher?.transactionEnds()

        let own = Set(transaction.history)
        let history = SchemaHistory(records: try replica.records(of: .schemaHistory).filter { own.contains($0.key) })
        let (withdrawn, written) = ids.rewrite(from: transaction.original, to: declarations, history: history)
        try runner.write(withdrawn.map { .delete($0.kind, key: $0.key) })
        // A replicated deletion would also delete the records of another node's object with the provisional id.
        let keys = Set(withdrawn.map { [Value.text($0.kind.name), Value.text($0.key)] })
        state.transaction?.withdrawn = (keys, replica.context.buffer.events.count)
        try runner.write(written.map(ClusterRecordChange.put))

        state.transaction?.finalIDs = ids
        state.transaction?.tables = transaction.tables.map(ids.table)
        state.transaction?.postponed = transaction.postponed.map(ids.table)
        state.declarations = nil
        runner.pin()
        try relabelTables(ids)
    }

    private func relabelTables(_ ids: FinalIDs) throws(StoreError) {
        replica.context.setCapturing(false)
        defer { replica.context.setCapturing(true) }
        var (changed, edits) = (Set<Int64>(), [SchemaTextEditor.Edit]())
        var hasSpellingIndexes = false
        for table in replica.catalog.tables {
            guard let old = table.declaration, case let new = ids.applied(to: old), new != old else { continue }
            changed.insert(table.id)
            if !new.trackedSpellings.isEmpty { hasSpellingIndexes = true }
            try DeclarationTable.write(new, of: table.id, connection)
            for (before, after) in zip(old.columns, new.columns) where before.id !== after.id {
                try connection.execute(
                    "UPDATE __patina_columns SET name = \(quotedText(after.id)) WHERE table_id = \(table.id) "
                        + "AND name = \(quotedText(before.id))")
            }
            guard old.id !== new.id, let shape = try connection.shape(of: table.name) else { continue }
            try connection.execute(
                "UPDATE __patina_dropped SET table_name = \(quotedText(new.id)) WHERE table_name = \(quotedText(old.id))")
            // The names of some indexes contain the table's id.
            var stored = new
            stored.id = old.id
            edits.append(SchemaTextEditor.Edit(shape: shape, from: stored, to: new))
        }
        try ExactValues.unwatch(connection)
        try SchemaTextEditor.apply(edits, connection)
        try replica.reloadCatalog(changed: changed)
        // The name of a spelling index contains the id of its column.
        if hasSpellingIndexes { try SpellingIndexRepair(replica).run() }
    }
}
