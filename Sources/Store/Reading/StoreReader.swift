import CSQLite
import PatinaCore

/// Opens connections that read a store's committed data, on any thread, for as long as the store is open.
public struct ReaderSource: Sendable {
    let location: StoreLocation
    let options: StoreOptions
    private let epoch: SchemaEpoch
    let notes: LedgerNotes
    let indexAlarm: IndexAlarm
    /// Nil in simulations.
    package let activity: TableActivity?
    package let definitions: DefinitionGate

    init(
        location: StoreLocation, options: StoreOptions, epoch: SchemaEpoch, notes: LedgerNotes, activity: TableActivity?, alarm: IndexAlarm,
        definitions: DefinitionGate
    ) {
        indexAlarm = alarm
        self.definitions = definitions
        self.activity = activity
        self.location = location
        self.options = options
        self.epoch = epoch
        self.notes = notes
    }

    /// Records what the node knows about missing versions, for queries about gaps.
    public func note(_ absent: AbsentVersions) { notes.note(absent) }

    /// Exposes the node's member details to queries.
    package func show(_ members: MemberDetails) { notes.members = members }

    /// Sets the source of `__patina_services`, or releases it.
    package func show(services: (any ServiceInstanceSource)?) { notes.services = services }

    /// Creates an empty file with the database's permissions, for data derived from it, unless the file exists.
    public func makeFile(_ path: String) {
        if case .file(let database) = location { DatabaseFiles.make(path, like: database) }
    }

    public func make() throws(StoreError) -> StoreReader {
        try StoreReader(location, options: options, epoch: epoch, notes: notes, indexAlarm: indexAlarm)
    }
}

/// A read-only connection that runs clients' queries and serves versions to peers. It is not `Sendable`: one thread at a time may use it.
public final class StoreReader {
    private let connection: Connection
    private let options: StoreOptions
    private let clocks: ReaderClocks
    private let tables: QueryTables
    private let authorizer = ReadAuthorizer()
    private let epoch: SchemaEpoch
    private let notes: LedgerNotes
    /// The schema epoch of the cached statements.
    private var knownEpoch: Int
    private var visibleSchemas: VisibleSchemas
    private var isClosed = false

    init(
        _ location: StoreLocation, options: StoreOptions, epoch: SchemaEpoch = SchemaEpoch(),
        notes: LedgerNotes = LedgerNotes(), indexAlarm: IndexAlarm? = nil
    ) throws(StoreError) {
        self.options = options
        self.epoch = epoch
        self.notes = notes
        knownEpoch = epoch.current
        visibleSchemas = VisibleSchemas(for: .query, byteLimit: options.scale.visibleSchemaBytes)
        connection = try Connection(
            location, readOnly: true, userStatementLimit: options.scale.readerStatements, hasLookaside: options.scale.hasLookaside)
        clocks = ReaderClocks(connection)
        do throws(StoreError) {
            sqlite3_busy_timeout(connection.handle, options.scale.busyMilliseconds)
            try connection.execute("PRAGMA query_only = ON")
            // Large sorts go to the disk.
            try connection.execute("PRAGMA temp_store = \(options.scale.spills ? "FILE" : "MEMORY")")
            try connection.execute("PRAGMA cache_size = -\(options.scale.readerCacheKiB)")
            if case .file = location { try connection.execute("PRAGMA mmap_size = \(Connection.mappedBytes)") }
            AllowedSQL.dropModules(of: connection)
            if !options.simulated || options.sharedSchema.isEnabled { try HostedFunctions.install(on: connection) }
            tables = try QueryTables(clocks, limits: options.limits, notes: notes)
        } catch {
            connection.close()
            throw error
        }
        connection.corruptionDiagnoser = indexAlarm
        authorizer.install(connection.handle)
        connection.boundValues(true)
    }

    deinit { close() }

    /// Compiles a query. Throws `StoreError.notReadOnly` for a statement that might write, control transactions or attach databases.
    public func prepare(_ statement: Statement) throws(StoreError) -> RowCursor {
        guard !isClosed else { throw .closed }
        if epoch.current != knownEpoch { try forgetSchema() }
        authorizer.begin()
        defer { authorizer.isRestricted = false }
        let prepared: PreparedStatement
        do throws(StoreError) {
            prepared = try compile(statement)
        } catch {
            if let refusal = authorizer.refusal { throw .statementRefused(message: refusal, sql: statement.sql) }
            if authorizer.refused { throw .notReadOnly }
            throw error
        }
        guard sqlite3_stmt_readonly(prepared.handle) != 0 else { throw .notReadOnly }
        do throws(StoreError) {
            try statement.bind(to: prepared, allowsMissingNames: true)
        } catch {
            connection.recycle(prepared, statement.sql)
            throw error
        }
        return RowCursor(prepared, statement, connection)
    }

