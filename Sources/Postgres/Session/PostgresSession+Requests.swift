import PatinaCore
import PatinaPostgresTypes
import PatinaPostgresWire
import PatinaStore

/// The messages of the simple and the extended query protocol.
extension PostgresSession {
    func handle(_ message: FrontendMessage) throws {
        switch message {
        case .query(let text): try query(text)
        case .parse(let name, let text, let types): try timed { try parse(text, as: name, declaring: types) }
        case .bind(let request): try timed { try bind(request) }
        case .describe(let target): try describe(target)
        case .execute(let name, let limit): try timed { try execute(try portal(named: name), rowLimit: limit) }
        case .close(let target):
            switch target {
            case .statement(let name): prepared[name] = nil
            case .portal(let name): portals[name] = nil
            }
            output.send(.closeComplete)
        case .sync:
            try timed { try finishImplicitTransaction() }
            try sendReady()
        case .flush: try connection.flush()
        case .terminate, .copyData, .copyDone, .copyFail: break
        }
        try connection.flushIfFull()
    }

    /// Runs one step of a request, which a cancel request or `statement_timeout` can interrupt.
    private func timed<Result>(_ body: () throws -> Result) rethrows -> Result {
        control.beginStatement(timeout: variables.effective.statementTimeout)
        defer {
            control.endStatement()
            // A write has returned all its rows by now, so its state would only hold memory.
            context.write = WriteState()
        }
        return try body()
    }

    private func query(_ text: String) throws {
        if !prepared.isEmpty { prepared[""] = nil }
        portals[""] = nil
        let charge = SessionCharge(shared.memory, allowance: SessionCharge.allowance)
        defer { charge.release() }
        let statements = try statements(of: text, declaredTypes: nil, charge)
        if statements.isEmpty {
            try finishImplicitTransaction()
            output.send(.emptyQuery)
        }
        for (index, statement) in statements.enumerated() {
            requestEnd = index == statements.count - 1 ? .here : .later
            try timed {
                try enterTransaction(for: statement)
                let (portal, outcome) = try start(simple: statement)
                let count = try portal.sendRows(limit: nil, to: connection, context)
                // The client must not see success if the commit fails.
                if requestEnd == .here { try finishImplicitTransaction() }
                output.commandComplete(outcome.tag.text(rows: outcome.changes ?? count))
            }
            try connection.flushIfFull()
        }
        try sendReady()
    }

    /// Starts a statement of the simple protocol, and describes its rows.
    private func start(simple statement: ClientStatement, attempt: Int = 1) throws -> (Portal, StatementOutcome) {
        let plan = try plan(for: statement)
        if let error = plan?.planningError { throw error }
        guard plan?.parameterTypes.isEmpty ?? true else { throw PostgresError("42P02", "there is no parameter $1") }
        let formats = fetchedPortal(of: statement)?.formats ?? .text
        let portal = Portal(statement, plan: plan, parameters: [], columns: try columns(of: statement, plan), formats: formats)
        // PostgreSQL describes the rows of a query before it runs, and those of anything else only after it has succeeded.
        let isQuery = plan.map { !$0.writes && !$0.locksRows && $0.columns == portal.columns } ?? false
        let unsent = output.bytes.count
        if isQuery, portal.columns != nil { portal.describe(to: &output) }
        do {
            let outcome = try start(portal, formats: formats, sendsAll: true)
            if !isQuery, portal.columns != nil { portal.describe(to: &output) }
            return (portal, outcome)
        } catch let error as PostgresError where error == .changedResultType && attempt < PostgresLimits.planningAttempts {
            // Starting a query sends nothing, so the client has not seen its description.
            if isQuery { output.bytes.removeSubrange(unsent...) }
            return try start(simple: statement, attempt: attempt + 1)
        }
    }

    private func parse(_ text: String, as name: String, declaring oids: [UInt32]) throws {
        if name.isEmpty { prepared[name] = nil }
        let types = try oids.map { oid in
            guard oid == 0 || PostgresType(oid: oid).facts != nil else {
                if let type = currentScope().userType(oid: oid) { return type }
                throw PostgresError("42704", "type with OID \(oid) does not exist")
            }
            return oid == 0 ? PostgresType.unknown : PostgresType(oid: oid)
        }
        let charge = SessionCharge(shared.memory, allowance: name.isEmpty ? SessionCharge.allowance : 0)
        let statements = try statements(of: text, declaredTypes: types, charge)
        guard statements.count <= 1 else { throw PostgresError("42601", "cannot insert multiple commands into a prepared statement") }
        let statement = statements.first ?? ClientStatement(.empty, declaredTypes: types)
        try enterTransaction(for: statement)
        try prepare(statement, of: text, as: name, charge)
        output.send(.parseComplete)
    }

    func prepare(_ parsed: ClientStatement, of text: String, as name: String, _ charge: SessionCharge) throws {
        let plan = try plan(for: parsed)
        var statement = parsed
        // Drivers keep hundreds of statements for each connection, and a parse tree is many times larger than its text and its plan.
        if !name.isEmpty, case .query = parsed.body, let plan {
            statement = ClientStatement(.text(text), declaredTypes: parsed.declaredTypes)
            (statement.plan, plan.source) = (plan, statement.body)
            try charge.set(text.utf8.count + plan.memoryBytes, for: "a statement")
        }
        guard prepared[name] == nil else { throw PostgresError("42P05", "prepared statement \"\(name)\" already exists") }
        guard prepared.count < PostgresLimits.preparedStatements, name.utf8.count <= PostgresLimits.nameBytes else {
            throw PostgresError(
                "54000",
                "a session may have \(PostgresLimits.preparedStatements) prepared statements, with names of up to "
                    + "\(PostgresLimits.nameBytes) bytes", hint: "Deallocate those that are no longer used.")
        }
        prepared[name] = DescribedQuery(
            statement: statement, parameterTypes: plan?.parameterTypes ?? statement.declaredTypes ?? [],
            columns: try columns(of: statement, plan), plan: plan, charge: charge)
    }

