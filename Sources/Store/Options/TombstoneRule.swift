import PatinaCore

/// The tombstone retention of one table. All nodes need the same rules; see `docs/internals/merging.md`.
public struct TombstoneRule: Hashable, Sendable {
    /// Compared without regard to case.
    public var table: String
    /// How old a tombstone must be before it is collected. A change of the table may arrive up to half of this late.
    public var retention: Duration
    /// An SQL condition over the primary key's columns. Tombstones of other keys are kept forever. Nil selects all keys.
    public var filter: String?

    public init(table: String, retention: Duration, filter: String? = nil) {
        self.table = table
        self.retention = retention
        self.filter = filter
    }
}

extension StoreOptions {
    /// At least one table has a tombstone retention.
    package var forgetsDeletions: Bool { tombstoneRetention != nil || !tombstoneRules.isEmpty }

    /// Sets the retention of each table in a newly loaded catalog.
    func giveRetentions(to catalog: Catalog) {
        guard forgetsDeletions else { return }
        var rules: [Int64: TombstoneRule] = [:]
        for rule in tombstoneRules { for table in catalog.tables(configuredAs: rule.table) { rules[table.id] = rule } }
        // The rule for a table's current name replaces those for its former names.
        for rule in tombstoneRules { if let table = catalog.table(named: rule.table) { rules[table.id] = rule } }
        // Control tables keep their tombstones, so that a host learns of a change to one however long it was away.
        for table in catalog.tables where !ControlTable.includes(table.name) {
            if let rule = rules[table.id] {
                let filter = rule.filter.map { TombstoneFilter($0, of: table) }
                table.retention = TableRetention(duration: rule.retention, isByRule: true, filter: filter)
            } else {
                table.retention = tombstoneRetention.map { TableRetention(duration: $0) }
            }
        }
    }
}
