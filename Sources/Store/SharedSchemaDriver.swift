import PatinaCore

/// The parts of the shared schema that need the whole `Store`: its transactions, its statement runner and its version writer.
struct SharedSchemaDriver {
    let store: Store

    private var replica: ReplicaState { store.replica }
    private var connection: Connection { store.connection }
    private var context: CaptureContext { store.context }
    private var options: StoreOptions { store.options }

    /// Runs a captured transaction of the store's own.
    ///
    /// - Parameter body: returns the notices.
    func changeSchema(_ body: (DDLRunner) throws(StoreError) -> [String]) throws(StoreError) -> TransactionOutcome {
        let outcome = try store.write { () throws(StoreError) in
            context.beginTransaction()
            replica.shared.client = nil
            let mark = context.recorder?.mark
            var result = StatementResult(rowsAffected: 0, duration: .zero)
            result.notices = try body(DDLRunner(replica))
            return try store.finishCapture([result], since: mark)
        }
        store.localVersions.committed(outcome)
        return outcome
    }

    /// See `Store.seedSharedSchema`.
    func seed(_ files: [SchemaFile]) throws(StoreError) -> SchemaReport {
        let seed = try store.schemaSeed(in: files)
        // Built-in tables, and the columns that files add to them, follow the rules of schema files in any case.
        let builtIn = seed?.plainFiles.filter { $0.tableNames.contains { options.builtIn.entry(named: $0) != nil } }
        var report = try store.applySchema(builtIn ?? files)
        guard !store.isSchemaShared else { return report }
        let tables = seed?.schema.tables.filter { options.builtIn.entry(named: $0.name) == nil } ?? []
        let outcome = try changeSchema { runner throws(StoreError) in try runner.seed() + runner.seed(tables) }
        (report.notes, report.undeclaredTables) = (report.notes + outcome.results.flatMap(\.notices), [])
        guard let version = outcome.version else { return report }
        var adoption = report.adoption ?? AdoptedRows(versions: version...version, chunks: [])
        // The chunks must be those of the first versions.
        if (adoption.chunks.last?.id.version ?? adoption.versions.lowerBound - 1) + 1 == version { adoption.chunks += outcome.chunks }
        adoption.versions = adoption.versions.lowerBound...version
        report.adoption = adoption
        return report
    }

    // MARK: Local transactions

    func runWithDDL(_ statements: [Statement], _ willRun: () -> Void) throws(StoreError) -> [StatementResult] {
        var returned = 0
        let (runner, lease) = (DDLRunner(replica), MigrationLease(replica: replica))
        guard replica.shared.hasTransaction || replica.shared.client?.isMigration == true || statements.contains(where: DDLRunner.isDDL)
        else {
            if case let gaps = replica.shared.gate.current, !gaps.isEmpty { for statement in statements { try gaps.admit(statement) } }
            let results = try store.statementRunner.run(statements, willRun, &returned)
            try lease.didRun()
            for statement in statements { replica.shared.client?.note(statement.sql) }
            return results
        }
        var results: [StatementResult] = []
        for statement in statements {
            let revision = replica.schemaRevision
            // A statement that fails may change the schema too, by its rollback.
            defer { if revision != replica.schemaRevision { context.isVisibleSchemaStale = true } }
            willRun()
            if DDLRunner.isDDL(statement) {
                let start = store.statementRunner.now()
                var result = StatementResult(rowsAffected: 0, duration: .zero)
                result.notices = try runner.run(statement)
                result.duration = store.statementRunner.now() - start
                results.append(result)
                continue
            }
            try lease.willRun(statement)
            let notices = try runner.prepare(for: statement)
            try DefinitionGaps(replica: replica).admit(statement)
            if context.isVisibleSchemaStale || revision != replica.schemaRevision, context.visible != nil,
                let rights = context.bearer?.rights
            {
                let version = try connection.integer("PRAGMA schema_version")
                context.visible = try replica.visibleSchemas.schema(for: rights, of: connection, version: version)
                try store.statementRunner.forgetLastStatement()
            }
            context.isVisibleSchemaStale = false
            results += try store.statementRunner.run([statement], {}, &returned)
            if !notices.isEmpty, let last = results.indices.last { results[last].notices += notices }
            try runner.noticeRollback()
        }
        try lease.didRun()
        return results
    }

