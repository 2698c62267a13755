import PatinaCore

/// A local transaction that shares its commit with others.
public struct SharedTransaction {
    public var statements: [Statement]
    /// Of a transaction that may come again.
    public var key: RequestKey?
    /// Called right before the transaction begins; again when it has to be run a second time.
    public var willBegin: () -> Void
    /// Called before each statement, and before its changes are turned into a version.
    public var willRun: () -> Void
    /// Called when it has run, well or not. The commit comes later.
    public var didEnd: () -> Void
    /// Nil: it may do everything.
    package var bearer: Bearer?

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
    /// Runs transactions one after the other, each as `transact` would, and commits those that succeed together: several versions,
    /// one sync of the disk. One that fails is taken back alone.
    ///
    /// SQLite takes back everything when it interrupts a statement that writes, or meets `ON CONFLICT ROLLBACK`. Nobody has an answer
    /// by then, so the transactions before the one at fault are run again, without it.
    ///
    /// - Parameter next: the next transaction; nil ends the group. The caller bounds how many there are.
    /// - Returns: what became of each, in the order in which `next` gave them. Those that succeeded are as durable as
    ///   `StoreOptions.synchronous` says, and their versions follow each other. When the commit fails, all have failed.
    public func transactTogether(next: () -> SharedTransaction?) -> [Result<TransactionOutcome, StoreError>] {
        var group = TransactionGroup(store: self)
        while group.canGrow, let transaction = next() { group.run(transaction) }
        group.commit()
        group.runSparingly()
        group.retryAfterIndexRepair()
        return group.results
    }
}

/// Local transactions on the way to one commit.
private struct TransactionGroup {
    private let store: Store
    private var transactions: [SharedTransaction] = []
    private(set) var results: [Result<TransactionOutcome, StoreError>] = []
    /// Those that have run since the SQLite transaction began, and that only lack the commit.
    private var uncommitted: [Int] = []
    private(set) var canGrow = true

    init(store: Store) { self.store = store }

    mutating func run(_ transaction: SharedTransaction) {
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
            // It runs again after the others are committed, and versions must be in the order of the results.
            if error.isCorruptIndex { canGrow = false }
            recover()
        }
    }

    /// Runs one in the open SQLite transaction. When it fails, its changes are taken back, or everything is.
    private func outcome(of transaction: SharedTransaction) throws(StoreError) -> TransactionOutcome {
        transaction.willBegin()
        var hasEnded = false
        // Whoever stops it may do so until it is told: what is done to recover must not be stopped.
        func end() {
            if !hasEnded { transaction.didEnd() }
            hasEnded = true
        }
        defer { end() }
        try store.checkUsable()
        // The first one has nothing before it that a rollback could take away.
        let isFirst = uncommitted.isEmpty
        let changes = store.replica.overlay.changes
        let mark = isFirst ? nil : store.context.recorder?.mark
        let counted = isFirst ? nil : store.replica.tally?.mark
        do throws(StoreError) {
            if isFirst { try store.beginWriting() } else { try store.connection.statement(.savepoint).run() }
            let outcome =
                if let bearer = transaction.bearer {
                    try store.capture(transaction.statements, key: transaction.key, by: bearer, willRun: transaction.willRun)
                } else {
                    try store.capture(transaction.statements, key: transaction.key, willRun: transaction.willRun)
                }
            if !isFirst { try store.connection.statement(.release).run() }
            // In memory before the commit, so that the next one gets the next version; `recover` and `commit` know how to take it back.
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
            throw error
        }
    }

    /// After a failure: when everything was taken back, what had succeeded before is run again.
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

    /// Runs a transaction again that got no memory: what a statement needs to be taken back can lie in files, and changed pages in the log.
    /// Not where others share the commit: they have been told nothing yet, and would wait.
    mutating func runSparingly() {
        guard results.count == 1, case .failure(let error) = results[0], error == StatementRunner.outOfMemory, store.canSpare,
            store.failure == nil
        else { return }
        do throws(StoreError) {
            try store.sparingMemory { () throws(StoreError) in
                // Triggers are in the temporary database, which is another one now.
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
    /// Takes what the open transaction has captured away, after a rollback.
    fileprivate func abandonCapture() {
        context.buffer.clear()
        if !connection.isInTransaction { context.recorder?.end() }
        context.setCapturing(true)
        replica.unwritten.doubtOwnRanges()
    }

    /// Brings memory back to what is committed. False when that cannot be read, which leaves the store of no more use.
    fileprivate func forgetUncommitted() -> Bool {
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
