import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaWeb

/// `POST /v1/transactions` and `POST /v1/queries`.
extension APIHandler {
    func handleTransaction(_ call: Route.Call) throws {
        let (request, query, exchange, limit, permit) = (call.request, call.query, call.exchange, call.limit, call.permit)
        let (timeout, blobs) = (try query.timeout(), try query.blobForm())
        let (wait, migration) = (try DurableWait(query), try query.migration())
        // Invalid UTF-8 has already been replaced with U+FFFD, which could make two different keys equal.
        let key = request.head.value(of: "idempotency-key").map { $0.unicodeScalars.contains("\u{FFFD}") ? nil : RequestKey($0) }
        if case .some(nil) = key {
            return exchange.respond(.text(400, "the header idempotency-key must have 1 to \(RequestKey.byteLimit) bytes of UTF-8"))
        }
        let statements: [Statement]
        var share: StatementMemory.Share?
        if request.body.count <= limits.inlineBytes {
            statements = try StatementDecoder.statements(request.body)
        } else {
            let most = memory.statements(in: request.body.count)
            guard let many = try StatementDecoder.statements(request.body, atMost: most) else {
                return exchange.respond(
                    .text(413, "the transaction has more than the \(most) statements that fit in memory; split it into several"))
            }
            share = memory.take(many.count, of: request.body.count)
            guard share != nil else { return exchange.respond(.text(503, "too many large transactions at once: try again later")) }
            statements = many
        }
        let inlineCodes = request.head.wantsInlineCodes
        guard !statements.isEmpty else {
            return exchange.respond(transactionFailure(400, "at least 1 statement is required", .badRequest, inline: inlineCodes))
        }
        guard limit.enter(besides: defaultWriter.heldTransactions) else { return exchange.respond(.overloaded) }
        let started = ContinuousClock.now
        var writer = call.bearer == nil ? defaultWriter : sql(for: call)
        if let span = call.span { writer = writer.traced(under: span) }
        if migration != .none { writer = writer.writing(.migration(migration)) }
        let cancel = writer.transact(statements, key: key ?? nil, timeout: timeout ?? nil) { [self, permit, share] result in
            defer { withExtendedLifetime(permit) {} }
            limit.leave()
            // Released before the response, because the client may send its next request at once.
            share?.giveBack()
            switch result {
            case .success(var outcome):
                if let wait { return confirm(outcome, wait, since: started, blobs, exchange) }
                // A request that uses none of Patina's extensions may come from a caller that rejects unknown fields.
                if hasCorrosionForms, !inlineCodes, key == nil { outcome.position = nil }
                exchange.respond(.json(200, encode(outcome, blobs, time: started.duration(to: .now))))
            case .failure(let error): exchange.respond(transactionFailure(error, hasKey: key != nil, inline: inlineCodes))
            }
        }
        exchange.onGone(cancel)
    }

    func handleQuery(_ call: Route.Call) throws {
        let (query, exchange) = (call.query, call.exchange)
        let (given, blobs) = (try query.timeout(), try query.blobForm())
        let timeout: Duration? = given ?? limits.queryTimeout
        let statement = try StatementDecoder.statement(call.request.body)
        let position = try query.position()
        let (access, watchID) = (sql(for: call), query.text("watch"))
        let (limit, inlineCodes, span) = (call.limit, call.request.head.wantsInlineCodes, call.span)
        if position.isEmpty {
            let watch = watchID.flatMap { watches[$0] }
            guard watchID == nil || watch != nil else { return exchange.respond(.unknownWatch) }
            guard limit.enter() else { return exchange.respond(.overloaded) }
            let answer = QueryResponseWriter(
                to: exchange, batchBytes: limits.rowBytes, limit: limit, blobs: blobs, inlineCodes: inlineCodes, span: span)
            return exchange.onGone(
                watch?.query(statement, by: call.bearer.map { .named($0) } ?? .anonymous, timeout: timeout, into: answer)
                    ?? access.query(statement, timeout: timeout, into: answer))
        }
        guard watchID == nil else {
            return exchange.respond(.error(400, "`after` cannot be combined with `watch`, whose snapshot may be older", code: .badRequest))
        }
        // The waits have a limit of their own, so that they cannot block other queries.
        let task = Task {
            guard await access.waitUntilSeen(position, timeout: timeout ?? DurableWait.longestTimeout) else {
                let reason = "the versions in `after` have not reached this node: try again later, or query the node that wrote them"
                return exchange.respond(.error(503, reason, code: .timeout))
            }
            // One version can release many reads at once. They queue for the database, as far as its own limit allows.
            limit.force()
            let answer = QueryResponseWriter(
                to: exchange, batchBytes: limits.rowBytes, limit: limit, blobs: blobs, inlineCodes: inlineCodes, span: span)
            exchange.onGone(access.query(statement, timeout: timeout, into: answer))
        }
        exchange.onGone { task.cancel() }
    }