    /// A migration without DDL needs a record of what it has seen too.
    func willFinish() throws(StoreError) {
        guard replica.shared.client?.isMigration == true, !replica.shared.hasTransaction, !context.buffer.events.isEmpty else { return }
        try DDLRunner(replica).write([])
        // Creating that table changes the schema.
        if try connection.hasTable(UnseenWrites.table) { replica.shared.transaction?.hasUnrecordedRows = false }
    }

    /// Ends a transaction with DDL. Its records come first in its version. Release 0.5.0 needs them in a version of their own.
    func finishSchemaChanges(_ flush: () throws(StoreError) -> TransactionOutcome) throws(StoreError) -> TransactionOutcome {
        try RewrittenRows(replica: replica).mark()
        try IDFinalizer(replica: replica).run()
        let end = try MigrationCommit(replica).prepare()
        // The commit then ends the `SchemaTransaction`.
        replica.hasNewSchema = true
        if replica.shared.transaction?.hasUnrecordedRows != false { context.recorder?.noteIncomplete(tables: end.writtenTables) }
        context.buffer = end.first
        var outcome = try flush()
        if let rows = end.second {
            let declarations = outcome
            store.localVersions.committed(declarations)
            (context.buffer, context.isFlushed) = (rows, false)
            outcome = try flush()
            outcome.chunks = declarations.chunks + outcome.chunks
            if outcome.version == nil { (outcome.version, outcome.timestamp) = (declarations.version, declarations.timestamp) }
        }
        outcome.pendingTables = try PostponedRebuilds(replica: replica).all().map(\.new.id)
        if !end.notices.isEmpty {
            if outcome.results.isEmpty { outcome.results = [StatementResult(rowsAffected: 0, duration: .zero)] }
            outcome.results[outcome.results.count - 1].notices += end.notices
        }
        return outcome
    }

    /// Throws if a client's transaction has written a table that another host is migrating, or has DDL, whose names may soon mean other
    /// objects.
    @inline(never)
    func checkHeldTables() throws(StoreError) {
        let shared = replica.shared
        guard shared.hasTransaction || MigrationLease(replica: replica).writtenTables().contains(where: shared.heldTables.contains) else {
            return
        }
        throw .heldByMigration
    }

    /// Prepares the reload of the in-memory state after a rollback. Returns true if the transaction had DDL.
    func forgetSchemaChanges() -> Bool {
        guard replica.shared.transaction.take() != nil else { return false }
        replica.shared.declarations = nil
        replica.shared.reconsider()
        return true
    }

    // MARK: Background work

    /// The most versions whose unseen writes one step deletes.
    private static let deletedVersions = 4_096

