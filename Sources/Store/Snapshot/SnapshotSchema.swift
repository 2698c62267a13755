import PatinaCore

/// Gives the receiver of a snapshot the tables that its sender has in force under a shared schema.
///
/// A new node has no tables, and the declarations are among the snapshot's rows. The manifest therefore lists the declarations in force.
/// Only tables without content are created, changed or removed. Any other difference makes the snapshot fail as it does with schema files.
struct SnapshotSchema {
    /// The `Catalog.snapshotShape` with which such a receiver asks, whatever tables it has.
    static let shape: UInt64 = 0x7368_6172_6564_0001

    let replica: ReplicaState

    func conform(to head: SnapshotManifest, _ owner: some TransactionOwner) throws(StoreError) {
        guard let declared = head.declarations else { return }
        guard !declared.contains(where: { ReservedNames.reservedPart(of: $0.name) != nil || $0.id != folded($0.id) }),
            BytewiseSet(declared.map(\.id)).count == declared.count, !declared.contains(where: { ControlTable.includes($0.id) })
        else { throw .damagedSnapshot("it declares a reserved table, or one table twice") }
        let (applier, given) = (
            DeclarationApplier(replica: replica, goal: SchemaGoal(tables: declared)), BytewiseSet(head.tables.map { folded($0.name) })
        )
        replica.shared.isActive = true
        replica.shared.reconsider()
        try owner.write(changesMemory: true) { () throws(StoreError) in
            replica.context.setCapturing(false)
            defer { replica.context.setCapturing(true) }
            // Installing replaces all rows, so the copies would be useless.
            if try RebuildJournal(replica.connection).cancelAll() {
                try replica.reloadCatalog(changed: [])
                replica.schemaWork.mayHaveCleanup = true
            }
            var (ids, extra): ([String], [String]) = (declared.map(\.id), [])
            for table in replica.catalog.tables where !ControlTable.includes(table.name) {
                let id = folded(table.wireID)
                if try replica.hasContent(table) {
                    // Readers would find the other table under this name, and it is empty until the snapshot is installed.
                    if declared.contains(where: { $0.id !== id && folded($0.physicalName) === folded(table.name) }) {
                        throw .snapshotRefused("table \(table.name) was replaced by a migration that this node has not applied")
                    }
                    try checkColumns(of: table, in: head)
                    ids.removeAll { $0 === id }
                } else if !given.contains(id), replica.options.builtIn.entry(named: table.name) == nil {
                    extra.append(id)
                }
            }
            if !extra.isEmpty { _ = try applier.apply([], discarding: extra) }
            _ = try applier.apply(ids)
        }
    }

    /// A table with content is not changed, so a difference must be found before empty tables are created in vain.
    private func checkColumns(of table: Table, in head: SnapshotManifest) throws(StoreError) {
        let (id, refusal) = (folded(table.wireID), StoreError.snapshotRefused("the snapshot has different tables or columns"))
        guard let given = head.tables.first(where: { folded($0.name) === id })?.columns.filter({ !$0.isEmpty }) else {
            if replica.options.builtIn.entry(named: table.name) == nil { throw refusal }
            return
        }
        guard BytewiseSet(given.map(folded)).sorted() === BytewiseSet(table.columns.map { folded($0.wireID) }).sorted() else {
            throw refusal
        }
        guard let own = table.declaration, let declared = head.declarations?.first(where: { $0.id === id }) else { return }
        for column in own.replicatedColumns {
            if let other = declared.column(id: column.id), declared.affinity(of: other) != own.affinity(of: column) { throw refusal }
        }
    }
}