    /// Responds once other nodes have confirmed the transaction. It is committed locally, so the status is 200 either way.
    private func confirm(
        _ outcome: TransactionOutcome, _ wait: DurableWait, since start: ContinuousClock.Instant, _ blobs: BlobForm, _ exchange: Exchange
    ) {
        Task {
            // A transaction that changed nothing may be the retry of a write that is on this disk only.
            let confirmation = await defaultWriter.confirm(
                outcome.version ?? 0, by: wait.wanted, isRegional: wait.isRegional, timeout: wait.timeout)
            let durable = (confirmation, wait.isEnough(confirmation))
            exchange.respond(.json(200, encode(outcome, blobs, time: start.duration(to: .now), durable)))
        }
    }

    private func encode(
        _ outcome: TransactionOutcome, _ blobs: BlobForm, time: Duration, _ durable: (by: ConfirmedVersion, isEnough: Bool)? = nil
    ) -> [UInt8] {
        var writer = JSONWriter(capacity: 160 + 48 * outcome.results.count)
        writer.raw("{\"results\":[")
        for (index, result) in outcome.results.enumerated() {
            writer.raw(index == 0 ? "{\"rows_affected\":" : ",{\"rows_affected\":")
            writer.integer(Int64(result.rowsAffected))
            writer.raw(",\"time\":")
            writer.seconds(result.duration)
            if let returned = result.rows {
                writer.raw(",\"columns\":")
                writer.strings(returned.columns)
                writer.raw(",\"rows\":")
                writer.array(returned.rows) { writer, row in writer.array(row) { $0.value($1, blobs: blobs) } }
            }
            if !result.notices.isEmpty {
                writer.raw(",\"notices\":")
                writer.strings(result.notices)
            }
            if result.areRowsLost { writer.raw(",\"rows_lost\":true") }
            writer.raw("}")
        }
        finish(&writer, time: time, version: outcome.version)
        if let position = outcome.position {
            writer.raw(",\"position\":")
            writer.string(position.description)
        }
        if outcome.isRepeated { writer.raw(",\"repeated\":true") }
        if let durable {
            writer.raw(",\"durable\":{\"enough\":")
            writer.boolean(durable.isEnough)
            writer.raw(",\"has\":")
            writer.array(durable.by.holders) { $0.string($1.hexadecimal) }
            writer.raw(",\"missing\":")
            writer.array(durable.by.missing) { $0.string($1.hexadecimal) }
            writer.raw("}")
        }
        writer.raw("}")
        return writer.bytes
    }

    private func transactionFailure(_ error: StoreError, hasKey: Bool, inline: Bool) -> Response {
        // A commit whose fsync failed may still be in the WAL, where the next start finds it.
        if error.isFatal { return transactionFailure(500, error.message, .outcomeUnknown, inline: inline, outcome: "outcome_unknown") }
        switch error.code {
        case .forbidden: return .error(403, error.description)
        case .outcomeUnknown: return transactionFailure(500, error.description, error.code, inline: inline, outcome: "outcome_unknown")
        case .idempotencyKeyReused: return transactionFailure(422, error.description, error.code, inline: inline)
        case let code:
            let outcome = hasKey && code.isStatementError ? "statement_failed" : nil
            return transactionFailure(
                error.isOverload || code == .unavailable ? 503 : 500, error.message, code, inline: inline, outcome: outcome)
        }
    }

    /// - Parameter outcome: the top-level `code` field, which says what is known about earlier attempts with the same idempotency key.
    private func transactionFailure(_ status: Int, _ message: String, _ code: ErrorCode, inline: Bool, outcome: String? = nil) -> Response {
        var writer = JSONWriter()
        writer.raw("{\"results\":[")
        writer.error(message, code: inline ? code : nil)
        finish(&writer, time: .zero, version: nil)
        if let outcome {
            writer.raw(",\"code\":")
            writer.string(outcome)
        }
        writer.raw("}")
        return .json(status, writer.bytes).withErrorCode(code)
    }

    private func finish(_ writer: inout JSONWriter, time: Duration, version: UInt64?) {
        writer.raw("],\"time\":")
        writer.seconds(time)
        writer.raw(",\"version\":")
        if let version { writer.integer(version) } else { writer.null() }
        writer.raw(",\"actor_id\":")
        writer.actor(backend.actor)
    }
}

extension StoreError {
    /// The request is valid, and a later retry may succeed.
    var isOverload: Bool {
        switch self {
        case .busy, .closed: true
        case .sqlite, .schema, .refusedSchema, .corrupt, .notReadOnly, .statementRefused, .parameter, .tooLarge, .interrupted: false
        }
    }

    /// Errors from the database carry the prefix that Corrosion's clients expect. An explained timeout is the agent's own message.
    fileprivate var message: String {
        switch self {
        case .sqlite where code == .timeout: description
        case .sqlite, .notReadOnly, .statementRefused, .parameter, .interrupted: "rusqlite: \(description)"
        case .schema, .refusedSchema, .corrupt, .tooLarge, .busy, .closed: description
        }
    }
}

extension ErrorCode {
    /// Only running a statement produces these codes, so the store looked for the idempotency key and did not find it. A lock, a full disk
    /// or a timeout can also end a transaction before that lookup, or afterwards in a group commit.
    fileprivate var isStatementError: Bool {
        switch self {
        case .syntaxError, .noSuchTable, .noSuchColumn, .invalidStatement, .invalidParameter, .constraintFailed, .datatypeMismatch,
            .limitExceeded:
            true
        default: false
        }
    }
}
