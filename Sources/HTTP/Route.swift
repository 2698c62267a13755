import PatinaAccess
import PatinaWeb

/// A path of the API, declared once: who may ask it and how, what answers, `/v1/openapi.json` and the table in `docs/reference/http-api.md`
/// follow from here. A new route is one entry in `Route.all`.
final class Route: Sendable {
    /// What a request does, which decides about pages of other origins.
    enum Nature {
        /// It begins nothing and asks no table: whoever cannot be told from a monitor may have it.
        case harmless
        case reads, writes
    }

    /// Routes of one lane share a number of requests that are worked on at once.
    enum Lane: Int, CaseIterable {
        case transactions, queries, subscriptions, feeds, counts, status, cluster

        func width(_ limits: HTTPLimits) -> Int {
            switch self {
            case .transactions, .queries, .subscriptions, .feeds, .cluster: limits.dataRequests
            case .counts, .status: limits.statusRequests
            }
        }
    }

    /// What one method does at the path.
    final class Operation: Sendable {
        let summary: String
        let parameters: [OpenAPI.Parameter]
        /// Nil: none is read.
        let body: OpenAPI.Body?
        let responses: OpenAPI.Responses
        /// Must not wait. What it throws is wrong with the request.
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

    /// A whole request that was let in.
    struct Call {
        let request: Request
        let query: RequestQuery
        var exchange: Exchange
        /// That of the route's lane.
        let limit: ConcurrencyLimit
        /// Of a large body; to be kept until it is answered.
        let turn: Turns.Turn?
        /// Nil: its sender may do everything. Else tables are to be asked through `APIHandler.sql(for:)`.
        var bearer: TokenBearer?

        /// The last part of the path, for routes that have a name there.
        var name: String { QueryPairs.decoded(request.head.path.split(separator: "/").last ?? "") }

        /// Answers with what `body` finds out, in a task that ends with its client.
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

    /// Its last part may stand for any name: `/v1/updates/{table}`.
    let path: StaticString
    let nature: Nature
    let lane: Lane
    /// Of a named token. A route that does not say is for those that administer.
    let need: RouteNeed
    let get: Operation?
    let post: Operation?
    /// What says the same to everybody, and so needs no token.
    let page: Response?
    /// What stands before the name; nil without one.
    private let prefix: String?

    init(
        _ path: StaticString, _ nature: Nature, lane: Lane, needs need: RouteNeed = .administer, get: Operation? = nil,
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

    /// Nil when the path is none.
    static func of(_ head: RequestHead) -> Route? { all.first { $0.matches(head) } ?? pages.first { $0.matches(head) } }

    func matches(_ head: RequestHead) -> Bool {
        guard let prefix else { return head.hasPath(path) }
        let path = head.path
        guard path.hasPrefix(prefix) else { return false }
        let name = path.dropFirst(prefix.count)
        return !name.isEmpty && !name.contains("/")
    }

    /// HEAD is wherever GET is (RFC 9110, section 9.1).
    func operation(_ method: RequestHead.Method) -> Operation? {
        switch method {
        case .get, .head: get
        case .post: post
        case .options, .put, .delete, .patch, .other: nil
        }
    }

    /// By the names of their methods, in lower case.
    var operations: [(method: String, operation: Operation)] {
        [("post", post), ("get", get)].compactMap { method, operation in operation.map { (method, $0) } }
    }

    /// As the field `allow` has them. OPTIONS is everywhere: with it load balancers find out who is there.
    var methods: String { (get != nil || page != nil ? "GET, HEAD, " : "") + "OPTIONS" + (post != nil ? ", POST" : "") }

    /// Those of the server as a whole.
    static let allMethods = "GET, HEAD, OPTIONS, POST"
}

extension Route {
    /// The table of `docs/reference/http-api.md`.
    static var table: String {
        var lines = ["| route | in the query | at once | what it does |", "|---|---|---|---|"]
        var lane: Lane?
        for route in all {
            for (method, operation) in route.operations {
                let names = operation.parameters.filter { $0.place == .query }.map { "`\($0.name)`" }.joined(separator: ", ")
                let width = route.lane == lane ? "with the former" : "\(route.lane.width(HTTPLimits()))"
                lines.append("| `\(method.uppercased()) \(route.path)` | \(names) | \(width) | \(operation.summary) |")
                lane = route.lane
            }
        }
        return lines.joined(separator: "\n") + "\n"
    }
}
