import PatinaCore

/// An open local transaction whose statements are not known in advance. It is valid only during `Store.transactInteractively`.
package struct InteractiveTransaction {
    fileprivate let store: Store

    /// False once SQLite has rolled everything back, as it does when it interrupts a statement that writes.
    package var isOpen: Bool { store.connection.isInTransaction }

    /// The subscribed tables have changed since it began. A new subscription starts only after it has ended.
    package var delaysSubscribers: Bool { store.context.recorder?.feed.isSettled == false }

    /// Runs statements up to the first failure. After a failure, the caller must roll back to a savepoint or throw.
    ///
    /// - Parameter willRun: called before each statement.
    package func run(_ statements: [Statement], willRun: () -> Void = {}) throws(StoreError) -> [StatementResult] {
        guard isOpen else { throw .interrupted }
        do throws(StoreError) {
            return try store.runStatements(statements, willRun)
        } catch {
            // These conditions outlast a rollback to a savepoint.
            if error.isFatal || error.isCorruptIndex || store.context.excess != nil { store.connection.rollBack() }
            throw error
        }
    }
}

extension Store {
    /// Commits what `body` runs as one transaction, or rolls it back if `body` throws. It shares no commit and is never run again, because
    /// the client has seen its results. The outcome has no statement results, except for one that carries notices.
    package func transactInteractively(
        by bearer: Bearer?, _ body: (InteractiveTransaction) throws(StoreError) -> Void
    ) throws(StoreError) -> TransactionOutcome {
        try checkUsable()
        let outcome = try write { () throws(StoreError) in
            try withRights(of: bearer) { () throws(StoreError) in
                context.beginTransaction()
                let mark = context.recorder?.mark
                try statementRunner.forgetLastStatement()
                let transaction = InteractiveTransaction(store: self)
                try body(transaction)
                guard transaction.isOpen else { throw .interrupted }
                if replica.shared.isHolding { try sharedSchema.checkHeldTables() }
                return try finishCapture([], since: mark)
            }
        }
        localVersions.committed(outcome)
        return outcome
    }
}
