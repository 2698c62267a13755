import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaPostgresCatalog
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaPostgresWire
import PatinaStore

/// Runs statements on a reader, in a group commit, or in the transaction's lease or snapshot.
extension PostgresSession {
    /// Runs the portal's statement up to its first rows.
    func start(_ portal: Portal, formats: FormatCodes? = nil, sendsAll: Bool = false) throws -> StatementOutcome {
        let outcome: StatementOutcome
        switch (portal.statement.body, portal.plan) {
        case (.utility(let entry), _):
            shared.statistics.utilities.add(1, ordering: .relaxed)
            outcome = try runUtility(entry, in: portal)
        case (.definition(let entry), _):
            outcome = try waitingForRebuilds {
                try restartingForMigrations { try PostgresError.refusingUnvalidatedRows(of: entry.node) { try define(entry) } }
            }
        case (_, let plan?) where plan.writes:
            outcome = try waitingForRebuilds {
                try restartingForMigrations { try run(plan, portal.parameters, formats: formats, sendsAll: sendsAll) }
            }
        case (_, let plan?): outcome = try waitingForRebuilds { try run(plan, portal.parameters, formats: formats, sendsAll: sendsAll) }
        case (_, nil): outcome = .done("")
        }
        portal.outcome = outcome
        return outcome
    }

    /// - Parameter formats: those in which the rows will be sent, if they are known. The rows may then come back encoded.
    /// - Parameter sendsAll: whether the only use of the rows is one `ResultRows.send` without a limit.
    func run(_ plan: StatementPlan, _ parameters: [Value], formats: FormatCodes? = nil, sendsAll: Bool = false) throws -> StatementOutcome {
        if let error = plan.planningError { throw error }
        if plan.writes || plan.locksRows || plan.changesSequences { try requireWritable(plan.command) }
        transaction.hasQueried = true
        tracing?.willRun(plan)
        return try withCurrentPlan(plan) { plan in
            let statement = try plan.statement(parameters)
            if plan.writes || plan.changesSequences { try seedIdentities(for: plan) }
            if plan.writes { return try write(statement, plan, formats: formats) }
            shared.statistics.reads.add(1, ordering: .relaxed)
            let encoder = output.isLatin1 ? nil : formats.flatMap(plan.encoder)
            let rows = try read(statement, plan, encoder: sendsAll ? encoder : nil)
            if let failure = rows.immediateFailure, failure is PlanAssumption || failure as? StoreError == .rebuildPending { throw failure }
            (rows.convert, rows.encoder) = (plan.conversion(context), encoder)
            return StatementOutcome(tag: plan.tag, rows: rows)
        }
    }

    /// Calls `body` again with a new plan if it throws `StoreError.outdatedPlan` or a `PlanAssumption`.
    func withCurrentPlan<Result>(_ first: StatementPlan, _ body: (StatementPlan) throws -> Result) throws -> Result {
        var plan = first
        for attempt in 2...PostgresLimits.planningAttempts {
            do { return try plan.withFallbacks(replan, body) } catch let error as StoreError where error == .outdatedPlan {
                if plan.writes, attempt == PostgresLimits.planningAttempts { try takeWriter() }
                plan = try replan(plan)
            }
        }
        return try plan.withFallbacks(replan, body)
    }

    func requireWritable(_ command: @autoclosure () -> String) throws {
        guard transaction.isReadOnly else { return }
        // Programs written for Corrosion look for SQLite's wording.
        let wording = variables.effective.dialect == .sqlite ? ": attempt to write a readonly database" : ""
        throw PostgresError(
            "25006", "cannot execute \(command()) in a read-only transaction\(wording)",
            hint: endpoint.isReadOnly ? "This listener has api.pg.readonly = true." : nil)
    }

    // MARK: Reading

    private func read(_ statement: Statement, _ plan: StatementPlan, encoder: DataRowEncoder?) throws -> ResultRows {
        guard plan.usesTables else { return stream(statement, binding: plan.binding, in: nil, encoder: encoder) }
        if plan.locksRows || transaction.isRepeatable, !transaction.holdsWriter, try !isWholeTransaction() {
            if plan.locksRows { try takeWriter() } else { try isolate(plan) }
        }
        if variables.effective.migration != .none { try noteVersionRead(of: plan) }
        guard let handle = transaction.handle else {
            if transaction.isExplicit { noteRead(of: plan) }
            return try readCommitted(statement, plan, encoder: encoder)
        }
        guard plan.revision == schemaRevision else { throw StoreError.outdatedPlan }
        guard transaction.holdsWriter else {
            let digest = transaction.reads.add(statement, plan, mayRecheck: !transaction.isReadOnly && mayTakeWriter)
            let rows = stream(statement, binding: plan.binding, in: handle, encoder: encoder, digest: digest)
            if let digest, rows.immediateFailure is PlanAssumption { transaction.reads.discard(digest) }
            return rows
        }
        do {
            return ResultRows(try runInLease([statement], binding: plan.binding).last?.rows?.rows ?? [])
        } catch {
            return ResultRows([], failure: error)
        }
    }

