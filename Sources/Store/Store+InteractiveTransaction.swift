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

    /// Runs `body` without the restrictions of the transaction's token.
    package func unrestricted<Result>(_ body: () -> Result) -> Result {
        let context = store.context
        let saved = (context.bearer, context.visible, context.isVisibleSchemaStale, store.schemaRevision)
        (context.bearer, context.visible) = (nil, nil)
        defer {
            (context.bearer, context.visible) = (saved.0, saved.1)
            context.isVisibleSchemaStale = saved.2 || saved.3 != store.schemaRevision
        }
        return body()
    }

    /// Whether a commit since `earlier` may have changed one of these tables or views.
    ///
    /// - Parameter names: in their folded forms. Those that name neither a table nor a view are ignored.
    package func mayHaveChanged(_ names: BytewiseSet, since earlier: ChangeCounts) throws(StoreError) -> Bool {
        guard let current = store.replica.tally?.activity.counts, current.epoch == earlier.epoch else { return true }
        guard current.commits != earlier.commits else { return false }
        let relations = try store.connection.statement("SELECT name FROM sqlite_schema WHERE type IN ('table', 'view')")
        defer { relations.reset() }
        while try relations.step() {
            let name = relations.text(0)
            // Views and tables that are not replicated have no count.
            if names.contains(folded(name)), current.rows[name] == nil || current.rows[name] != earlier.rows[name] { return true }
        }
        return false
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
