import PatinaAccess
import PatinaClient
import PatinaCore
import PatinaIO
import PatinaJSON
import PatinaServices
import PatinaWeb

/// Answers Consul's HTTP API from the catalogue of this host.
struct ConsulHandler: WebHandler {
    typealias Refusal = ConsulRequest.Refusal

    let reader: ConsulReader
    /// What is registered at this host.
    let registry: ServiceRegistry
    /// Serves the connections.
    let loop: EventLoop
    let authenticator: Authenticator
    let bodies: BodyStore
    let room: AnswerRoom

    /// Bytes of a request's body.
    private static let bodyLimit = 512 << 10
    /// Answers with more bytes go out as fast as their clients take them, in pieces of so many.
    private static let pieceBytes = 256 << 10
    /// Instances about which an answer is put together at once.
    private static let fewInstances = 500

    // MARK: The head

    func accept(_ head: RequestHead) -> Acceptance {
        let path = QueryPairs.decoded(head.path[...])
        if path.unicodeScalars.contains(where: { $0.value < 0x20 || $0.value == 0x7F }) { return .refuse(Response(status: 400)) }
        if let page = ConsulPage.answer(head, path) { return .refuse(page) }
        // No page but our own has anything to do here. What only reads is no use to one that older browsers show no answer to.
        if let page = head.foreignPage, page.isCertain || head.method != .get {
            return .refuse(Self.text(Refusal(403, "pages of other sites may not use this API")))
        }
        if ConsulAction(path) != nil { return judge(head, "PUT", isWanted: head.method == .put) }
        let match = ConsulRoute.match(path)
        if !match.isOffered(to: head), let reason = ConsulAbsence.reason(path) {
            return .refuse(Self.text(Refusal(501, reason)))
        }
        switch match {
        case .unknown: return .refuse(Self.unknown(path))
        case .moved(let target):
            // Encoded again: a backslash, for example, leads browsers to another host.
            let location = target.split(separator: "/", omittingEmptySubsequences: false).map { AgentRequest.encoded(String($0)) }
                .joined(separator: "/")
            return .refuse(
                Response(
                    status: 301, contentType: "text/html; charset=utf-8", fields: [HeaderField("location", location)],
                    body: Array("<a href=\"\(location)\">Moved Permanently</a>.\n\n".utf8)))
        case .route: break
        }
        return judge(head, "GET", isWanted: head.method == .get)
    }

    private func judge(_ head: RequestHead, _ method: String, isWanted: Bool) -> Acceptance {
        let allowed = HeaderField("allow", "OPTIONS,\(method)")
        if isWanted {
            do throws(Refusal) { _ = try admit(head) } catch { return .refuse(Self.text(error)) }
            return .read(bodyLimit: Self.bodyLimit)
        }
        if head.method == .options { return .refuse(Self.response(200, fields: [allowed])) }
        return .refuse(Self.text(Refusal(405, "method \(head.methodName) not allowed"), fields: [allowed]))
    }

    func tooLarge(_ head: RequestHead, limit: Int) -> Response {
        Self.text(Refusal(413, "Request body too large, max size: \(limit) bytes"))
    }

    private static func unknown(_ path: String) -> Response {
        let reason =
            path.hasPrefix("/v1/")
            ? "not a recognized HTTP API endpoint" : "if attempting to use the HTTP API, ensure the path starts with '/v1/'"
        return Response(status: 404, contentType: "text/plain; charset=utf-8", body: Array("Invalid URL path: \(reason)\n".utf8))
    }

    /// Lets in whoever shows a token, in one of the places where Consul's clients have it.
    ///
    /// - Returns: the bearer of a named one; nil for whoever may do everything.
    private func admit(_ head: RequestHead) throws(Refusal) -> ServiceCaller? {
        guard !authenticator.isOpen else { return nil }
        let token =
            (QueryPairs(head.query)["token"] ?? head.value(of: "x-consul-token")).map { $0[...] }
            ?? head.authorization.compactMap(Authenticator.bearerToken(in:)).first
        guard let principal = authenticator.authenticate(token: token) else { throw Refusal(403, "ACL not found") }
        guard case .named(let bearer) = principal else { return nil }
        let caller = ServiceCaller(bearer)
        if let reason = caller.refusal(isWriting: head.method != .get) { throw Refusal(403, "Permission denied: \(reason)") }
        return caller
    }

    // MARK: The request

    func answer(_ request: Request, _ exchange: Exchange) {
        let path = QueryPairs.decoded(request.head.path[...])
        // Once more: a named token may have been revoked while the body came.
        let caller: ServiceCaller?
        do throws(Refusal) { caller = authenticator.hasNamedTokens ? try admit(request.head) : nil } catch {
            return exchange.respond(Self.text(error))
        }
        if let action = ConsulAction(path) { return perform(action, request, exchange, for: caller) }
        let exchange = caller.map { exchange.relayed(revokedBy: $0.watch) } ?? exchange
        guard case .route(let route) = ConsulRoute.match(path) else { preconditionFailure("a path without a route was refused before") }
        do throws(Refusal) {
            let wanted = try ConsulRequest(request.head)
            try reader.check(route, wanted)
            guard reader.catalogue.isLoaded else { throw Refusal(500, "No cluster leader") }
            if try waitForService(route, wanted, exchange) { return }
            if let answer = try agentAnswer(route, wanted) { return exchange.respond(answer) }
            guard let topic = reader.topic(of: route) else { return exchange.respond(try plainAnswer(route, wanted)) }
            let call = ConsulCall(route: route, topic: topic, request: wanted, path: path)
            // A cached answer is one that somebody had before.
            let wasKnown = wanted.isCached || wanted.index != nil ? bodies.notice(path) : false
            guard let index = wanted.index else { return respond(call, exchange, isKnown: wasKnown) }
            let hasWaited = BlockedCall(exchange) { isWoken in respond(call, exchange, isKnown: wasKnown && !isWoken) }
                .wait(for: topic, beyond: index, in: reader.catalogue, atMost: wanted.wait, on: loop)
            if !hasWaited { respond(call, exchange, isKnown: wasKnown) }
        } catch {
            exchange.respond(refusal(error, route))
        }
    }