    /// Nothing keeps the schema from changing while such a query starts, so its plan is checked again once it has its first rows.
    private func readCommitted(_ statement: Statement, _ plan: StatementPlan, encoder: DataRowEncoder?) throws -> ResultRows {
        if scopeRevision != plan.revision { currentScope() }
        guard let planned = planner.scope?.schema, planned.revision == plan.revision else { throw StoreError.outdatedPlan }
        func isValid(at revision: UInt64) -> Bool { revision == plan.revision || plan.canRead(schema, plannedFor: planned) }
        guard isValid(at: schemaRevision) else { throw StoreError.outdatedPlan }
        let rows = stream(statement, binding: plan.binding, in: nil, encoder: encoder)
        if isValid(at: try sql.awaitSchemaRevision()) { return rows }
        // Only the client can decide to repeat the effects of a volatile function.
        if plan.isVolatile { throw PostgresError(StoreError.outdatedPlan) }
        throw StoreError.outdatedPlan
    }

    /// Starts a query on a reader, or in a snapshot.
    func stream(
        _ statement: Statement, binding: FunctionBinding?, in snapshot: (any SQLTransaction)?, access: (any SessionSQLAccess)? = nil,
        encoder: DataRowEncoder? = nil, digest: DigestingSink? = nil
    ) -> ResultRows {
        let sink = spareSink.take(for: encoder)
        var cancel: @Sendable () -> Void = {}
        if let snapshot {
            cancel = snapshot.query(statement, timeout: nil, into: digest?.passing(to: sink) ?? sink)
            control.onInterruption(cancel)
        } else {
            (access ?? sql).queryOnThisThread(statement, into: sink) {
                cancel = $0
                control.onInterruption($0)
            }
        }
        let batch = sink.take()
        let failure = sink.encodingFailure ?? batch.failure.map { cause(of: $0, binding: binding) }
        if failure == nil, batch.resume == nil { spareSink.keep(sink) }
        guard let resume = batch.resume else { return ResultRows(batch.rows, messages: sink.messages, failure: failure) }
        let advance = { [unowned self, cancel] (resume: @Sendable () -> Void) -> (BatchSink.Batch, (any Error)?) in
            control.onInterruption(cancel)
            resume()
            let batch = sink.take()
            return (batch, sink.encodingFailure ?? batch.failure.map { cause(of: $0, binding: binding) })
        }
        return ResultRows(batch.rows, messages: sink.messages, then: .init(cancel: cancel, advance: advance, resume: resume))
    }

    /// The store reports only that a function failed or that the statement was interrupted. The session knows why.
    func cause(of error: StoreError, binding: FunctionBinding?) -> any Error {
        if let failure = binding?.takeFailure() { return failure }
        if error == .outdatedPlan || error.isMigrationConflict { return error }
        if error.code == .timeout, let interruption = control.interruption { return interruption }
        guard transaction.holdsWriter, transaction.handle?.abortion == error, error.code == .timeout || error.code == .overloaded else {
            return error
        }
        return PostgresError("40001", "\(error)", hint: "Retry the transaction, and keep it short.")
    }

    // MARK: Writing

    private func write(_ statement: Statement, _ plan: StatementPlan, formats: FormatCodes?) throws -> StatementOutcome {
        let statements = plan.preceding.map { Statement($0, statement.parameters) } + [statement]
        guard let columns = plan.columns else {
            let result = try write(statements, of: plan, mayCommit: plan.restartedTables.isEmpty).last
            if !plan.restartedTables.isEmpty { try sequences.restartIdentities(of: plan.restartedTables, in: currentScope().catalog) }
            return StatementOutcome(tag: plan.tag, changes: result?.rowsAffected ?? 0)
        }
        let (convert, isLatin1) = (plan.conversion(context), output.isLatin1)
        let encoder = formats.map { formats in
            ResultEncoder(memory: shared.memory) { [self] row in
                try context.checkInterrupt()
                return try zip(convert?(row) ?? row, columns.indices).map { value, index in
                    try context.encode(value, as: columns[index].type, isBinary: formats.isBinary(index), isLatin1: isLatin1)
                        .map(Value.blob) ?? .null
                }
            }
        }
        let returned: [[Value]]
        do {
            returned = try write(statements, of: plan, mayCommit: encoder != nil, accept: encoder?.check).last?.rows?.rows ?? []
        } catch {
            throw encoder?.failure ?? error
        }
        let rows = encoder?.rows ?? ResultRows(returned)
        if !rows.isEncoded { rows.convert = convert }
        // A SELECT with a write in its WITH clause changes nothing itself, and reports the rows that it returns.
        return StatementOutcome(tag: plan.tag, rows: rows, changes: returned.count)
    }

