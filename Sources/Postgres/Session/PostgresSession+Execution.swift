import Glibc
import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaPostgresCatalog
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaStore

/// Runs statements on a reader, in a group commit, or in the transaction's lease or snapshot.
extension PostgresSession {
    /// Runs the portal's statement up to its first rows.
    func start(_ portal: Portal) throws -> StatementOutcome {
        let outcome: StatementOutcome
        switch (portal.statement.body, portal.plan) {
        case (.utility(let entry), _):
            shared.statistics.utilities.add(1, ordering: .relaxed)
            outcome = try runUtility(entry, in: portal)
        case (.definition(let entry), _): outcome = try PostgresError.refusingUnvalidatedRows(of: entry.node) { try define(entry) }
        case (_, let plan?): outcome = try run(plan, of: portal)
        case (_, nil): outcome = .done("")
        }
        portal.outcome = outcome
        return outcome
    }

    /// A statement that has waited for a migration is planned again, if it is the first of its transaction to use the writer.
    private func run(_ plan: StatementPlan, of portal: Portal, attempts: Int = 3) throws -> StatementOutcome {
        let isFirst = transaction.handle == nil
        do {
            return try run(plan, portal.parameters)
        } catch let error as StoreError where error == .outdatedPlan && isFirst && attempts > 1 {
            releaseHandle()
            // The client has its columns already, and its parameters were converted to their types.
            guard let new = try self.plan(for: portal.statement), new.columns == plan.columns, new.parameterTypes == plan.parameterTypes
            else { throw error }
            return try run(new, of: portal, attempts: attempts - 1)
        }
    }

