import PatinaAccess
import PatinaClient
import PatinaCore
import PatinaIO
import PatinaJSON
import PatinaServices
import PatinaWeb

/// Handles requests of Consul's HTTP API, using the local service catalog and registry.
struct ConsulHandler: WebHandler {
    typealias Refusal = ConsulRequest.Refusal

    let reader: ConsulReader
    let registry: ServiceRegistry
    let keys: KeyValueStore
    /// The event loop of the connections.
    let loop: EventLoop
    let authenticator: Authenticator
    let bodies: ResponseCache
    let budget: ResponseBudget
    let foreignIndexes = ForeignIndexes()

    /// The maximum size of a request body.
    private static let bodyLimit = KeyValueTable.valueBytes
    /// Larger responses are streamed in pieces of this size, with backpressure.
    static let pieceBytes = 256 << 10
    /// Responses about at most this many instances are built directly on the event loop.
    static let fewInstances = 500

    // MARK: Request headers

    func accept(_ head: RequestHead) -> Acceptance {
        let path = QueryPairs.decoded(head.path[...])
        // A registered ID may contain control characters, and its service or check must remain reachable for changes.
        if path.unicodeScalars.contains(where: { $0.value < 0x20 || $0.value == 0x7F }), ConsulAction(path) == nil {
            return .refuse(Response(status: 400))
        }
        if let page = ConsulPage.answer(head, path) { return .refuse(page) }
        // Reject cross-site browser requests. A GET that may be one is harmless, because older browsers hide the response from the page.
        if let page = head.foreignPage, page.isCertain || head.method != .get {
            return .refuse(Self.text(Refusal(403, "cross-site browser requests may not use this API")))
        }
        if KeyValueRequest.covers(path) { return acceptKeyRequest(head, path: path) }
        if ConsulAction(path) != nil || path == TransactionRequest.path { return checkMethod(head, "PUT", isWanted: head.method == .put) }
        if let methods = QueryRoute(path)?.methods {
            return checkMethod(head, methods.joined(separator: ","), isWanted: methods.contains(head.methodName))
        }
        let match = ConsulRoute.match(path)
        if !match.isOffered(to: head), let reason = UnsupportedConsulRoutes.reason(path) {
            return .refuse(Self.text(Refusal(501, reason)))
        }
        switch match {
        case .unknown: return .refuse(Self.unknown(path))
        case .moved(let target):
            // Encode again: a backslash, for example, would send browsers to another host.
            let location = target.split(separator: "/", omittingEmptySubsequences: false).map { AgentRequest.encoded(String($0)) }
                .joined(separator: "/")
            return .refuse(
                Response(
                    status: 301, contentType: "text/html; charset=utf-8", fields: [HeaderField("location", location)],
                    body: Array("<a href=\"\(location)\">Moved Permanently</a>.\n\n".utf8)))
        case .route: break
        }
        return checkMethod(head, "GET", isWanted: head.method == .get)
    }

    func checkMethod(_ head: RequestHead, _ method: String, isWanted: Bool) -> Acceptance {
        let allowed = HeaderField("allow", "OPTIONS,\(method)")
        if isWanted {
            do throws(Refusal) { _ = try admit(head) } catch { return .refuse(Self.text(error)) }
            return .read(bodyLimit: Self.bodyLimit)
        }
        if head.method == .options { return .refuse(Self.response(200, fields: [allowed])) }
        return .refuse(Self.text(Refusal(405, "method \(head.methodName) not allowed"), fields: [allowed]))
    }

    func tooLarge(_ head: RequestHead, limit: Int) -> Response {
        guard KeyValueRequest.covers(head.path), let length = head.contentLength else {
            return Self.text(Refusal(413, "Request body too large, max size: \(limit) bytes"))
        }
        return Self.text(Refusal(413, "Request body(\(length) bytes) too large, max size: \(limit) bytes."))
    }

    private static func unknown(_ path: String) -> Response {
        let reason =
            path.hasPrefix("/v1/")
            ? "not a recognized HTTP API endpoint" : "if attempting to use the HTTP API, ensure the path starts with '/v1/'"
        return Response(status: 404, contentType: "text/plain; charset=utf-8", body: Array("Invalid URL path: \(reason)\n".utf8))
    }

