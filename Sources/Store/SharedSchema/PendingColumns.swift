import PatinaCore

/// Finds the merged versions whose DDL queries do not see yet, because it waits for an online rebuild.
struct PendingColumns {
    let replica: ReplicaState

    /// A table whose rebuild has failed does not count, because it may stay so until an operator acts.
    func versions() throws(StoreError) -> VersionSets {
        var versions = VersionSets()
        guard let records = replica.catalog.table(named: ClusterRecord.table) else { return versions }
        let declarations = try replica.declarations()
        let applier = DeclarationApplier(replica: replica, goal: SchemaGoal(declarations))
        for table in replica.catalog.tables where declarations.declaration(id: table.wireID).map(table.matches) == false {
            guard let current = table.declaration, replica.shared.failures[current.id] == nil, let target = applier.target(of: table),
                !target.isHidden, current.columns != target.columns
            else { continue }
            for id in BytewiseSet((current.columns + target.columns).map(\.id)).sorted() {
                var (old, new) = (current.column(id: id), target.column(id: id))
                // No query depends on a default.
                old?.defaultSQL = nil
                new?.defaultSQL = nil
                if old != new { try addWriters(ofColumn: id, in: current.id, records, to: &versions) }
            }
        }
        return versions
    }

    private func addWriters(ofColumn column: String, in table: String, _ records: Table, to versions: inout VersionSets) throws(StoreError)
    {
        let (kind, prefix) = (Value.text(ClusterRecord.Kind.schema.name), "\(table)\u{1F}c\(column)")
        let keys = try replica.connection.prepareUncached("SELECT key FROM \(ClusterRecord.table) WHERE kind = ? AND key > ? AND key < ?")
        try keys.bind([kind, Value.text(prefix + "\u{1F}"), Value.text(prefix + "\u{20}")])
        while try keys.step() {
            let key = PackedKey.encode([kind, keys.value(0)])
            for cell in try replica.clocks.readUnchecked(records, rowid: 0, key, 0..<key.count)?.clock.cells ?? []
            where cell.site < replica.sites.actors.count {
                versions.insert(IntervalSet(cell.version...cell.version), of: replica.sites.actors[cell.site])
            }
        }
    }
}
