import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaPostgresCatalog
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaPostgresWire
import PatinaStore

/// One authenticated client. It runs on a thread of its own, so parsing, translating and waiting never delay another client.
///
/// `Sendable` is unchecked because only one thread uses the session at a time: its own, or, while that one waits, the thread that runs
/// its statement and calls its functions.
final class PostgresSession: @unchecked Sendable {
    /// Whether the running statement is the last of an implicit transaction.
    enum RequestEnd {
        case here, later
        case ifSyncFollows
    }

    let control: SessionControl
    let shared: SharedSessionState
    let endpoint: PostgresEndpoint
    let connection: SessionConnection
    let sql: any SessionSQLAccess
    let context = FunctionContext(clock: wallClockMicroseconds)
    let sequences: SessionSequences
    let tracing: SessionTracing?
    var planner = SessionPlanner()
    /// The committed catalogue with the tables that the token may not know.
    var fullCatalog: (revision: UInt64, catalog: SchemaCatalog)?
    private(set) var variables: SessionVariables
    var transaction = TransactionState()
    /// Set after a serialization failure: the next transaction reserves the writer if its first query has the same tables.
    var retry: (tables: BytewiseSet, until: Instant, reservation: Duration)?
    /// Nil unless the session has read a version table without the lease.
    var versionRead: VersionRead?
    /// The `CommonValues.revision` for which the plans were made.
    var statisticsRevision: UInt64
    var requestEnd = RequestEnd.later
    var prepared: [Bytewise<String>: DescribedQuery] = [:]
    var portals = PortalTable()
    var portalCount = 0
    var spareSink = BatchSink.Spare()
    /// The channels that the session listens on. The value is set for those that are tables.
    var channels: BytewiseDictionary<TableListener?> = [:]
    /// While a statement runs on the writer, how much longer its functions may wait.
    var writerWait: Duration?
    /// The values that ParameterStatus has last reported.
    private var reported: [String: String] = [:]
    private var needsReport = true
    /// When ReadyForQuery was sent, while no request has followed it.
    private var idleSince: Instant?

    /// - Throws: if the startup packet has an invalid setting or an unknown database.
    init(_ control: SessionControl, _ endpoint: PostgresEndpoint, _ shared: SharedSessionState) throws {
        guard endpoint.databases.isEmpty || endpoint.databases.containsBytewise(control.request.database) else {
            throw PostgresError(
                "3D000", "database \"\(control.request.database)\" does not exist",
                hint: "This listener accepts \(endpoint.databases.joined(separator: ", ")) (api.pg.databases).")
        }
        (self.control, self.endpoint, self.shared) = (control, endpoint, shared)
        connection = SessionConnection(control, memory: shared.memory)
        sql = shared.node.sessionSQL(for: control.principal)
        statisticsRevision = sql.commonValues?.revision ?? 0
        sequences = SessionSequences(shared.identities)
        tracing = endpoint.tracer.map(SessionTracing.init)
        func flag(_ isOn: Bool) -> String { isOn ? "on" : "off" }
        let facts: [String: String] = [
            "session_authorization": control.request.user, "is_superuser": flag(control.principal.rights?.administers ?? true),
            "patina.dialect": endpoint.dialect.rawValue, "default_transaction_read_only": flag(endpoint.isReadOnly),
            "max_connections": "\(endpoint.maximumConnections)", "port": "\(endpoint.address.port)", "ssl": flag(endpoint.identity != nil),
        ]
        variables = try SessionVariables(facts: facts, requested: control.request.settings.map { ($0.name, $0.value) })
        applyFormats()
        context.checkInterrupt = {
            try control.checkInterruption()
            if Interrupter.endsStatementOfThread { throw StoreError.interrupted }
        }
    }

    var output: BackendWriter {
        _read { yield connection.output }
        _modify { yield &connection.output }
    }

    /// Serves the client until the connection ends.
    func run() {
        context.session = self
        var farewell: PostgresError?
        do {
            reportVariables()
            output.backendKey(control.key)
            if endpoint.databases.isEmpty, let warning = shared.databaseNames.note(control.request.database, logger: shared.logger) {
                send(notice: warning)
            }
            try sendReady()
            while try step() {}
        } catch {
            farewell = control.termination ?? PostgresError(error)
        }
        endTransaction(isCommitted: false)
        releaseSessionState()
        context.session = nil
        guard let farewell, farewell != .disconnected else { return }
        shared.statistics.count(error: farewell.code)
        control.terminate(farewell)
        output.report(farewell, as: .fatal)
        try? connection.flush()
    }

