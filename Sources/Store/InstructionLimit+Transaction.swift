import PatinaCore

/// Runs a store's transactions under an instruction limit.
extension InstructionLimit {
    /// A transaction for this store, each statement of which is bounded.
    package func transaction(_ statements: [Statement], in store: Store) -> SharedTransaction {
        let interrupter = store.interrupter
        return SharedTransaction(statements, willRun: { self.begin(on: interrupter) }, didEnd: { self.end(on: interrupter) })
    }
}
