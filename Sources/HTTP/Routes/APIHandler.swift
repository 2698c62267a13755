import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaTracing
import PatinaWeb

/// Handles the requests of the HTTP API: authenticates the client, finds the route and sheds excess load.
///
/// It runs on the threads that serve connections, so it never blocks. The database threads send the responses.
final class APIHandler: AnyThreadHandler {
    let backend: any ClientAccess
    /// The SQL access for reads without a named token.
    let unrestrictedSQL: any SQLAccess
    /// For transactions without a named token. The write log distinguishes the shared token from no token.
    let defaultWriter: any SQLAccess
    let authorization: Authorization
    let limits: HTTPLimits
    /// The agent's own health problems, for `/v1/status`.
    let problems: @Sendable () -> [String]
    private let crossOrigin: CrossOrigin
    /// One limit for each `Route.Lane`.
    private let lanes: [ConcurrencyLimit]
    private let turns = LargeRequestQueue()
    let watches = WatchRegistry()
    let memory: StatementMemory
    /// The cached response of `/v1/cluster`. Nil if that route and the cluster page are disabled.
    let overview: CachedResponse<ClusterSnapshot>?
    let isSchemaShared: Bool
    let hasCorrosionForms: Bool
    private let tracer: Tracer?

    init(
        backend: any ClientAccess, authorization: Authorization, limits: HTTPLimits, crossOrigin: CrossOrigin = CrossOrigin(),
        problems: @escaping @Sendable () -> [String] = { [] }, overview: CachedResponse<ClusterSnapshot>? = nil,
        isSchemaShared: Bool = false, hasCorrosionForms: Bool = false, tracer: Tracer? = nil
    ) {
        self.isSchemaShared = isSchemaShared
        self.hasCorrosionForms = hasCorrosionForms
        self.tracer = tracer
        self.overview = overview
        self.problems = problems
        self.backend = backend
        unrestrictedSQL = backend.sql(for: .anonymous)
        defaultWriter = backend.sql(for: authorization.authenticator.isOpen ? .anonymous : .sharedToken)
        self.authorization = authorization
        self.limits = limits
        self.crossOrigin = crossOrigin
        lanes = Route.Lane.allCases.map { ConcurrencyLimit($0.width(limits)) }
        memory = StatementMemory(limit: limits.web.bodiesBytes)
    }

    // MARK: The head

    func accept(_ head: RequestHead) -> Acceptance {
        let route = Route.of(head)
        if let answer = crossOrigin.preflight(head, route) ?? clusterPage(head, route) ?? Self.page(head, route) { return .refuse(answer) }
        let acceptance = screen(head, route)
        guard case .refuse(var refusal) = acceptance else { return acceptance }
        refusal.head.fields += crossOrigin.fields(for: head)
        return .refuse(refusal)
    }

    /// Static responses, which need no token.
    private static func page(_ head: RequestHead, _ route: Route?) -> Response? {
        switch head.method {
        case .get, .head: route?.page
        // `OPTIONS *` addresses the whole server (RFC 9110, 9.3.7). Apache uses it as a liveness check.
        case .options where head.hasPath("*"): .allowing(Route.allMethods, status: 204)
        case .options: route.flatMap { $0.page == nil ? nil : .allowing($0.methods, status: 204) }
        case .post, .put, .delete, .patch, .other: nil
        }
    }

    private func screen(_ head: RequestHead, _ route: Route?) -> Acceptance {
        let verdict = authorization.verdict(on: head)
        if case .refused(let refusal) = verdict { return .refuse(refusal) }
        if let refusal = crossOrigin.refusal(of: head, route) { return .refuse(refusal) }
        guard let route else { return .refuse(.empty(404)) }
        if head.method == .options { return .refuse(.allowing(route.methods, status: 204)) }
        guard let operation = route.operation(head.method) else { return .refuse(.allowing(route.methods)) }
        if case .named(let bearer) = verdict, let refusal = route.need.refusal(of: bearer.rights) { return .refuse(refusal) }
        guard operation.body != nil else { return .read(bodyLimit: limits.inlineBytes) }
        guard head.hasContentType("application/json") || Self.isJSON(head.contentType) else {
            return .refuse(.text(415, "the body must be JSON, with the header content-type: application/json"))
        }
        return .read(bodyLimit: min(limits.bodyBytes, limits.web.bodiesBytes))
    }