    /// Takes the next step of `upkeep` that writes a local version or expires an archive. Returns the version's chunks.
    func writeForSharedSchema() throws(StoreError) -> [Chunk] {
        // After a failure, the next pass of the maintenance tries again.
        replica.shared.mayHaveWrites = false
        let (declarations, restorer) = (try replica.declarations(), ColumnRestorer(replica: replica))
        guard declarations.isShared else { return [] }
        let (expiry, jobs) = (DropExpiry(replica: replica, declarations: declarations), try restorer.jobs())
        let (archives, tables, pruning) = (try expiry.archives(besides: jobs), try expiry.tables(), try expiry.historyPruning())
        let job = jobs.first { restorer.isReady($0, declarations) && !replica.shared.heldTables.contains($0.table) }
        // Release 0.5.0 kept the records of purged tables, and a concurrent change can add more.
        let purges = !tables.isEmpty || replica.shared.refusal == nil && !declarations.obsoleteRecords.isEmpty
        let settled = try UnseenWrites(replica: replica).groups().settled.prefix(Self.deletedVersions)
        let unconfirmed = try replica.discards().awaitingConfirmation(by: replica.actor)
            .filter { replica.shared.failures[$0.subject.table] == nil }
        guard !unconfirmed.isEmpty || job != nil || !archives.isEmpty || purges || !pruning.isEmpty || !settled.isEmpty else { return [] }
        defer { replica.shared.unseen = nil }
        let outcome = try changeSchema { runner throws(StoreError) in
            if let discard = unconfirmed.first {
                let later = try UnseenWrites(replica: replica).takeVersions(following: discard)
                try runner.record([discard], seen: later, isDismissal: true)
            } else if let job {
                var unseen = ColumnRestorer.UnseenValues()
                try restorer.step(job, unseen: &unseen)
            } else if !archives.isEmpty {
                for entry in archives { try ColumnArchive(connection).discard(entry) }
                replica.schemaWork.mayHaveCleanup = true
            } else if purges {
                try runner.purge(tables)
            } else if !pruning.isEmpty {
                try runner.write(pruning)
            } else {
                try UnseenWrites(replica: replica).delete(settled)
            }
            return []
        }
        replica.shared.mayHaveWrites = true
        return outcome.chunks
    }

    /// Reports how schema files differ from the shared schema. Only the built-in tables among them are created.
    func compareWithSharedSchema(_ files: [SchemaFile]) throws(StoreError) -> SchemaReport {
        var report = SchemaReport()
        let names = files.flatMap(\.tableNames)
        try store.createBuiltInTables(names)
        guard names.contains(where: { options.builtIn.entry(named: $0) == nil }) else { return report }
        func own(_ schema: DeclaredSchema) -> DeclaredSchema {
            DeclaredSchema(tables: schema.tables.filter { options.builtIn.entry(named: $0.name) == nil })
        }
        var differences: [String]
        do throws(StoreError) {
            let current = own(try store.declaredSchema())
            var wanted = own(try DeclaredSchema(files: files))
            if !options.sharedSchema.allowsLocalConstraints { wanted.removeForeignKeys(absentFrom: current) }
            let diff = SchemaDiff(from: current, to: wanted, drops: false)
            differences = diff.statements.map { "the files need \($0)" } + diff.obstacles + diff.extras.map { "the files lack \($0)" }
        } catch {
            guard !error.isFatal else { throw error }
            differences = [error.description]
        }
        guard let first = differences.first else { return report }
        let more = differences.count > 1 ? ", and \(differences.count - 1) more" : ""
        report.notes = [
            "the cluster's schema is shared, so the schema files are not applied. They differ from it (\(first)\(more)): remove them from "
                + "the configuration, or apply them with `patina schema apply`"
        ]
        return report
    }
}

/// Lets merges change the tables of a store.
struct SharedSchemaFollower: DeclarationFollower {
    unowned let store: Store

    var mayChangeTables: Bool { !store.isTakingSharedSnapshot }

    func follow(_ declarations: SchemaDeclarations, tables: BytewiseSet, written: BytewiseSet) throws(StoreError) {
        let replica = store.replica
        replica.context.setCapturing(false)
        try SchemaEditor(replica).create(.clusterRecords, OpenTransaction())
        let (applier, due) = (
            DeclarationApplier(replica: replica, goal: SchemaGoal(declarations)),
            replica.pendingTables(declarations).filter(tables.contains)
        )
        guard !due.isEmpty else { return }
        for id in try applier.apply(due) where tables.contains(id) {
            guard let table = replica.catalog.table(onWire: id), let current = table.declaration, let target = applier.target(of: table)
            else { continue }
            // As on the host that ran the DDL, a large table is rebuilt online unless the transaction's rows depend on it.
            let isNeeded = written.contains(id) && TableRedefinition(from: current, to: target).affectsRows
            if !isNeeded, try replica.size(of: table) == .large { continue }
            while try !applier.rebuild(id, .oneStep) {}
        }
    }
}
