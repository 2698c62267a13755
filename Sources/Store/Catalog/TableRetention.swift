import PatinaCore

/// How a table of the writing connection forgets.
struct TableRetention {
    let duration: Duration
    /// It comes from a `TombstoneRule`, and not from what holds for all tables.
    var isByRule = false
    var filter: TombstoneFilter?
}