    /// Compiles a query with the rights of a token. Questions about the schema are answered from the tables that it may see.
    package func prepare(_ statement: Statement, by bearer: Bearer) throws(StoreError) -> RowCursor {
        guard !bearer.rights.readsEverything else { return try prepare(statement) }
        guard !isClosed else { throw .closed }
        // The epoch is read first, so that the schema read afterwards is at least as new.
        if epoch.current != knownEpoch { try forgetSchema() }
        let hold = try SchemaPin(connection)
        let visible = try visibleSchemas.schema(for: bearer.rights, of: connection, version: hold.version)
        guard let own = try visible.admit(statement.sql) else {
            let cursor = try prepare(statement)
            cursor.held = hold
            return cursor
        }
        try statement.bind(to: own, allowsMissingNames: true)
        let cursor = RowCursor(own, statement, visible.connection)
        cursor.held = visible
        return cursor
    }

    /// Makes all queries read one snapshot, until the returned object is released.
    package func holdSnapshot() throws(StoreError) -> AnyObject {
        guard !isClosed else { throw .closed }
        return try SchemaPin(connection)
    }

    /// Like `holdSnapshot`, for a connection that other queries use afterwards.
    ///
    /// - Returns: a function that ends the snapshot.
    package func beginSnapshot() throws(StoreError) -> () -> Void {
        let first = epoch.current
        var pin: AnyObject? = try holdSnapshot()
        return { [self] in
            _ = pin.take()
            // Statements that were compiled meanwhile belong to the snapshot's schema.
            if epoch.current != first { knownEpoch = first }
        }
    }

    /// The names that a query can read.
    package func relations() throws(StoreError) -> Relations {
        let sql = """
            SELECT name, iif(type = 'view', sql, NULL), name IN (SELECT name FROM __patina_tables) OR name = '__patina_members'
            FROM sqlite_schema WHERE type IN ('table', 'view')
            """
        let statement = try connection.prepareUncached(sql)
        var relations = Relations()
        relations.byName[ServiceInstanceSchema.name] = .reported(ServiceInstanceSchema.name)
        while try statement.step() {
            let name = statement.text(0)
            let isReported = statement.integer(2) != 0 && !Table.isInternal(name)
            relations.byName[folded(name)] = statement.value(1) != .null ? .view(statement.text(1)) : isReported ? .reported(name) : .other
        }
        return relations
    }

    private func compile(_ statement: Statement) throws(StoreError) -> PreparedStatement {
        while true {
            do throws(StoreError) { return try connection.userStatement(statement.sql) } catch {
                guard try tables.addMissing(error) else { throw error }
            }
        }
    }

    /// Drops the statements that were compiled for an older schema.
    private func forgetSchema() throws(StoreError) {
        let current = epoch.current
        connection.dropStatements()
        tables.forgetTables()
        visibleSchemas.forget()
        // SQLite checks its cached schema against the file when a statement runs, not when one is compiled.
        _ = try connection.integer("SELECT count(*) FROM sqlite_schema WHERE name = ''")
        knownEpoch = current
    }

    /// Serves versions to a peer, as `Store.perform(.read)` does.
    public func read(_ request: ReadRequest) -> StoreResult { StoreResult(execute(StoreTask(StoreOperation.read(request)))) }

    /// Runs a read or an audit step. Every other kind of task is `unsupported`.
    package func execute(_ task: StoreTask) -> StoreReply {
        do throws(StoreError) {
            guard !isClosed else { throw .closed }
            connection.boundValues(false)
            defer { connection.boundValues(true) }
            // The sites and the catalog must be those of the rows, or a row of a new site would look damaged.
            try connection.statement(.beginReading).run()
            defer { connection.rollBack() }
            let current = try clocks.current()
            if task.kind == .audit { options.giveRetentions(to: current.catalog) }
            let reader = VersionReader(clocks: current, limits: options.limits, refreshesClocks: true, postponed: notes.postponed)
            switch task {
            case .read(let request): return try reader.answer(request)
            case .audit(let step): return .audit(try reader.answer(step))
            case .apply, .saveMembers, .snapshot: return .unsupported
            }
        } catch {
            return .failed(reason: error.description)
        }
    }

    public var interrupter: Interrupter { connection.interrupter }

    /// Closes the connection, once its cursors are gone. May be called twice.
    public func close() {
        guard !isClosed else { return }
        isClosed = true
        visibleSchemas.forget()
        clocks.close()
        connection.close()
    }
}
