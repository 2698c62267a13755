import PatinaCore

/// The tombstone retention that applies to one table.
struct TableRetention {
    let duration: Duration
    /// True if the retention comes from a `TombstoneRule` rather than from the setting for all tables.
    var isByRule = false
    var filter: TombstoneFilter?
}
