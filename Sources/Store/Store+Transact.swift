import CSQLite
import Glibc
import PatinaCore

extension Store {
    /// Runs the statements in order as one transaction. If any fails, nothing has happened.
    ///
    /// Statements that control transactions, change the schema or attach databases are refused; SAVEPOINT, RELEASE and ROLLBACK TO are
    /// allowed. Returns after the commit, as durable as `StoreOptions.synchronous` says.
    ///
    /// - Parameters:
    ///   - key: of a transaction that may come again; it is run once only.
    ///   - willRun: called before each statement, and before the commit: so that an engine can bound the time of each.
    public func transact(
        _ statements: [Statement], key: RequestKey? = nil, willRun: () -> Void = {}
    ) throws(StoreError) -> TransactionOutcome {
        try checkUsable()
        let outcome = try retryingAfterIndexRepair { () throws(StoreError) in
            try write { () throws(StoreError) in try capture(statements, key: key, willRun: willRun) }
        }
        committed(outcome)
        return outcome
    }

    /// Runs the statements within the open transaction and turns what they changed into a version. The caller commits.
    func capture(_ statements: [Statement], key: RequestKey?, willRun: () -> Void) throws(StoreError) -> TransactionOutcome {
        guard let key else { return try capture(statements, willRun) }
        let (log, digest) = (RequestLog(connection: connection), RequestLog.digest(statements))
        if let known = try log.find(key, digest) { return known }
        let outcome = try capture(statements, willRun)
        context.setCapturing(false)
        defer { context.setCapturing(true) }
        try log.record(key, digest, outcome, now: options.wallClock())
        return outcome
    }

    private func capture(_ statements: [Statement], _ willRun: () -> Void) throws(StoreError) -> TransactionOutcome {
        context.beginTransaction()
        let mark = context.recorder?.mark
        // Of a single statement nothing is taken back but everything.
        if statements.count > 1 { try connection.statement(.enlist).run() }
        if context.visible != nil { try forgetLastStatement() }
        let results = try run(statements, willRun)
        willRun()
        let outcome = try logsWrites ? flushLogging(results) : flush(results)
        if let version = outcome.version {
            context.recorder?.endVersion(actor, version)
        } else if let mark {
            context.recorder?.endWithoutVersion(since: mark)
        }
        return outcome
    }

    /// The one that has run last, and is not back in the cache yet: a long transaction has the same text again and again.
    private typealias LastStatement = (sql: String, compiled: PreparedStatement)

    private func recycle(_ last: inout LastStatement?) {
        guard let (sql, compiled) = last.take() else { return }
        connection.recycle(compiled, sql)
    }

    /// Runs the statements of one transaction.
    private func run(_ statements: [Statement], _ willRun: () -> Void) throws(StoreError) -> [StatementResult] {
        var results: [StatementResult] = []
        results.reserveCapacity(statements.count)
        var start = now()
        var returned = 0
        var last: LastStatement?
        defer { recycle(&last) }
        for statement in statements {
            willRun()
            if let visible = context.visible {
                recycle(&last)
                try admit(statement, to: visible)
            }
            var result = try run(statement, &returned, after: &last)
            // One reading ends a statement and begins the next.
            let end = now()
            result.duration = end - start
            results.append(result)
            start = end
        }
        return results
    }

    /// - Parameter returned: bytes that the transaction's statements have returned so far.
    private func run(_ statement: Statement, _ returned: inout Int, after last: inout LastStatement?) throws(StoreError) -> StatementResult
    {
        // What is bound belongs to the parameters. Those of a large transaction are made anew by each reading, so these have to stay until
        // the compiled statement has run. It does not run again before all of its parameters are bound anew.
        if statement.isPacked { return try run(Statement(statement.sql, statement.parameters), &returned, after: &last) }
        defer { withExtendedLifetime(statement) {} }
        context.phase = .user
        context.willCompile()
        connection.boundValues(true)
        defer {
            connection.boundValues(false)
            context.phase = .own
        }
        do throws(StoreError) {
            let prepared = try compile(statement.sql, after: &last)
            if prepared.updates == nil { try examine(prepared, prepared.compiledText(of: statement.sql)) }
            context.updates = prepared.updates
            if let insert = prepared.keylessInsert, insert.needsKeys(statement.parameters) {
                let twin = try twin(of: insert, statement.sql)
                twin.dateCalls = prepared.dateCalls
                // What is bound belongs to the statement, which lives until the parameters are cleared.
                defer { twin.clear() }
                return try run(twin, statement, &returned)
            }
            return try run(prepared, statement, &returned)
        } catch {
            // It may have stopped between two rows, and is ended while its parameters are there.
            recycle(&last)
            if let excess = context.excess { throw excess }
            if context.refusal != nil, let analysis = Analysis(statement.sql) { return try analyze(analysis) }
            if let refusal = context.refusal ?? QueryTables.refusal(of: error) {
                throw .statementRefused(message: refusal, sql: statement.sql)
            }
            throw error.isOutOfMemory ? Self.outOfMemory : indexAlarm.diagnose(error)
        }
    }