    /// Handles one message, or waits for one. Returns false when the client has disconnected.
    private func step() throws -> Bool {
        try control.checkTermination()
        switch connection.requests.next() {
        case .needsInput: try waitForRequest()
        case .fatal(let error): throw error
        case .invalid(let error): try fail(error)
        case .message(.terminate): return false
        case .message(let message):
            idleSince = nil
            do { if let tracing { try tracing.handle(message, in: self) } else { try handle(message) } } catch { try fail(error) }
        }
        return true
    }

    private func waitForRequest() throws {
        if idleSince != nil { deliverNotifications() }
        try connection.flush()
        let isInTransaction = transaction.isExplicit
        let timeout = isInTransaction ? variables.effective.idleInTransactionTimeout : variables.effective.idleTimeout
        let deadline = idleSince.flatMap { since in timeout.map { since + $0 } }
        guard try connection.receive(until: deadline, wantsSignals: !channels.isEmpty) == .timedOut else { return }
        throw isInTransaction
            ? PostgresError("25P03", "terminating connection due to idle-in-transaction timeout")
            : PostgresError("57P05", "terminating connection due to idle-session timeout")
    }

    /// Reports the failure of a request. Throws if the session must end instead.
    private func fail(_ thrown: any Error) throws {
        try control.checkTermination()
        let error = describe(thrown)
        if error.code == PostgresError.shuttingDown.code { throw PostgresError.shuttingDown }
        shared.statistics.count(error: error.code)
        abortTransaction()
        output.report(error, as: .error)
        if connection.requests.fail() { try sendReady() } else { try connection.flush() }
    }

    func describe(_ error: any Error) -> PostgresError {
        var described = PostgresError(error, schema: schema.declared)
        if let error = error as? StoreError, error.code == .constraintFailed {
            described.addDetails(of: error, in: currentScope(), context)
        }
        guard described.code == "42P01", !shared.node.availability.mayAnswer else { return described }
        // A new host does not know yet which tables exist.
        var unknown = PostgresError("55000", "this host has not synced with its cluster yet, and does not know the relation")
        unknown.hint = "Try again when /v1/ready returns 200, or connect to another host."
        return unknown
    }

    func sendReady() throws {
        deliverNotifications()
        if needsReport { reportVariables() }
        output.readyForQuery(transaction.status)
        idleSince = .coarseNow
        try connection.flush()
    }

    func send(notice: PostgresError) {
        let isWarning = notice.severity == "WARNING"
        guard isWarning ? variables.effective.sendsWarnings : variables.effective.sendsNotices else { return }
        // A function may warn once for each row, and cannot flush.
        guard output.bytes.count < PostgresLimits.notificationBytes else { return }
        output.report(notice, as: isWarning ? .warning : .notice)
    }

    func warn(_ code: String, _ message: String) {
        var warning = PostgresError(code, message)
        warning.severity = "WARNING"
        send(notice: warning)
    }

    /// Drops everything that outlives transactions, except for the settings.
    func releaseSessionState() {
        (portals, prepared) = (PortalTable(), [:])
        stopListening(on: nil)
        shared.locks.releaseAll(of: control.key.process)
        sequences.reset()
    }

    // MARK: Settings

    func replaceVariables(with new: SessionVariables) {
        if new.effective.translationKey !== variables.effective.translationKey { planner.settingsChanged() }
        transaction.reads.forgetQueries()
        variables = new
        applyFormats()
        needsReport = true
    }

    private func applyFormats() {
        context.settings = variables.effective.formats
        connection.requests.isLatin1 = variables.effective.isLatin1
        connection.output.isLatin1 = variables.effective.isLatin1
    }

    /// Changes the settings so that a rollback restores them.
    func changeVariables(_ change: (inout SessionVariables) throws -> Void) throws {
        var new = variables
        try change(&new)
        transaction.originalVariables = transaction.originalVariables ?? variables
        replaceVariables(with: new)
    }

    private func reportVariables() {
        needsReport = false
        for variable in SessionVariable.all where variable.isReported {
            let value = variables[variable.name.lowercased()] ?? ""
            if reported.updateValue(value, forKey: variable.name) !== value { output.parameterStatus(variable.name, value) }
        }
    }
}