    /// Authenticates a request by its token, which may be in any of the places that Consul's clients use.
    ///
    /// - Returns: the caller for a named token, or nil for unrestricted access.
    private func admit(_ head: RequestHead) throws(Refusal) -> ServiceCaller? {
        guard !authenticator.isOpen else { return nil }
        let token =
            (QueryPairs(head.query)["token"] ?? head.value(of: "x-consul-token")).map { $0[...] }
            ?? head.authorization.compactMap(Authenticator.bearerToken(in:)).first
        guard let principal = authenticator.authenticate(token: token) else {
            throw authenticator.rejection(of: token) == .unknownYet ? Refusal.noLeader : Refusal(403, "ACL not found")
        }
        guard case .named(let bearer) = principal else { return nil }
        let caller = ServiceCaller(bearer)
        let path = QueryPairs.decoded(head.path[...])
        // The rights that a transaction needs depend on its operations.
        if path == TransactionRequest.path { return caller }
        let table: BuiltInTable? = KeyValueRequest.covers(path) ? .keyValues : QueryRoute(path)?.isExecution == false ? .queries : nil
        var reason = caller.refusal(isWriting: head.method != .get, tables: table.map { [$0.name] })
        if head.method == .put, case .forceLeave? = ConsulAction(path) { reason = caller.refusalToAdminister }
        if let reason { throw Refusal(403, "Permission denied: \(reason)") }
        return caller
    }

    // MARK: The request

    func answer(_ request: Request, _ exchange: Exchange) {
        let path = QueryPairs.decoded(request.head.path[...])
        // Authenticate again: a named token may have been revoked while the body was being received.
        let caller: ServiceCaller?
        do throws(Refusal) { caller = authenticator.hasHadNamedTokens ? try admit(request.head) : nil } catch {
            return exchange.respond(Self.text(error))
        }
        if caller?.delay({ loop.execute { answer(request, exchange) } }) == true { return }
        if mustAwaitSync(path) { return exchange.respond(noLeaderResponse) }
        if KeyValueRequest.covers(path) { return answerKeyRequest(request, path: path, exchange, for: caller) }
        if path == TransactionRequest.path { return answerTransaction(request, exchange, for: caller) }
        if let action = ConsulAction(path) { return perform(action, request, exchange, for: caller) }
        if let route = QueryRoute(path) { return answer(route, request, exchange, for: caller) }
        let exchange = caller.map { exchange.relayed(revokedBy: $0.watch) } ?? exchange
        guard case .route(let route) = ConsulRoute.match(path) else { preconditionFailure("a path without a route was refused before") }
        do throws(Refusal) {
            let wanted = try ConsulRequest(request.head).scoped(to: route, in: reader.catalogue, datacenter: reader.datacenter)
            try reader.check(route, wanted)
            guard reader.catalogue.isLoaded else { throw .noLeader }
            if try waitForService(route, wanted, exchange) { return }
            if let answer = try agentAnswer(route, wanted) { return exchange.respond(answer) }
            guard let topic = reader.topic(of: route) else { return exchange.respond(try plainAnswer(route, wanted)) }
            let call = ConsulCall(route: route, topic: topic, request: wanted, path: path)
            // `X-Cache` reports a hit if the path was requested before.
            let wasKnown = wanted.isCached || wanted.index != nil ? bodies.notice(path) : false
            guard let index = wanted.index else { return respond(call, exchange, isKnown: wasKnown) }
            let hasWaited = BlockingQuery(exchange) { isWoken in respond(call, exchange, isKnown: wasKnown && !isWoken) }
                .wait(for: topic, beyond: index, in: reader.catalogue, atMost: wanted.wait, on: loop, foreign: foreignIndexes)
            if !hasWaited { respond(call, exchange, isKnown: wasKnown) }
        } catch {
            exchange.respond(refusal(error, route))
        }
    }

    /// Slow responses are built in a task, so that they do not block the event loop.
    private func respond(_ call: ConsulCall, _ exchange: Exchange, isKnown: Bool) {
        // The node may have moved to another cluster while the query was blocked.
        if mustAwaitSync(call.path) { return exchange.respond(noLeaderResponse) }
        // The counts depend on both instances and checks, which no single topic covers.
        let index = call.route == .tallies ? reader.catalogue.version + 1 : reader.catalogue.index(of: call.topic)
        let fields = catalogueFields(call.request, index: index) + (call.request.isCached ? Self.cacheFields(isKnown) : [])
        let signature = call.request.signature(of: call.path)
        // A cached response may be an empty one, which a node whose copy is out of date must not give.
        let usesCache = reader.catalogue.availability.mayAnswerEmpty
        let known = usesCache ? bodies.body(signature, asOf: index) : nil
        let make = { @Sendable () throws(Refusal) -> [UInt8] in
            // Another request may have filled the cache meanwhile.
            if usesCache, let body = known ?? bodies.body(signature, asOf: index) { return body }
            let body = Self.json(try reader.answer(call.route, call.request), call.request)
            // Round-trip times change without a new index, so responses sorted by them are not cached.
            if call.request.query["near"] == nil { bodies.keep(body, signature, asOf: index) }
            return body
        }
        if known.map({ $0.count <= Self.pieceBytes }) ?? isShort(call) {
            do throws(Refusal) {
                return exchange.respond(status: 200, contentType: "application/json", fields: fields, body: try make())
            } catch {
                return exchange.respond(refusal(error, call.route))
            }
        }
        Task {
            for isLong in [false, true] {
                guard let place = await budget.enter(isLong: isLong) else { break }
                do throws(Refusal) {
                    let body = try make()
                    guard place.made(body.count, isLong: body.count > Self.pieceBytes) else { continue }
                    await Self.send(body, fields, exchange)
                } catch {
                    exchange.respond(refusal(error, call.route))
                }
                return withExtendedLifetime(place) {}
            }
            exchange.respond(Self.text(Refusal(503, "too many large responses are in progress: retry later")))
        }
    }

