/// Follows the rows that clients change, in order to enforce local constraints.
protocol RowWatcher: AnyObject {
    func transactionBegins()

    func savepointOpened(_ number: Int)

    func rolledBack(to number: Int)

    /// Called by the preupdate hook, so it must not run statements.
    func rowChanges(_ operation: Int32, _ values: HookValues, in table: Table)

    /// Called instead for a row that is not captured, while `CaptureContext.watchesMerges` is set.
    func noteSpellings(_ operation: Int32, _ values: HookValues, in table: Table)

    /// Called when rows change without the hook.
    func forgetRows()

    /// Throws if the transaction must not commit.
    func transactionEnds() throws(StoreError)
}

extension CaptureContext {
    /// The SQL function through which triggers and rewritten statements ask how to handle a conflict on a local UNIQUE constraint.
    static let conflictFunction = "patina_conflict"
}
