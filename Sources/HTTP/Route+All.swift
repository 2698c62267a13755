import PatinaWeb

/// Every route of the API. See `Route`.
extension Route {
    /// They are looked for in this order, so the busy ones come first; those of one lane stand together.
    static let all = [transactions, queries, subscriptions, subscription, updates, changes, tableStats, health, ready, status, cluster]

    static let pages = [
        Route("/", .harmless, lane: .status, page: Response(status: 200, contentType: "text/html; charset=utf-8", body: StartPage.html)),
        Route("/v1/openapi.json", .harmless, lane: .status, page: .json(200, OpenAPI.document(of: all))),
        clusterPage,
    ]

    private static let transactions = Route(
        "/v1/transactions", .writes, lane: .transactions, needs: .write,
        post: Operation(
            "Run statements in one transaction",
            parameters: [
                .timeout, .blobs, .inlineCodes,
                .init(
                    "wait", "Answer when so many other nodes have it: N, all, region:N or region:all",
                    #""type": "string", "pattern": "^(region:)?([0-9]{1,4}|all)$""#),
                .init("wait_timeout", "Seconds after which the answer comes anyway", #""type": "number", "minimum": 0, "maximum": 3600"#),
                .init(
                    "idempotency-key", in: .header, "Sent again under the same key, the transaction is run once only",
                    #""type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[!-~]+$""#),
            ],
            body: .init(
                schema: ##""type": "array", "minItems": 1, "items": { "$ref": "#/components/schemas/Statement" }"##,
                example: #"[["INSERT INTO notes (text) VALUES (?) RETURNING id", ["hello"]]]"#),
            responses: ["200": .transaction, "500": .transaction, "503": .later]
        ) { try $0.answerTransaction($1) })

    private static let queries = Route(
        "/v1/queries", .reads, lane: .queries, needs: .read,
        post: Operation(
            "Run a query",
            parameters: [
                .timeout, .blobs, .inlineCodes,
                .init(
                    "after", "Wait until this node has a transaction: actor_id:version, several with commas",
                    #""type": "string", "pattern": "^[0-9a-f]{32}:[0-9]{1,9}$""#),
            ], body: .select, responses: stream
        ) { try $0.answerQuery($1) })

    private static let subscriptions = Route(
        "/v1/subscriptions", .reads, lane: .subscriptions, needs: .follow,
        get: Operation(
            "The same as Server-Sent Events, for browsers",
            parameters: [
                .init("query", required: true, "A SELECT", #""type": "string""#),
                .init("params", "A JSON array or object", #""type": "string""#),
            ], responses: stream
        ) { try $0.answerBrowser($1) },
        post: Operation(
            "Follow a query: its rows, then every change", parameters: [.from, .skipRows, .heartbeat, .inlineCodes], body: .select,
            responses: stream
        ) { try $0.answerNewSubscription($1) })

    private static let subscription = Route(
        "/v1/subscriptions/{id}", .reads, lane: .subscriptions, needs: .follow,
        get: Operation(
            "Go on with a subscription; 404: it is gone, subscribe anew",
            parameters: [
                .init("id", in: .path, "What the header corro-query-id said", #""type": "string", "format": "uuid""#), .from, .skipRows,
                .heartbeat, .inlineCodes,
            ], responses: stream
        ) { try $0.answerKnownSubscription($1) })

    private static let updates = Route(
        "/v1/updates/{table}", .reads, lane: .feeds, needs: .follow,
        post: Operation(
            "Hear which rows of a table change",
            parameters: [.init("table", in: .path, nil, #""type": "string", "minLength": 1"#), .heartbeat, .inlineCodes],
            responses: stream
        ) { try $0.answerUpdates($1) })

    private static let changes = Route(
        "/v1/changes", .reads, lane: .feeds, needs: .follow,
        get: Operation(
            "Every change of every row, with its values before and after",
            parameters: [
                .init("after", "The id behind which to go on", count),
                .init("tables", "Names with commas; all without it", #""type": "string""#), .heartbeat, .inlineCodes,
            ], responses: stream
        ) { try $0.answerChanges($1) })

    private static let tableStats = Route(
        "/v1/table_stats", .reads, lane: .counts, needs: .read,
        post: Operation(
            "Count the rows of tables",
            body: .init(
                schema: #"""
                    "type": "object", "required": ["tables"],
                    "properties": { "tables": { "type": "array", "maxItems": 1000, "items": { "type": "string" } } }
                    """#, example: #"{ "tables": ["notes"] }"#),
            responses: ["200": .counts, "500": .failed, "503": .later]
        ) { api, call in
            _ = try call.query.timeout()
            let tables = try TableStatsRequest(call.request.body, limit: api.limits.countedTables)
            if let rights = call.bearer?.rights, let refusal = RouteNeed.read.refusal(of: rights, tables: tables.tables) {
                return call.exchange.respond(refusal)
            }
            call.answer { [node = api.sql(for: call)] in await api.tableStatsReply(tables, from: node) }
        })

    private static let health = Route(
        "/v1/health", .harmless, lane: .status, needs: .anyToken,
        get: Operation(
            "How the node is; 503, or failure_status, beyond a bound that is given",
            parameters: [
                .init("gaps", "Versions that are known of and not here, at most", #""type": "integer", "format": "int64""#),
                .init("p99_lag", "Seconds that changes took to get here, at most", #""type": "number""#),
                .init("queue_size", "p99_lag counts only when more changes wait than these", count),
                .init("max_queue", "Changes that wait for the database, at most", count),
                .init("failure_status", "Instead of 503", #""type": "integer", "minimum": 400, "maximum": 599"#),
            ], responses: ["200": .health, "5XX": .health]
        ) { api, call in
            call.answer { [query = call.query] in
                do throws(RequestQuery.Malformed) { return try await api.healthReply(query) } catch { return .text(400, error.description) }
            }
        })

    private static let ready = Route(
        "/v1/ready", .harmless, lane: .status, needs: .anyToken,
        get: Operation("Whether the node has caught up since its start", responses: ["200": .ready, "503": .ready]) { api, call in
            call.answer { await api.readyReply() }
        })

    private static let status = Route(
        "/v1/status", .harmless, lane: .status,
        get: Operation("How the node is, and what an operator should look at", responses: ["200": .health, "503": .later]) { api, call in
            call.answer { await api.statusReply() }
        })

    private static let stream: OpenAPI.Responses = ["200": .lines, "500": .failed, "503": .later]
    private static let count = #""type": "integer", "format": "int64", "minimum": 0"#
}

extension OpenAPI.Parameter {
    fileprivate static let timeout = Self(
        "timeout", "Seconds that a statement may take; 0: as long as it needs", #""type": "number", "minimum": 0, "maximum": 1000000000"#)
    fileprivate static let from = Self(
        "from", "The last change that was seen: what follows it comes, and no rows", #""type": "integer", "format": "int64", "minimum": 0"#)
    fileprivate static let blobs = Self("blobs", "Blobs of rows come as base64, in an object", #""type": "string", "enum": ["base64"]"#)
    fileprivate static let heartbeat = Self(
        "heartbeat", "Seconds of silence after which an empty line comes", #""type": "integer", "minimum": 1, "maximum": 60"#)
    fileprivate static let inlineCodes = Self(
        "\(ErrorHeader.optIn)", in: .header, "Add a code field beside each error field in streams and statement results",
        #""type": "string", "enum": ["true"]"#)
    fileprivate static let skipRows = Self("skip_rows", "No rows, changes alone", #""type": "boolean""#)
}

extension OpenAPI.Body {
    fileprivate static let select = Self(schema: ##""$ref": "#/components/schemas/Statement""##, example: #""SELECT id, text FROM notes""#)
}
