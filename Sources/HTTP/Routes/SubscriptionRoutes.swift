import PatinaAccess
import PatinaFeeds
import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaWeb

/// `/v1/subscriptions`, `/v1/subscriptions/{id}` and `/v1/updates/{table}`.
extension APIHandler {
    func handleNewSubscription(_ call: Route.Call) throws { try subscribe(.query(try StatementDecoder.statement(call.request.body)), call) }

    func handleKnownSubscription(_ call: Route.Call) throws {
        guard let id = SubscriptionID(call.name) else { throw RequestQuery.Malformed(name: "id", value: call.name, expected: "a UUID") }
        try subscribe(.id(id), call)
    }

    private func subscribe(_ target: SubscriptionRequest.Target, _ call: Route.Call) throws {
        let query = call.query
        var request = SubscriptionRequest(target, from: try query.unsigned("from"), skipsRows: try query.boolean("skip_rows") ?? false)
        request.renewsID = try query.boolean("renew") ?? false
        try subscribe(request, call, as: .lines, heartbeat: try Heartbeat(query))
    }

    private func subscribe(
        _ request: SubscriptionRequest, _ call: Route.Call, as form: EncodingCache.Form, isEventSource: Bool = false,
        heartbeat: Heartbeat = Heartbeat()
    ) throws {
        let (exchange, marksBatches) = (call.exchange, try call.query.boolean("batches") ?? false)
        guard let slot = call.limit.slot() else {
            return exchange.respond(
                isEventSource ? .retryEvent("too many subscriptions are starting at once", code: .overloaded) : .overloaded)
        }
        let answer = SubscriptionResponseWriter(
            to: exchange, as: form, batchBytes: limits.rowBytes, slot: slot, isEventSource: isEventSource, heartbeat: heartbeat,
            inlineCodes: call.request.head.wantsInlineCodes, marksBatches: marksBatches)
        exchange.onGone(sql(for: call).subscribe(request, into: answer))
    }

    /// `GET /v1/subscriptions?query=SQL[&params=JSON]`, for an `EventSource`, which can send neither a body nor custom headers. It
    /// reconnects with the last id that it saw and cannot be instructed to start over, so the agent restarts the subscription for it.
    func handleBrowser(_ call: Route.Call) throws {
        let (head, query) = (call.request.head, call.query)
        guard let sql = query.text("query") else { return call.exchange.respond(.allowing(Route.allMethods)) }
        let statement: Statement
        if let parameters = query.text("params") {
            var body = JSONWriter()
            body.raw("[")
            body.string(sql)
            body.raw(",")
            do throws(JSONError) {
                statement = try StatementDecoder.statement(body.take() + Array(parameters.utf8) + [UInt8(ascii: "]")])
            } catch {
                // The request has no body, so the error names the parameter.
                throw RequestQuery.Malformed(
                    name: "params", value: String(parameters.prefix(100)), expected: "a JSON array or object, as [1,\"x\"]")
            }
        } else {
            statement = Statement(sql)
        }
        var request = SubscriptionRequest(.query(statement))
        if let last = head.value(of: "last-event-id")?.split(separator: "/"), last.count == 2, let id = SubscriptionID(String(last[0])),
            let change = UInt64(last[1]), change > 0
        {
            request = SubscriptionRequest(.id(id), from: change, otherwise: statement)
            // Each event carries the id.
            request.renewsID = true
        }
        let isEventSource = head.value(of: "accept")?.lowercased().contains("text/event-stream") ?? false
        try subscribe(request, call, as: .serverSentEvents, isEventSource: isEventSource)
    }

    /// `GET /v1/changes[?after=id][&tables=a,b]`
    func handleChanges(_ call: Route.Call) throws {
        let (query, exchange) = (call.query, call.exchange)
        let (last, heartbeat) = (try query.unsigned("after"), try Heartbeat(query))
        let tables = BytewiseSet((query.text("tables") ?? "").split(separator: ",").map(String.init))
        if let rights = call.bearer?.rights, let refusal = RoutePermission.follow.refusal(of: rights, tables: tables.sorted()) {
            return exchange.respond(refusal)
        }
        let access = sql(for: call)
        guard let slot = call.limit.slot() else { return exchange.respond(.overloaded) }
        let answer = ChangeFeedWriter(
            to: exchange, tables: tables, slot: slot, heartbeat: heartbeat, inlineCodes: call.request.head.wantsInlineCodes)
        Task {
            do throws(StoreError) {
                for table in tables.sorted() where try await !hasTable(table) {
                    return answer.refuse(.query("no such table: \(table)", code: .noSuchTable))
                }
                exchange.onGone(try await access.subscribeToChanges(after: last, into: answer))
            } catch {
                let reason = error.description
                answer.refuse(error.isFatal ? .storage(reason) : error == .closed ? .unavailable(reason) : .overloaded(reason))
            }
        }
    }

    func handleUpdates(_ call: Route.Call) throws {
        let heartbeat = try Heartbeat(call.query)
        guard let slot = call.limit.slot() else { return call.exchange.respond(.overloaded) }
        let answer = TableUpdatesWriter(
            to: call.exchange, slot: slot, heartbeat: heartbeat, inlineCodes: call.request.head.wantsInlineCodes)
        call.exchange.onGone(sql(for: call).subscribe(toTable: call.name, into: answer))
    }
}
