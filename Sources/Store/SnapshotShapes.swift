import PatinaCore

/// Describes a store's tables to the sender of a snapshot.
struct SnapshotShapes {
    let replica: ReplicaState

    private var catalog: Catalog { replica.catalog }
    private var options: StoreOptions { replica.options }

    /// The shapes to ask with. A sender up to 0.2.0 compares all of its tables, and has either all original built-in tables or none.
    func estimate(beside location: StoreLocation) throws(StoreError) -> SnapshotEstimate {
        let builtIn = options.builtIn
        let shape = catalog.snapshotShape { builtIn.entry(named: $0)?.isOriginal != false }
        var facts = SnapshotEstimate(shape: shape, freeSpace: FileOperations.freeSpace(beside: location))
        if replica.shared.isActive { facts.otherShapes = [SnapshotSchema.shape] }
        guard !builtIn.isEmpty else { return facts }
        let without = catalog.snapshotShape { builtIn.entry(named: $0) == nil }
        facts.otherShapes += [catalog.snapshotShape(besides: builtIn), shape == without ? without &+ (try originalTablesTerm()) : without]
        return facts
    }

    /// What the original built-in tables add to a database's shape.
    private func originalTablesTerm() throws(StoreError) -> UInt64 {
        var plain = StoreOptions()
        plain.simulated = true
        let model = try Store(.memory(name: StoreLocation.uniqueName("built-in")), options: plain)
        defer { model.close() }
        _ = try model.applySchema(options.builtIn.entries.filter(\.isOriginal).map(\.file))
        return model.catalog.snapshotShape &- SnapshotManifest.format
    }
}