    private func compile(_ sql: String, after last: inout LastStatement?) throws(StoreError) -> PreparedStatement {
        if let (text, compiled) = last, StatementCache.haveSameBytes(text, sql) {
            connection.interrupter.boundPatterns(for: sql)
            return compiled
        }
        recycle(&last)
        let compiled = try compile(sql)
        last = (sql, compiled)
        return compiled
    }

    /// A text of some hundred bytes can become a statement of gigabytes.
    private func compile(_ sql: String) throws(StoreError) -> PreparedStatement {
        do throws(StoreError) {
            return try QueryMemory.countedForTransaction { () throws(StoreError) in try connection.userStatement(sql) }
        } catch {
            guard error.isOutOfMemory else { throw error }
            throw .busy(
                message: "out of memory: the statement itself needs more than is left for queries and transactions (perf.memory_mb), "
                    + "before it runs; make several of it")
        }
    }

    static let outOfMemory = StoreError.busy(
        message: "out of memory: the statement needs more than is left for queries and transactions (perf.memory_mb); make several of it, "
            + "or try again later")

    private func run(
        _ prepared: PreparedStatement, _ statement: Statement, _ returned: inout Int
    ) throws(StoreError) -> StatementResult {
        try statement.bind(to: prepared)
        var rows: ReturnedRows?
        try QueryMemory.countedForTransaction { () throws(StoreError) in
            try connection.interrupter.watching { () throws(StoreError) in
                if prepared.columnCount > 0 { rows = try self.rows(of: prepared, &returned) } else { _ = try prepared.step() }
            }
        }
        if let violation = context.excess ?? context.buffer.violation { throw violation }
        let isReadOnly = sqlite3_stmt_readonly(prepared.handle) != 0
        return StatementResult(
            rowsAffected: isReadOnly ? 0 : Int(sqlite3_changes64(connection.handle)), duration: .zero, rows: rows)
    }

    private func rows(of prepared: PreparedStatement, _ returned: inout Int) throws(StoreError) -> ReturnedRows {
        var rows: [[Value]] = []
        let columns = prepared.columnCount
        while try prepared.step() {
            let row = (0..<columns).map { prepared.value($0) }
            // A value costs memory even when it is NULL.
            returned += row.reduce(0) { $0 + 16 + $1.contentBytes }
            guard returned <= ReturnedRows.byteLimit else {
                throw .tooLarge(
                    message:
                        "the statements of a transaction return more than \(ReturnedRows.byteLimit >> 20) MiB: ask in a query of its own")
            }
            rows.append(row)
        }
        return ReturnedRows(columns: prepared.columnNames, rows: rows)
    }

    /// Looks at a user's statement when it was compiled.
    private func examine(_ prepared: PreparedStatement, _ sql: String) throws(StoreError) {
        if let name = context.compiledInsert, let table = catalog.table(named: name), table.keying == .rowidAlias {
            prepared.keylessInsert = try keylessInsert(prepared, sql, table)
        }
        prepared.updates = UpdatedColumns(context.compiledUpdates)
    }

    private func keylessInsert(_ prepared: PreparedStatement, _ sql: String, _ table: Table) throws(StoreError) -> KeylessInsert? {
        if options.keepsNumbering(of: table.name) { return nil }
        guard let insert = InsertText(sql) else { return nil }
        context.phase = .own
        defer { context.phase = .user }
        // Those that VALUES without names are for.
        let names = try connection.statement("SELECT name FROM pragma_table_xinfo(?1) WHERE hidden = 0 ORDER BY cid")
        try names.bind(1, text: table.name)
        var columns: [String] = []
        while try names.step() { columns.append(names.text(0)) }
        return KeylessInsert(prepared, insert, key: (table.keyColumns[0].name, table.id), columns: columns)
    }

