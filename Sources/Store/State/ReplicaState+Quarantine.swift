import PatinaCore

extension ReplicaState {
    /// Runs schema work that evaluates expressions on stored rows, so that a crash is attributed to it. Quarantined work fails as if a row
    /// had raised an error. Nil runs `body` unguarded.
    func guarding<Result>(_ work: @autoclosure () -> GuardedWork?, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        guard crashGuard.note != nil, let work = work() else { return try body() }
        guard !crashGuard.policy.quarantined.contains(work) else {
            throw StoreError(
                StoreErrorDetail(.notPossibleNow), "this work has crashed the agent and is quarantined: see `patina debug quarantine list`")
        }
        let outer = crashGuard.schemaWork
        crashGuard.schemaWork = work
        defer { crashGuard.schemaWork = outer }
        return try body()
    }
}