    func run(_ plan: StatementPlan, _ parameters: [Value]) throws -> StatementOutcome {
        if let error = plan.planningError { throw error }
        if plan.writes || plan.locksRows || plan.changesSequences { try requireWritable(plan.command) }
        let statement = try plan.statement(parameters)
        transaction.hasQueried = true
        var outcome = StatementOutcome(tag: plan.tag)
        if plan.writes || plan.changesSequences { seedIdentities() }
        if plan.writes {
            let result = try write(plan.preceding.map { Statement($0, statement.parameters) } + [statement], of: plan).last
            if !plan.restartedTables.isEmpty { shared.identities.restartIdentities(of: plan.restartedTables, in: currentScope().catalog) }
            if plan.columns != nil { outcome.rows = ResultRows(result?.rows?.rows ?? []) }
            // A SELECT with a write in its WITH clause changes nothing itself, and reports the rows that it returns.
            outcome.changes = plan.columns != nil ? result?.rows?.rows.count ?? 0 : result?.rowsAffected ?? 0
        } else {
            shared.statistics.reads.add(1, ordering: .relaxed)
            outcome.rows = try read(statement, plan)
        }
        if let types = plan.storedTypes { outcome.rows?.convert = { [context] in try SQLiteStatement.load($0, as: types, context) } }
        return outcome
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

    private func read(_ statement: Statement, _ plan: StatementPlan) throws -> ResultRows {
        guard plan.usesTables else { return stream(statement, binding: plan.binding, in: nil) }
        if plan.locksRows || transaction.isRepeatable, !transaction.holdsWriter, try !isWholeTransaction() {
            if plan.locksRows { try takeWriter() } else { try isolate() }
        }
        guard transaction.holdsWriter else { return stream(statement, binding: plan.binding, in: transaction.handle) }
        do {
            return ResultRows(try runInLease([statement], binding: plan.binding).last?.rows?.rows ?? [])
        } catch {
            return ResultRows([], failure: error)
        }
    }

    /// Starts a query on a reader, or in a snapshot.
    func stream(_ statement: Statement, binding: FunctionBinding?, in snapshot: (any SQLTransaction)?) -> ResultRows {
        let sink = BatchSink()
        var cancel: @Sendable () -> Void = {}
        if let snapshot {
            cancel = snapshot.query(statement, timeout: nil, into: sink)
            control.onInterruption(cancel)
        } else {
            sql.queryOnThisThread(statement, into: sink) {
                cancel = $0
                control.onInterruption($0)
            }
        }
        let batch = sink.take()
        let failure = batch.failure.map { cause(of: $0, binding: binding) }
        guard let resume = batch.resume else { return ResultRows(batch.rows, failure: failure) }
        let advance = { [unowned self, cancel] (resume: @Sendable () -> Void) -> (BatchSink.Batch, (any Error)?) in
            control.onInterruption(cancel)
            resume()
            let batch = sink.take()
            return (batch, batch.failure.map { cause(of: $0, binding: binding) })
        }
        return ResultRows(batch.rows, then: .init(cancel: cancel, advance: advance, resume: resume))
    }

    /// The store reports only that a function failed or that the statement was interrupted. The session knows why.
    func cause(of error: StoreError, binding: FunctionBinding?) -> any Error {
        if let failure = binding?.takeFailure() { return failure }
        if error == .outdatedPlan || error.isMigrationConflict { return error }
        if error.code == .timeout, let interruption = control.interruption { return interruption }
        guard transaction.holdsWriter, transaction.handle?.abortion == error, error.code == .timeout || error.code == .overloaded else {
            return error
        }
        return PostgresError("40001", "\(error)", hint: "Retry the transaction. Keep it short, or raise api.pg.lease_timeout.")
    }

    // MARK: Writing

    /// Runs statements in the current transaction. If they are all of it, they are committed together with other clients' writes.
    ///
    /// - Parameter plan: nil for DDL, which is translated just before.
    func write(_ statements: [Statement], of plan: StatementPlan?, mayCommit: Bool = true) throws -> [StatementResult] {
        let (binding, plannedAt) = (plan?.binding, plan?.migrations ?? scopeMigrations)
        shared.statistics.writes.add(1, ordering: .relaxed)
        let results: [StatementResult]
        if mayCommit, try isWholeTransaction() {
            results = try waitForWriter(binding: binding) { sql.transact(statements, plannedAt: plannedAt, answer: $0) }.results
        } else {
            try takeWriter()
            guard schema.migrations == plannedAt else { throw StoreError.outdatedPlan }
            results = try runInLease(statements, binding: binding)
        }
        for result in results {
            for notice in result.notices { send(notice: PostgresError("00000", notice)) }
        }
        return results
    }

    @discardableResult
    func runInLease(_ statements: [Statement], binding: FunctionBinding? = nil) throws -> [StatementResult] {
        guard let lease = transaction.handle else { throw PostgresError("XX000", "the transaction does not hold the writer") }
        return try waitForWriter(binding: binding) { answer in
            lease.run(statements, timeout: nil, answer: answer)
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

    /// This takes a few seconds at most, after a start. A session that holds the writer would keep the node from catching up, so it waits
    /// before it takes the writer.
    func awaitIdentities() {
        while shared.identities.delays(statementsOf: currentScope().catalog), !transaction.holdsWriter, control.interruption == nil {
            usleep(2_000)
        }
    }

    /// Finds the highest values of identity columns whose counters are unknown.
    func seedIdentities() {
        awaitIdentities()
        for probe in shared.identities.probes(for: currentScope().catalog) {
            let statement = Statement(probe.sql)
            // A table that this transaction has created exists only on the writer.
            let rows =
                transaction.holdsWriter
                ? ResultRows((try? runInLease([statement]).last?.rows?.rows) ?? []) : stream(statement, binding: nil, in: nil)
            let highest = try? rows.next()?.first
            guard control.interruption == nil else { return }
            shared.identities.seed(probe, highest: highest)
        }
    }

    // MARK: DDL

    /// A migration tool reads its version table at the start of the block. After another host's migration, it would repeat that one.
    private func checkMigrations() throws {
        guard let known = transaction.migrations, known != schema.migrations else { return }
        throw PostgresError(
            "40001", "another transaction has migrated the schema since this transaction began", hint: "Retry the transaction.")
    }

    private func define(_ entry: ParseTree.Entry) throws -> StatementOutcome {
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
        for step in plan.steps {
            switch step {
            case .sqlite(let text): pending.append(Statement(text))
            case .postgres(let text):
                try takeWriter()
                if !pending.isEmpty { _ = try write(pending, of: nil) }
                pending = []
                let step = try run(try translate(text), [])
                while try step.rows?.next() != nil {}
                outcome.changes = step.changes
            }
        }
        if !pending.isEmpty { outcome.changes = try write(pending, of: nil).last?.rowsAffected }
        if !plan.steps.isEmpty { try checkMigrations() }
        for notice in plan.notices { send(notice: notice) }
        if plan.countsRows { outcome.tag = .counted("SELECT") }
        return outcome
    }
}
