import PatinaCore

/// Runs local transactions.
extension Store {
    /// Runs the statements in order as one transaction. If any fails, nothing is changed.
    ///
    /// Statements that control transactions, attach databases or, unless it is shared, change the schema are refused. SAVEPOINT, RELEASE
    /// and ROLLBACK TO are allowed. It returns after the commit, which is as durable as `StoreOptions.synchronous` specifies.
    ///
    /// - Parameters:
    ///   - key: an idempotency key. A transaction with the same key runs only once.
    ///   - willRun: called before each statement and before the commit, so that an engine can limit the time of each.
    public func transact(
        _ statements: [Statement], key: RequestKey? = nil, willRun: () -> Void = {}
    ) throws(StoreError) -> TransactionOutcome {
        try checkUsable()
        let outcome = try retryingAfterIndexRepair { () throws(StoreError) in
            try write { () throws(StoreError) in try capture(statements, key: key, willRun: willRun) }
        }
        localVersions.committed(outcome)
        return outcome
    }

    /// Runs the statements within the open transaction and turns what they changed into a version. The caller commits.
    func capture(_ statements: [Statement], key: RequestKey?, accept: ResultCheck? = nil, willRun: () -> Void) throws(StoreError)
        -> TransactionOutcome
    {
        var outcome = if let key { try capture(statements, once: key, accept, willRun) } else { try capture(statements, accept, willRun) }
        if outcome.version == nil { outcome.position = ReadPosition(of: ledger, at: actor) }
        return outcome
    }

    private func capture(_ statements: [Statement], once key: RequestKey, _ accept: ResultCheck?, _ willRun: () -> Void) throws(StoreError)
        -> TransactionOutcome
    {
        let (log, digest) = (RequestLog(connection: connection), RequestDigest(statements))
        if let known = try log.find(key, digest, replica) { return known }
        let outcome = try capture(statements, accept, willRun)
        context.setCapturing(false)
        defer { context.setCapturing(true) }
        try log.record(key, digest, outcome, replica)
        return outcome
    }

    private func capture(_ statements: [Statement], _ check: ResultCheck?, _ willRun: () -> Void) throws(StoreError) -> TransactionOutcome {
        context.beginTransaction()
        let mark = context.recorder?.mark
        // A single statement is only ever rolled back completely, so it needs no savepoint tracking.
        if statements.count > 1 { try connection.statement(.enlist).run() }
        if context.visible != nil { try statementRunner.forgetLastStatement() }
        if replica.shared.isActive { try MigrationLease(replica: replica).begin(replica.shared.terms, mayRestart: true) }
        let results = try runStatements(statements, willRun)
        try check?(results)
        willRun()
        if replica.shared.isHolding { try sharedSchema.checkHeldTables() }
        return try finishCapture(results, since: mark)
    }

    /// Turns what the statements of the open transaction have changed into a version. The caller commits.
    func finishCapture(_ results: [StatementResult], since mark: ChangeRecorder.Mark?) throws(StoreError) -> TransactionOutcome {
        func flush() throws(StoreError) -> TransactionOutcome { try logsWrites ? flushLogging(results) : localVersions.flush(results) }
        if replica.shared.isActive { try sharedSchema.willFinish() }
        let outcome = try replica.shared.hasTransaction ? sharedSchema.finishSchemaChanges(flush) : flush()
        if replica.shared.isActive { replica.shared.client = nil }
        if let version = outcome.version {
            context.recorder?.endVersion(actor, version)
        } else if let mark {
            context.recorder?.endWithoutVersion(since: mark)
        }
        return outcome
    }

    // MARK: With access rights

    /// Like `transact`, with the rights of a token.
    package func transact(_ statements: [Statement], key: RequestKey? = nil, by bearer: Bearer) throws(StoreError) -> TransactionOutcome {
        try checkUsable()
        let outcome = try write { () throws(StoreError) in try capture(statements, key: key, by: bearer, willRun: {}) }
        localVersions.committed(outcome)
        return outcome
    }

    /// Like `capture`, with the rights of a token.
    func capture(
        _ statements: [Statement], key: RequestKey?, by bearer: Bearer, accept: ResultCheck? = nil, willRun: () -> Void
    ) throws(StoreError) -> TransactionOutcome {
        var key = key
        // Idempotency keys of the unrestricted token have no owner, as in releases that had only that token.
        if bearer.rights.name != Rights.everything.name { key?.owner = bearer.rights.name }
        defer { (context.bearer, context.visible) = (nil, nil) }
        try assumeRights(of: bearer)
        return try capture(statements, key: key, accept: accept, willRun: willRun)
    }

    /// Checks the further statements of the open transaction against the rights of a token. The caller resets the context afterwards.
    func assumeRights(of bearer: Bearer?) throws(StoreError) {
        context.bearer = bearer
        if let rights = bearer?.rights, !rights.transactsFreely {
            let version = try connection.statement("PRAGMA schema_version")
            let number = try version.step() ? version.integer(0) : 0
            version.reset()
            context.visible = try replica.visibleSchemas.schema(for: rights, of: connection, version: number)
        }
    }
}