    func tooLarge(_ head: RequestHead, limit: Int) -> Response {
        .tooLarge(
            limit: limit,
            key: limit < limits.bodyBytes && limit == limits.web.bodiesBytes ? "a quarter of perf.memory_mb" : "api.max_body_bytes")
    }

    /// True for `application/json` and `application/*+json`, whatever parameters follow.
    static func isJSON(_ contentType: String?) -> Bool {
        guard let contentType else { return false }
        let type = contentType.prefix { $0 != ";" }.filter { $0 != " " && $0 != "\t" }.lowercased()
        return type == "application/json" || (type.hasPrefix("application/") && type.hasSuffix("+json"))
    }

    // MARK: The request

    func answer(_ request: Request, _ exchange: Exchange) {
        let exchange = crossOrigin.exchange(exchange, for: request.head)
        if request.body.count <= limits.inlineBytes {
            begin(request, exchange, nil)
        } else {
            Task { begin(request, exchange, request.body.count <= limits.largeBytes ? nil : await turns.take()) }
        }
    }

    /// - Parameter permit: held until the response is sent.
    private func begin(_ request: Request, _ exchange: Exchange, _ permit: LargeRequestQueue.Permit?) {
        guard let route = Route.of(request.head), let operation = route.operation(request.head.method) else {
            preconditionFailure("accept() responds to every request that has no operation")
        }
        let query = RequestQuery(request.head.query)
        var call = Route.Call(request: request, query: query, exchange: exchange, limit: lanes[route.lane.rawValue], permit: permit)
        if authorization.authenticator.hasHadNamedTokens {
            let verdict = authorization.verdict(on: request.head)
            if case .named(let bearer) = verdict, bearer.delay({ Task { self.begin(request, exchange, permit) } }) { return }
            if let refusal = admit(&call, to: route, by: verdict) { return exchange.respond(refusal) }
        }
        if let tracer { call.trace(route, with: tracer) }
        do {
            try operation.answer(self, call)
        } catch {
            call.exchange.respond(refusal(error, of: request.body, for: route))
        }
    }

    /// Checks the token again, because it may have been revoked while the body arrived, and binds the call to it.
    private func admit(_ call: inout Route.Call, to route: Route, by verdict: Authorization.Verdict) -> Response? {
        switch verdict {
        case .everything: return nil
        case .refused(let refusal): return refusal
        case .named(let bearer):
            if let refusal = route.need.refusal(of: bearer.rights) { return refusal }
            call.bearer = bearer
            // Revoking a token does not abort a running transaction: its client must learn whether it committed.
            if route.nature != .writes { call.exchange = call.exchange.relayed(revokedBy: bearer.watch) }
            return nil
        }
    }

    /// The error response for a malformed request.
    private func refusal(_ error: any Error, of body: [UInt8], for route: Route) -> Response {
        switch error {
        case let error as RequestQuery.Malformed: .text(400, error.description)
        case let error as JSONError:
            switch error.kind {
            case .syntax: .text(400, "the body is not JSON: \(error)")
            case .shape:
                // The decoder reports a wrong shape before it has seen a later syntax error.
                if let syntaxError = JSONReader.syntaxError(in: body) {
                    .text(400, "the body is not JSON: \(syntaxError)")
                } else if route.lane == .transactions, (try? StatementDecoder.statement(body)) != nil {
                    .text(
                        422,
                        "the body is one statement, but a list of statements is expected: add a pair of brackets, as in "
                            + "[[\"SELECT ?1\", [1]]]")
                } else {
                    .text(422, "the body has the wrong form: \(error)")
                }
            }
        default: .text(400, "the body could not be read")
        }
    }
}
