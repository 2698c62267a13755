import PatinaCore

/// Decides whether a transaction with these results may commit.
package typealias ResultCheck = @Sendable ([StatementResult]) throws(StoreError) -> Void

/// A local transaction for a group commit (`Store.transactTogether`).
public struct SharedTransaction {
    public var statements: [Statement]
    /// The idempotency key, if the client may retry the transaction.
    public var key: RequestKey?
    /// Called right before the transaction begins, and again if it has to be rerun.
    public var willBegin: () -> Void
    /// Called before each statement, and before its changes are turned into a version.
    public var willRun: () -> Void
    /// Called when it has succeeded or failed. The commit comes later.
    public var didEnd: () -> Void
    /// Nil means no restrictions.
    package var bearer: Bearer?
    /// Called with the results of its statements, and again if it has to be rerun. If it throws, the transaction is rolled back.
    package var accept: ResultCheck?
    package var migration = MigrationTerms.none

    public init(
        _ statements: [Statement], key: RequestKey? = nil, willBegin: @escaping () -> Void = {}, willRun: @escaping () -> Void = {},
        didEnd: @escaping () -> Void = {}
    ) {
        self.statements = statements
        self.key = key
        self.willBegin = willBegin
        self.willRun = willRun
        self.didEnd = didEnd
    }

    package init(
        _ statements: [Statement], key: RequestKey?, by bearer: Bearer?, willBegin: @escaping () -> Void = {},
        willRun: @escaping () -> Void = {}, didEnd: @escaping () -> Void = {}
    ) {
        self.init(statements, key: key, willBegin: willBegin, willRun: willRun, didEnd: didEnd)
        self.bearer = bearer
    }
}

extension Store {
    /// A group commit: runs transactions in order, each as `transact` would, and commits the successful ones with a single disk sync. Each
    /// gets its own version, and a failing one is rolled back alone.
    ///
    /// SQLite rolls everything back when it interrupts a writing statement or meets `ON CONFLICT ROLLBACK`. No client has a response at
    /// that point, so the earlier transactions are run again.
    ///
    /// - Parameter next: returns the next transaction, or nil to end the group. The caller limits their number.
    /// - Returns: the result of each transaction, in order. Successful ones are as durable as `StoreOptions.synchronous` specifies, and
    ///   have consecutive versions. If the commit fails, all of them fail.
    public func transactTogether(next: () -> SharedTransaction?) -> [Result<TransactionOutcome, StoreError>] {
        var group = TransactionGroup(store: self)
        while group.canGrow, let transaction = next() { group.run(transaction) }
        group.commit()
        group.retryWithBoundedMemory()
        group.retryAfterIndexRepair()
        group.retryWithBuiltInTables()
        return group.results
    }
}

/// The state of one group commit.
private struct TransactionGroup {
    private let store: Store
    private var transactions: [SharedTransaction] = []
    private(set) var results: [Result<TransactionOutcome, StoreError>] = []
    /// The transactions that have succeeded in the open SQLite transaction.
    private var uncommitted: [Int] = []
    private(set) var canGrow = true
    /// The transaction that failed for lack of these built-in tables.
    private var lacking: (index: Int, tables: [String])?

    init(store: Store) { self.store = store }

    mutating func run(_ transaction: SharedTransaction) {
        // A transaction with DDL shares no commit, because subscribers cannot be told the rows of a commit that changes the schema.
        if store.replica.shared.isActive, transaction.migration != .none || transaction.statements.contains(where: DDLRunner.isDDL) {
            commit()
            canGrow = false
        }
        transactions.append(transaction)
        results.append(.failure(.closed))
        run(transactions.count - 1)
    }

    private mutating func run(_ index: Int) {
        do throws(StoreError) {
            results[index] = .success(try outcome(of: transactions[index]))
            uncommitted.append(index)
        } catch {
            results[index] = .failure(error)
            store.note(error)
            // This transaction runs again after the others are committed, and versions must be in the order of the results.
            let tables = store.builtInTables(lackedBy: transactions[index], error)
            if !tables.isEmpty { lacking = (index, tables) }
            if error.isCorruptIndex || !tables.isEmpty { canGrow = false }
            recover()
        }
    }

