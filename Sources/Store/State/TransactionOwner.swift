import PatinaCore

/// Runs write transactions for a component that needs several of them, or that decides by itself whether it needs one.
///
/// `Store` is the only implementation. Components never begin, commit or roll back a transaction themselves.
protocol TransactionOwner {
    /// Runs `body` in a write transaction, and rolls it back on any error.
    ///
    /// - Parameter changesMemory: `body` changes the `ReplicaState`, which is therefore reloaded after a rollback.
    func write<Result>(changesMemory: Bool, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result

    /// Runs `body`, which may rewrite or sort a whole table, in memory that does not grow with the table.
    func withBoundedMemory<Result>(_ body: () throws(StoreError) -> Result) throws(StoreError) -> Result
}

/// The size of one step of background work. Each step is one short transaction, so that clients' writes do not wait long.
enum MaintenanceStep {
    /// Rows, versions or tombstones that one step examines.
    static var rows: Int { 256 }
}
