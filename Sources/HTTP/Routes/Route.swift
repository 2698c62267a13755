import PatinaAccess
import PatinaTracing
import PatinaWeb

/// Declares one path of the API: its permissions, methods and handlers. `/v1/openapi.json` and the table in `docs/reference/http-api.md`
/// are generated from these declarations. To add a route, add an entry to `Route.all`.
final class Route: Sendable {
    /// What a request does. The CORS policy depends on it.
    enum Nature {
        /// The route starts nothing and reads no table, so any client that looks like a monitor may call it.
        case harmless
        case reads, writes
    }

    /// A group of routes that share one concurrency limit.
    enum Lane: Int, CaseIterable {
        case transactions, queries, subscriptions, feeds, counts, status, cluster

        func width(_ limits: HTTPLimits) -> Int {
            switch self {
            case .transactions, .queries, .subscriptions, .feeds, .cluster: limits.dataRequests
            case .counts, .status: limits.statusRequests
            }
        }
    }

    /// One HTTP method of a route.
    final class Operation: Sendable {
        let summary: String
        let parameters: [OpenAPI.Parameter]
        /// Nil if the operation reads no body.
        let body: OpenAPI.Body?
        let responses: OpenAPI.Responses
        /// Must not block. A thrown error means that the request is malformed.
        let answer: @Sendable (APIHandler, Call) throws -> Void

        init(
            _ summary: String, parameters: [OpenAPI.Parameter] = [], body: OpenAPI.Body? = nil, responses: OpenAPI.Responses,
            answer: @escaping @Sendable (APIHandler, Call) throws -> Void
        ) {
            self.summary = summary
            self.parameters = parameters
            self.body = body
            self.responses = responses
            self.answer = answer
        }
    }

    /// A complete, authorized request.
    struct Call {
        let request: Request
        let query: RequestQuery
        var exchange: Exchange
        /// The concurrency limit of the route's lane.
        let limit: ConcurrencyLimit
        /// Set for a large body. Hold it until the response is sent.
        let permit: LargeRequestQueue.Permit?
        /// Nil: its sender may do everything. Else tables are to be asked through `APIHandler.sql(for:)`.
        var bearer: TokenBearer?
        /// Set if the request is sampled.
        var span: ActiveSpan?

        /// The last path segment, for routes with a path parameter.
        var name: String { QueryPairs.decoded(request.head.path.split(separator: "/").last ?? "") }

        /// Runs `body` in a task and sends its result. The task is cancelled if the client disconnects.
        func answer(_ body: @escaping @Sendable () async -> Response) {
            guard limit.enter() else { return exchange.respond(.overloaded) }
            let task = Task { [limit, exchange] in
                let response = await body()
                limit.leave()
                exchange.respond(response)
            }
            exchange.onGone { task.cancel() }
        }
    }

    /// The last segment may be a parameter: `/v1/updates/{table}`.
    let path: StaticString
    let nature: Nature
    let lane: Lane
    /// The right that a named token needs. The default is `administer`.
    let need: RoutePermission
    let get: Operation?
    let post: Operation?
    /// A static response, which needs no token.
    let page: Response?
    /// The path up to its parameter. Nil if it has none.
    private let prefix: String?

    init(
        _ path: StaticString, _ nature: Nature, lane: Lane, needs need: RoutePermission = .administer, get: Operation? = nil,
        post: Operation? = nil, page: Response? = nil
    ) {
        self.need = need
        self.path = path
        self.nature = nature
        self.lane = lane
        self.get = get
        self.post = post
        self.page = page
        let text = "\(path)"
        prefix = text.firstIndex(of: "{").map { String(text[..<$0]) }
    }

    /// Nil for an unknown path.
    static func of(_ head: RequestHead) -> Route? { all.first { $0.matches(head) } ?? pages.first { $0.matches(head) } }

    func matches(_ head: RequestHead) -> Bool {
        guard let prefix else { return head.hasPath(path) }
        let path = head.path
        guard path.hasPrefix(prefix) else { return false }
        let name = path.dropFirst(prefix.count)
        return !name.isEmpty && !name.contains("/")
    }

    /// HEAD is allowed wherever GET is (RFC 9110, section 9.1).
    func operation(_ method: RequestHead.Method) -> Operation? {
        switch method {
        case .get, .head: get
        case .post: post
        case .options, .put, .delete, .patch, .other: nil
        }
    }

    /// The route's operations, with method names in lower case.
    var operations: [(method: String, operation: Operation)] {
        [("post", post), ("get", get)].compactMap { method, operation in operation.map { (method, $0) } }
    }

    /// The value of the `allow` header. Every route allows OPTIONS, which load balancers use for health checks.
    var methods: String { (get != nil || page != nil ? "GET, HEAD, " : "") + "OPTIONS" + (post != nil ? ", POST" : "") }

    /// The methods of the whole server.
    static let allMethods = "GET, HEAD, OPTIONS, POST"
}

extension Route {
    /// The route table in `docs/reference/http-api.md`.
    static var table: String {
        var lines = ["| route | query parameters | concurrency limit | description |", "|---|---|---|---|"]
        var lane: Lane?
        for route in all {
            for (method, operation) in route.operations {
                let names = operation.parameters.filter { $0.location == .query }.map { "`\($0.name)`" }.joined(separator: ", ")
                let width = route.lane == lane ? "shared with the above" : "\(route.lane.width(HTTPLimits()))"
                lines.append("| `\(method.uppercased()) \(route.path)` | \(names) | \(width) | \(operation.summary) |")
                lane = route.lane
            }
        }
        return lines.joined(separator: "\n") + "\n"
    }
}