    /// Runs statements in the current transaction. If they are all of it, they are committed together with other clients' writes.
    ///
    /// - Parameters:
    ///   - plan: nil for DDL, which was translated for the last `currentScope`.
    ///   - accept: runs before such a commit.
    /// - Throws: `StoreError.outdatedPlan`, before anything has run, if the writer has another schema.
    func write(_ statements: [Statement], of plan: StatementPlan?, mayCommit: Bool = true, accept: ResultCheck? = nil) throws
        -> [StatementResult]
    {
        let (binding, revision) = (plan?.binding, plan?.revision ?? scopeRevision)
        shared.statistics.writes.add(1, ordering: .relaxed)
        if versionRead != nil, variables.effective.migration != .none { try checkVersionRead() }
        let results: [StatementResult]
        if mayCommit, try isWholeTransaction() {
            var sql = tracing?.span.map { self.sql.traced(under: $0) } ?? sql
            if variables.effective.migration != .none { sql = sql.writing(.migration(variables.effective.migration)) }
            let conditions = WriteConditions(revision: revision, accept: accept)
            results = try waitForWriter(binding: binding) { sql.transact(statements, if: conditions, answer: $0) }.results
        } else {
            results = try writeInLease(statements, revision: revision, binding: binding)
        }
        for result in results {
            for notice in result.notices { send(notice: PostgresError("00000", notice)) }
        }
        return results
    }

    @discardableResult
    func runInLease(_ statements: [Statement], binding: FunctionBinding? = nil) throws -> [StatementResult] {
        guard let lease = transaction.handle else { throw PostgresError("XX000", "the transaction does not hold the writer") }
        return try run(statements, in: lease, binding: binding)
    }

    func run(_ statements: [Statement], in lease: any SQLTransaction, binding: FunctionBinding?, timeout: Duration? = nil) throws
        -> [StatementResult]
    {
        try waitForWriter(binding: binding) { answer in
            lease.run(statements, timeout: timeout, answer: answer)
            return { lease.interrupt() }
        }
    }

    /// Blocks until a request to the writer is answered.
    ///
    /// - Parameter submit: returns a function that cancels the request.
    func waitForWriter<Answer: Sendable>(
        binding: FunctionBinding?, submit: (@escaping @Sendable (Result<Answer, StoreError>) -> Void) -> @Sendable () -> Void
    ) throws -> Answer {
        try control.checkInterruption()
        let slot = Monitor<Result<Answer, StoreError>?>(nil)
        writerWait = PostgresLimits.writerWait
        control.onInterruption(submit { result in slot.withLockSignalling { $0 = result } })
        let result: Result<Answer, StoreError> = slot.wait { $0 }
        writerWait = nil
        do throws(StoreError) { return try result.get() } catch { throw cause(of: error, binding: binding) }
    }

    // MARK: DDL

    /// DDL that has waited behind other DDL is translated again, unless that was a migration, which it might repeat.
    private func define(_ entry: ParseTree.Entry) throws -> StatementOutcome {
        let migrations = try visibleMigrations()
        do { return try translateAndDefine(entry) } catch let error as StoreError where error == .outdatedPlan {
            try takeWriter()
            guard schema.migrations == migrations else { throw error }
            return try translateAndDefine(entry)
        }
    }

    private func writeDefinitions(_ statements: [Statement]) throws -> Int? {
        let earlier = planner.scope?.names.catalog
        let changes = try write(statements, of: nil).last?.rowsAffected
        if transaction.holdsWriter, let earlier { try sequences.noteCreations(in: currentScope().catalog, since: earlier) }
        return changes
    }

    private func translateAndDefine(_ entry: ParseTree.Entry) throws -> StatementOutcome {
        if DDLTranslator.changesSchema(entry.node) {
            try requireWritable("DDL")
            try checkMigrations()
        }
        let plan = try DDLTranslator.translate(entry, scope: currentScope(), context: context)
        var outcome = StatementOutcome.done(plan.tag)
        if !DDLTranslator.changesSchema(entry.node) {
            // SET CONSTRAINTS concerns only a transaction that can write.
            if transaction.isReadOnly || !mayTakeWriter { return outcome }
        } else if !plan.steps.isEmpty {
            guard schema.isShared else { throw DDLTranslator.filesModeRefusal }
            transaction.hasQueried = true
        }
        var pending: [Statement] = []
        func runPendingInLease() throws {
            let revision = scopeRevision
            try takeWriter()
            guard schemaRevision == revision else { throw StoreError.outdatedPlan }
            if !pending.isEmpty { _ = try writeDefinitions(pending) }
            pending = []
        }
        for step in plan.steps {
            switch step {
            case .sqlite(let text): pending.append(Statement(text))
            case .postgres(let text):
                try runPendingInLease()
                let step = try run(try translate(text), [])
                while try step.rows?.next() != nil {}
                outcome.changes = step.changes
                // A write can make the store carry out a postponed rebuild, which must not outdate the remaining steps.
                currentScope()
            case .restart(let sequence, let value):
                try runPendingInLease()
                try sequences.restart(sequence, at: value, in: currentScope().catalog)
            }
        }
        if !pending.isEmpty { outcome.changes = try writeDefinitions(pending) }
        if !plan.steps.isEmpty { try checkMigrations() }
        for notice in plan.notices { send(notice: notice) }
        if plan.countsRows { outcome.tag = .counted("SELECT") }
        return outcome
    }
}