    func preparedQuery(named name: String) throws -> DescribedQuery {
        guard let query = prepared[name] else {
            throw PostgresError(
                "26000", (name.isEmpty ? "unnamed prepared statement" : "prepared statement \"\(name)\"") + " does not exist")
        }
        return query
    }

    /// The current plan of a prepared statement. It must still have the types that the client was told.
    func currentPlan(of query: DescribedQuery, named name: String) throws -> StatementPlan? {
        guard let plan = try plan(for: query.statement) else { return nil }
        if let error = plan.planningError { throw error }
        guard plan !== query.plan else { return plan }
        let columns = try columns(of: query.statement, plan)
        guard columns?.map(\.type) == query.columns?.map(\.type), columns?.map(\.name) === query.columns?.map(\.name),
            plan.parameterTypes == query.parameterTypes
        else { throw PostgresError.changedResultType }
        prepared[name]?.plan = plan
        return plan
    }

    private func bind(_ request: FrontendMessage.Bind) throws {
        let query = try preparedQuery(named: request.statement)
        guard request.parameters.count == query.parameterTypes.count else {
            throw PostgresError.protocolViolation(
                "bind message supplies \(request.parameters.count) parameters, but prepared statement \"\(request.statement)\" requires "
                    + "\(query.parameterTypes.count)")
        }
        try enterTransaction(for: query.statement)
        let plan = try currentPlan(of: query, named: request.statement)
        var parameters: [Value] = []
        parameters.reserveCapacity(request.parameters.count)
        let charge = SessionCharge(shared.memory, allowance: request.portal.isEmpty ? SessionCharge.allowance : 0)
        var parameterBytes = 1_024
        try charge.set(parameterBytes, for: "a portal")
        for (index, bytes) in request.parameters.enumerated() {
            let isBinary = request.parameterFormats.isBinary(index)
            let value = try context.decode(parameter: bytes, as: query.parameterTypes[index], isBinary: isBinary, isLatin1: output.isLatin1)
            // A value can be far larger than its text, so the size of the message is no limit.
            parameterBytes += value.heldBytes
            try charge.set(parameterBytes, for: "a portal")
            parameters.append(value)
        }
        let columns = plan == nil ? try columns(of: query.statement, nil) : query.columns
        if let columns, !request.resultFormats.fit(columns.count) {
            throw PostgresError.protocolViolation(
                "bind message has \(request.resultFormats.count) result formats but query has \(columns.count) columns")
        }
        let portal = Portal(query.statement, plan: plan, parameters: parameters, columns: columns, formats: request.resultFormats)
        portal.charge = charge
        portal.statementCharge = query.charge
        try add(portal, as: request.portal)
        output.send(.bindComplete)
    }

    func add(_ portal: Portal, as name: String) throws {
        if !name.isEmpty {
            guard portals[name] == nil else { throw PostgresError("42P03", "cursor \"\(name)\" already exists") }
            guard portals.count < PostgresLimits.portals, name.utf8.count <= PostgresLimits.nameBytes else {
                throw PostgresError(
                    "54000", "a session may have \(PostgresLimits.portals) cursors, with names of up to \(PostgresLimits.nameBytes) bytes",
                    hint: "Close those that are no longer used.")
            }
        }
        portalCount += 1
        portal.number = portalCount
        portals[name] = portal
    }

    func portal(named name: String, kind: String = "portal") throws -> Portal {
        guard let portal = portals[name] else { throw PostgresError("34000", "\(kind) \"\(name)\" does not exist") }
        return portal
    }

    private func describe(_ target: FrontendMessage.Target) throws {
        switch target {
        case .statement(let name):
            let query = try preparedQuery(named: name)
            if query.columns != nil, transaction.block == .failed { throw Self.inFailedTransaction }
            output.parameterDescription(query.parameterTypes)
            if let columns = query.columns { output.rowDescription(columns, formats: .text) } else { output.send(.noData) }
        case .portal(let name): try portal(named: name).describe(to: &output)
        }
    }

    private func execute(_ portal: Portal, rowLimit: Int?) throws {
        if case .empty = portal.statement.body { return output.send(.emptyQuery) }
        try enterTransaction(for: portal.statement)
        guard portal.outcome == nil || portal.columns != nil else { throw PostgresError("55000", "the portal has already been run") }
        requestEnd = .ifSyncFollows
        let outcome = try portal.outcome ?? start(portal, formats: portal.formats, sendsAll: rowLimit == nil)
        let count = try portal.sendRows(limit: rowLimit, to: connection, context)
        guard count != rowLimit else {
            try retainRows(of: portal)
            return output.send(.portalSuspended)
        }
        output.commandComplete(outcome.tag.text(rows: outcome.changes ?? count))
    }

    /// Accounts for a portal that keeps rows for later, and keeps the session from occupying many read connections.
    func retainRows(of portal: Portal) throws {
        guard let rows = portal.outcome?.rows, !rows.isEncoded else { return }
        let isCrowded = rows.isStreaming && portals.all.count { $0.outcome?.rows?.isStreaming == true } > PostgresLimits.streamingPortals
        try rows.retain(in: shared.memory, readsAhead: isCrowded)
        guard !isCrowded || !rows.isStreaming else {
            portals.keep { $0 !== portal }
            throw PostgresError(
                "54000",
                "a session may have \(PostgresLimits.streamingPortals) open cursors with more than \(PostgresLimits.portalBytes >> 20) MiB "
                    + "of rows", hint: "Close one of them.")
        }
    }
}
