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
                    ids.removeAll { $0 === id }
                } else if !given.contains(id), replica.options.builtIn.entry(named: table.name) == nil {
                    extra.append(id)
                }
            }
            if !extra.isEmpty { _ = try applier.apply([], discarding: extra) }
            _ = try applier.apply(ids)
        }
    }
}