    /// Whatever may take long is done elsewhere: others are served here.
    private func respond(_ call: ConsulCall, _ exchange: Exchange, isKnown: Bool) {
        // Tallies change with instances and with checks, which no topic has together.
        let index = call.route == .tallies ? reader.catalogue.version + 1 : reader.catalogue.index(of: call.topic)
        if case .key = call.route {
            // Programs that have a default for a key go on with it, and see to their services.
            return exchange.respond(Self.text(Refusal(404, ConsulAbsence.reason(call.path) ?? ""), fields: Self.stateFields(index: index)))
        }
        let fields = Self.catalogueFields(call.request, index: index) + (call.request.isCached ? Self.cacheFields(isKnown) : [])
        let signature = call.request.signature(of: call.path)
        let known = bodies.body(signature, asOf: index)
        let make = { @Sendable () throws(Refusal) -> [UInt8] in
            // Somebody may have asked the same meanwhile.
            if let body = known ?? bodies.body(signature, asOf: index) { return body }
            let body = Self.json(try reader.answer(call.route, call.request, index: index), call.request)
            // How near hosts are changes without being told.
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
                guard let place = await room.enter(isLong: isLong) else { break }
                do throws(Refusal) {
                    let body = try make()
                    guard place.made(body.count, isLong: body.count > Self.pieceBytes) else { continue }
                    await Self.send(body, fields, exchange)
                } catch {
                    exchange.respond(refusal(error, call.route))
                }
                return withExtendedLifetime(place) {}
            }
            exchange.respond(Self.text(Refusal(503, "there is no room for another long answer now: ask again")))
        }
    }

    private func isShort(_ call: ConsulCall) -> Bool {
        switch call.topic {
        case .instances(let name), .health(let name):
            call.isShort && (reader.catalogue.service(name)?.instances.count ?? 0) <= Self.fewInstances
        default: false
        }
    }

    /// Returns when the client has taken nearly all of it, or is gone.
    private static func send(_ body: [UInt8], _ fields: [HeaderField], _ exchange: Exchange) async {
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
        let body = Self.json(try reader.answer(route, request, index: 1), request)
        return Self.response(200, contentType: "application/json", body)
    }

    static func json(_ value: JSONValue, _ request: ConsulRequest) -> [UInt8] {
        request.query["pretty"] == nil ? value.json() : value.json(indented: true) + [0x0A]
    }

    // MARK: Forms of answers

    private static let usualFields = [HeaderField("vary", "Accept-Encoding"), HeaderField("x-consul-default-acl-policy", "allow")]

    static func response(
        _ status: Int, contentType: StaticString? = nil, fields: [HeaderField] = [], _ body: [UInt8] = []
    ) -> Response {
        Response(status: status, contentType: contentType, fields: usualFields + fields, body: body)
    }

    static func text(_ refusal: Refusal, fields: [HeaderField] = []) -> Response {
        if refusal.text.isEmpty { return response(refusal.status, fields: fields) }
        return response(refusal.status, contentType: "text/plain; charset=utf-8", fields: fields, Array(refusal.text.utf8))
    }

    /// The catalogue's routes say of failures, too, which state they looked at: none.
    private func refusal(_ refusal: Refusal, _ route: ConsulRoute) -> Response {
        switch route {
        case .services, .nodes, .service, .node, .nodeServices:
            return Self.text(refusal, fields: refusal.status == 500 && !refusal.text.isEmpty ? Self.unknownState : [])
        default: return Self.text(refusal)
        }
    }

    private static let unknownState = [
        HeaderField("x-consul-index", "1"), HeaderField("x-consul-knownleader", "false"), HeaderField("x-consul-lastcontact", "0"),
        HeaderField("x-consul-query-backend", "blocking-query"),
    ]

    /// In the order in which Consul's own library needs them.
    private static func catalogueFields(_ request: ConsulRequest, index: UInt64) -> [HeaderField] {
        usualFields + stateFields(index: index, [HeaderField("x-consul-effective-consistency", request.consistency)])
    }

    /// Which state was looked at.
    private static func stateFields(index: UInt64, _ more: [HeaderField] = []) -> [HeaderField] {
        [
            HeaderField("x-consul-index", "\(index)"), HeaderField("x-consul-knownleader", "true"),
            HeaderField("x-consul-lastcontact", "0"),
        ] + more + [HeaderField("x-consul-query-backend", "blocking-query")]
    }

    private static func cacheFields(_ isKnown: Bool) -> [HeaderField] {
        isKnown ? [HeaderField("x-cache", "HIT"), HeaderField("age", "0")] : [HeaderField("x-cache", "MISS")]
    }
}

/// A question about the catalogue that was found good.
struct ConsulCall: Sendable {
    let route: ConsulRoute
    let topic: CatalogueTopic
    let request: ConsulRequest
    let path: String

    /// Whether the answer is about one service, and so soon there.
    var isShort: Bool {
        switch route {
        case .health, .service: request.query["filter"] == nil
        default: false
        }
    }
}