    private func twin(of insert: KeylessInsert, _ sql: String) throws(StoreError) -> PreparedStatement {
        if let compiled = insert.compiled { return compiled }
        do throws(StoreError) {
            let compiled = try connection.prepareUncached(insert.sql)
            insert.compiled = compiled
            return compiled
        } catch {
            throw .statementRefused(
                message: "no keys can be made up for the rows of this statement (\(error)): give each row its key", sql: sql)
        }
    }

    /// Turns what was captured into a version: clocks, key list and chunks. The caller commits.
    func flush(_ results: [StatementResult]) throws(StoreError) -> TransactionOutcome {
        let timestamp = clock.tick(wall: options.wallClock())
        var outcome = TransactionOutcome(results: results, version: nil, timestamp: timestamp, chunks: [])
        forgottenHeld = HeldTotals()
        if !context.buffer.isEmpty {
            let next = try nextVersion()
            tally?.enter(site: ownSite, timestamp)
            context.setCapturing(false)
            let chunkBytes = options.limits.chunkBytes / (chaos.point(.chunksSmall) ? 16 : 1)
            // So large a transaction would fill the overlay by itself: its clocks go to their tables.
            if context.buffer.events.count > unfoldedLimit / 4 {
                try flushInParts(next, chunkBytes: chunkBytes, &outcome)
            } else {
                try flushAtOnce(next, chunkBytes: chunkBytes, &outcome)
            }
            context.setCapturing(true)
            if !pauses.thrown.isEmpty { PauseMark.add(to: &outcome.chunks, of: pauses.thrown) }
        }
        context.isFlushed = true
        return outcome
    }

    private func flushAtOnce(_ next: UInt64, chunkBytes: Int, _ outcome: inout TransactionOutcome) throws(StoreError) {
        let clocks = clocks
        var folder = TransactionFolder(
            context.buffer, tables: catalog.tables, clocks: clocks, site: ownSite, version: next, marksInsertions: options.forgetsDeletions)
        let folded = try folder.fold()
        if chaos.point(.foldedEarly) { try clocks.fold() } else { try makeRoom(rows: folded.rows.count) }
        let writer = TransactionWriter(
            buffer: context.buffer, folded: folded, tables: catalog.tables, clocks: clocks, chunkBytes: chunkBytes, logsClocks: true)
        guard let written = try writer.writeClocks(tally) else { return }
        try forgetHeld(overwrittenBy: folded)
        let keys: [UInt8]
        if folded.rows.count > KeyPages.rowLimit {
            var pages = KeyPageWriter(connection, site: ownSite, version: next)
            try writer.listKeys(in: &pages)
            keys = pages.finish()
        } else {
            keys = writer.listKeys()
        }
        try insertVersion(next, lastSequence: written.lastSequence, keys: keys, clocks: written.clocks, &outcome)
        outcome.chunks = writer.makeChunks(actor: actor, timestamp: outcome.timestamp, lastSequence: written.lastSequence)
        // Last, because nothing can fail any more but the commit.
        try take(written.clocks, of: Bookkeeping.versionID(ownSite, next))
    }

    func insertVersion(
        _ next: UInt64, lastSequence: UInt64, keys: [UInt8], clocks: [UInt8]?, _ outcome: inout TransactionOutcome
    ) throws(StoreError) {
        try Bookkeeping.insertVersion(
            connection, site: ownSite, version: next, timestamp: outcome.timestamp, lastSequence: lastSequence, keys: keys, clocks: clocks)
        if unwritten.ownVersions >= UnwrittenRanges.ownVersionLimit { try unwritten.writeOwn(books) }
        outcome.version = next
    }

    /// Bytes of the overlay from which on it is folded, whatever the number of clocks.
    static var unfoldedBytes: Int { 8 << 20 }

    func take(_ log: [UInt8]?, of id: Int64) throws(StoreError) {
        guard let log else { return overlay.took(id, logBytes: nil) }
        do { try ClockLog.replay(log, of: id, into: overlay) } catch {
            throw .corrupt(message: "a log of clocks that was written just now cannot be read: \(error.reason)")
        }
    }

    /// Brings memory up to date after the commit.
    func committed(_ outcome: TransactionOutcome) {
        if outcome.isRepeated { return }
        context.buffer.clear()
        guard let version = outcome.version else { return }
        catalog.held.subtract(forgottenHeld)
        forgottenHeld = HeldTotals()
        ledger.apply(.completed(actor, versions: version...version))
        unwritten.ownVersions += 1
    }

    /// A reading for durations; always zero in a simulation, where real time must not show.
    private func now() -> Duration {
        if options.simulated { return .zero }
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }
}
