import PatinaCore

/// Which deletions of one table are forgotten, and when. All nodes need the same rules; `docs/internals/tombstones.md` says why.
public struct TombstoneRule: Hashable, Sendable {
    /// Compared without regard to case.
    public var table: String
    /// How old a deletion must be before its tombstone is removed. A change of the table may be half as old when it arrives.
    public var retention: Duration
    /// An SQL condition over the columns of the primary key. Deletions of other keys are remembered for ever. Nil: all keys.
    public var filter: String?

    public init(table: String, retention: Duration, filter: String? = nil) {
        self.table = table
        self.retention = retention
        self.filter = filter
    }
}

extension StoreOptions {
    /// Some table may forget deletions.
    package var forgetsDeletions: Bool { tombstoneRetention != nil || !tombstoneRules.isEmpty }

    /// Tells the tables of a catalog that was just read how they forget.
    func giveRetentions(to catalog: Catalog) {
        guard forgetsDeletions else { return }
        for table in catalog.tables {
            if let rule = tombstoneRules.last(where: { folded($0.table) == folded(table.name) }) {
                let filter = rule.filter.map { TombstoneFilter($0, of: table) }
                table.retention = TableRetention(duration: rule.retention, isByRule: true, filter: filter)
            } else {
                table.retention = tombstoneRetention.map { TableRetention(duration: $0) }
            }
        }
    }
}