    private func isShort(_ call: ConsulCall) -> Bool {
        switch call.topic {
        case .instances(let name), .health(let name):
            call.isShort && (reader.catalogue.service(name)?.instances.count ?? 0) <= Self.fewInstances
        case .serviceChecks(let name): call.isShort && reader.catalogue.checkCount(ofService: name) <= Self.fewInstances
        default: false
        }
    }

    /// Returns when the client has read nearly all of the body, or has disconnected.
    static func send(_ body: [UInt8], _ fields: [HeaderField], _ exchange: Exchange) async {
        guard body.count > pieceBytes else {
            return exchange.respond(status: 200, contentType: "application/json", fields: fields, body: body)
        }
        exchange.begin(status: 200, contentType: "application/json", fields: fields)
        for start in stride(from: 0, to: body.count, by: pieceBytes) {
            guard await exchange.write(Array(body[start..<min(start + pieceBytes, body.count)])) == .wanted else { return }
        }
        exchange.finish()
    }

    private func plainAnswer(_ route: ConsulRoute, _ request: ConsulRequest) throws(Refusal) -> Response {
        let body = Self.json(try reader.answer(route, request), request)
        return Self.response(200, contentType: "application/json", body)
    }

    static func json(_ value: JSONValue, _ request: ConsulRequest) -> [UInt8] {
        request.query["pretty"] == nil ? value.json() : value.json(indented: true) + [0x0A]
    }

    // MARK: Response formats

    static let defaultFields = [HeaderField("vary", "Accept-Encoding"), HeaderField("x-consul-default-acl-policy", "allow")]

    static func response(
        _ status: Int, contentType: StaticString? = nil, fields: [HeaderField] = [], _ body: [UInt8] = []
    ) -> Response {
        Response(status: status, contentType: contentType, fields: defaultFields + fields, body: body)
    }

    static func text(_ refusal: Refusal, fields: [HeaderField] = []) -> Response {
        if refusal.text.isEmpty { return response(refusal.status, fields: fields) }
        return response(refusal.status, contentType: "text/plain; charset=utf-8", fields: fields, Array(refusal.text.utf8))
    }

    /// Consul's catalog routes send state headers with errors too.
    private func refusal(_ refusal: Refusal, _ route: ConsulRoute) -> Response {
        if refusal == .noLeader { return noLeaderResponse }
        switch route {
        case .services, .nodes, .service, .node, .nodeServices:
            return Self.text(refusal, fields: refusal.status == 500 && !refusal.text.isEmpty ? Self.unknownState : [])
        default: return Self.text(refusal)
        }
    }

    static let unknownState = [
        HeaderField("x-consul-index", "1"), HeaderField("x-consul-knownleader", "false"), HeaderField("x-consul-lastcontact", "0"),
        HeaderField("x-consul-query-backend", "blocking-query"),
    ]

    /// The headers of a catalog response, in the order that Consul's own client library requires.
    func catalogueFields(_ request: ConsulRequest, index: UInt64) -> [HeaderField] {
        Self.defaultFields + stateFields(index: index, [HeaderField("x-consul-effective-consistency", request.consistency)])
    }

    private static func cacheFields(_ isKnown: Bool) -> [HeaderField] {
        isKnown ? [HeaderField("x-cache", "HIT"), HeaderField("age", "0")] : [HeaderField("x-cache", "MISS")]
    }
}

/// A validated read request for the service catalog.
struct ConsulCall: Sendable {
    let route: ConsulRoute
    let topic: CatalogueTopic
    let request: ConsulRequest
    let path: String

    /// Whether the response concerns a single service and is therefore quick to build.
    var isShort: Bool {
        switch route {
        case .health, .service, .checks: request.query["filter"] == nil
        default: false
        }
    }
}