    /// Runs one transaction inside the open SQLite transaction. On failure, it rolls back either that one or all of them.
    private func outcome(of transaction: SharedTransaction) throws(StoreError) -> TransactionOutcome {
        transaction.willBegin()
        var hasEnded = false
        // The caller may interrupt the connection until `didEnd`, and the recovery must not be interrupted.
        func end() {
            if !hasEnded { transaction.didEnd() }
            hasEnded = true
        }
        defer { end() }
        try store.checkUsable()
        let isDeclared = transaction.migration != .none
        if isDeclared { store.migrations.terms = transaction.migration }
        defer { if isDeclared { store.migrations.terms = .none } }
        // The first transaction needs no savepoint, because a rollback loses nothing else.
        let isFirst = uncommitted.isEmpty
        let changes = store.replica.overlay.changes
        let mark = isFirst ? nil : store.context.recorder?.mark
        let counted = isFirst ? nil : store.replica.tally?.mark
        do throws(StoreError) {
            if isFirst { try store.beginWriting() } else { try store.connection.statement(.savepoint).run() }
            let outcome =
                if let bearer = transaction.bearer {
                    try store.capture(
                        transaction.statements, key: transaction.key, by: bearer, accept: transaction.accept, willRun: transaction.willRun)
                } else {
                    try store.capture(
                        transaction.statements, key: transaction.key, accept: transaction.accept, willRun: transaction.willRun)
                }
            if !isFirst { try store.connection.statement(.release).run() }
            // Memory is updated before the commit, so that the next transaction gets the next version. `recover` and `commit` undo that on
            // failure.
            store.localVersions.committed(outcome)
            return outcome
        } catch {
            end()
            store.context.phase = .own
            // SQLite refuses to commit a transaction in which it has found an index entry without a row.
            if isFirst || error.isCorruptIndex {
                store.connection.rollBack()
            } else if store.connection.isInTransaction {
                do throws(StoreError) {
                    try store.connection.statement(.rollBackToSavepoint).run()
                    try store.connection.statement(.release).run()
                    if let mark { store.context.recorder?.rollBack(to: mark) }
                    if let counted { store.replica.tally?.rollBack(to: counted) }
                } catch {
                    store.connection.rollBack()
                }
            }
            store.abandonCapture()
            do throws(StoreError) { try store.replica.restoreClocks(changes: changes) } catch { store.failure = store.failure ?? error }
            if store.replica.shared.hasTransaction { _ = store.forgetUncommitted() }
            throw error
        }
    }

    /// Reruns the earlier transactions if a failure has rolled all of them back.
    private mutating func recover() {
        guard !uncommitted.isEmpty, !store.connection.isInTransaction else { return }
        let again = uncommitted
        uncommitted = []
        canGrow = false
        guard store.forgetUncommitted() else {
            for index in again { results[index] = .failure(store.failure ?? .interrupted) }
            return
        }
        for index in again { run(index) }
    }

    /// Retries a transaction that ran out of memory, with its statement journal in files and dirty pages spilled to the WAL. This is slow,
    /// so it is done only when no other transaction shares the commit.
    mutating func retryWithBoundedMemory() {
        guard results.count == 1, case .failure(let error) = results[0], error == StatementRunner.outOfMemory, store.canBoundMemory,
            store.failure == nil
        else { return }
        do throws(StoreError) {
            try store.sparingMemory { () throws(StoreError) in
                // The temporary database was recreated, without its triggers.
                try ExactValues.watch(store.catalog.tables, store.connection, isFresh: false)
                run(0)
                commit()
                _ = try results[0].get()
            }
        } catch {
            results[0] = .failure(error)
        }
    }

    /// Rebuilds the indexes if a transaction has found one corrupt, and runs that transaction once more.
    mutating func retryAfterIndexRepair() {
        guard !canGrow else { return }
        let failed = results.indices.filter { if case .failure(let error) = results[$0] { error.isCorruptIndex } else { false } }
        guard !failed.isEmpty else { return }
        store.repairIndexes()
        for index in failed { run(index) }
        commit()
    }

    /// Creates the built-in tables that the last transaction needs, and runs it once more.
    mutating func retryWithBuiltInTables() {
        guard let (index, tables) = lacking, index == results.count - 1, case .failure = results[index] else { return }
        do throws(StoreError) {
            guard try store.createBuiltInTables(tables) else { return }
            run(index)
            commit()
        } catch {
            results[index] = .failure(error)
        }
    }

    mutating func commit() {
        guard !uncommitted.isEmpty else { return }
        do throws(StoreError) {
            try store.commitWriting()
        } catch {
            store.replica.numbers.burn()
            store.connection.rollBack()
            store.abandonCapture()
            store.note(error)
            _ = store.forgetUncommitted()
            for index in uncommitted { results[index] = .failure(error) }
        }
        uncommitted = []
    }
}

extension Store {
    /// Discards the captured changes after a rollback.
    func abandonCapture() {
        context.buffer.clear()
        replica.shared.client = nil
        if !connection.isInTransaction { context.recorder?.end() }
        context.setCapturing(true)
        replica.unwritten.invalidateOwnRanges()
    }

    /// Reloads the in-memory state after a rollback. Returns false when that fails, which is fatal for the store.
    fileprivate func forgetUncommitted() -> Bool {
        _ = sharedSchema.forgetSchemaChanges()
        guard failure == nil else { return false }
        do throws(StoreError) {
            try reloadMemory()
            return true
        } catch {
            failure = failure ?? error
            return false
        }
    }
}
