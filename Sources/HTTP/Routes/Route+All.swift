import PatinaWeb

/// The routes of the API.
extension Route {
    /// In matching order, so the busiest routes come first. Routes of one lane are adjacent.
    static let all = [
        transactions, queries, subscriptions, subscription, updates, changes, watches, watch, tableStats, health, ready, status, cluster,
    ]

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
                    "wait", "Respond when this many other nodes have the transaction: N, all, region:N or region:all",
                    #""type": "string", "pattern": "^(region:)?([0-9]{1,4}|all)$""#),
                .init(
                    "wait_timeout", "Seconds after which the agent responds without enough confirmations",
                    #""type": "number", "minimum": 0, "maximum": 3600"#),
                .init(
                    "migration", "Take the migration lease first; force also goes ahead without unreachable hosts",
                    #""type": "string", "enum": ["true", "false", "force"]"#),
                .init(
                    "idempotency-key", in: .header, "A transaction that is sent again with the same key runs only once",
                    #""type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[!-~]+$""#),
            ],
            body: .init(
                schema: ##""type": "array", "minItems": 1, "items": { "$ref": "#/components/schemas/Statement" }"##,
                example: #"[["INSERT INTO notes (text) VALUES (?) RETURNING id", ["hello"]]]"#),
            responses: ["200": .transaction, "500": .transaction, "503": .later]
        ) { try $0.handleTransaction($1) })

    private static let queries = Route(
        "/v1/queries", .reads, lane: .queries, needs: .read,
        post: Operation(
            "Run a query",
            parameters: [
                .timeout, .blobs, .inlineCodes,
                .init(
                    "after", "Wait until this node has these transactions: a comma-separated list of actor_id:version, or positions",
                    #""type": "string", "pattern": "^[0-9a-f]{32}:[0-9]{1,9}$""#),
                .init("watch", "Read the snapshot of this watch", #""type": "string""#),
            ], body: .select, responses: stream
        ) { try $0.handleQuery($1) })

    private static let subscriptions = Route(
        "/v1/subscriptions", .reads, lane: .subscriptions, needs: .follow,
        get: Operation(
            "Subscribe to a query as Server-Sent Events, for browsers",
            parameters: [
                .init("query", required: true, "A SELECT", #""type": "string""#),
                .init("params", "A JSON array or object", #""type": "string""#), .batches,
            ], responses: stream
        ) { try $0.handleBrowser($1) },
        post: Operation(
            "Subscribe to a query: its rows, then every change", parameters: [.from, .skipRows, .batches, .heartbeat, .inlineCodes],
            body: .select, responses: stream
        ) { try $0.handleNewSubscription($1) })

    private static let subscription = Route(
        "/v1/subscriptions/{id}", .reads, lane: .subscriptions, needs: .follow,
        get: Operation(
            "Resume a subscription; after a 404, subscribe again",
            parameters: [
                .init("id", in: .path, "The value of the corro-query-id response header", #""type": "string", "format": "uuid""#), .from,
                .skipRows, .init("renew", "Respond with the id to use from now on", #""type": "boolean""#), .batches,
                .heartbeat, .inlineCodes,
            ], responses: stream
        ) { try $0.handleKnownSubscription($1) })

    private static let updates = Route(
        "/v1/updates/{table}", .reads, lane: .feeds, needs: .follow,
        post: Operation(
            "Stream the primary keys of a table's changed rows",
            parameters: [.init("table", in: .path, nil, #""type": "string", "minLength": 1"#), .heartbeat, .inlineCodes],
            responses: stream
        ) { try $0.handleUpdates($1) })

    private static let changes = Route(
        "/v1/changes", .reads, lane: .feeds, needs: .follow,
        get: Operation(
            "Stream every row change, with old and new values",
            parameters: [
                .init("after", "Resume after this change id", count),
                .init("tables", "A comma-separated list of tables; all tables by default", #""type": "string""#), .heartbeat, .inlineCodes,
            ], responses: stream
        ) { try $0.handleChanges($1) })

    private static let watches = Route(
        "/v1/watches", .reads, lane: .feeds, needs: .read,
        post: Operation("Report changes to the tables that a snapshot has read", parameters: [.heartbeat], responses: stream) {
            try $0.handleNewWatch($1)
        })

    private static let watch = Route(
        "/v1/watches/{id}", .reads, lane: .feeds, needs: .read,
        post: Operation(
            "End a watch's snapshot",
            parameters: [.init("id", in: .path, "The value of the patina-watch response header", #""type": "string", "minLength": 1"#)],
            responses: ["200": .snapshotEnd, "503": .later]
        ) { $0.handleSnapshotEnd($1) })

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
            if let rights = call.bearer?.rights, let refusal = RoutePermission.read.refusal(of: rights, tables: tables.tables) {
                return call.exchange.respond(refusal)
            }
            call.answer { [node = api.sql(for: call)] in await api.tableStatsReply(tables, from: node) }
        })

    private static let health = Route(
        "/v1/health", .harmless, lane: .status, needs: .anyToken,
        get: Operation(
            "Check the node's health; 503, or failure_status, if a given threshold is exceeded",
            parameters: [
                .init("gaps", "Maximum number of known versions that this node lacks", #""type": "integer", "format": "int64""#),
                .init("p99_lag", "Maximum replication lag in seconds, at the 99th percentile", #""type": "number""#),
                .init("queue_size", "Apply p99_lag only when more than this many changes are queued", count),
                .init("max_queue", "Maximum number of changes queued for the database", count),
                .init("failure_status", "The status to return instead of 503", #""type": "integer", "minimum": 400, "maximum": 599"#),
            ], responses: ["200": .health, "5XX": .health]
        ) { api, call in
            call.answer { [query = call.query] in
                do throws(RequestQuery.Malformed) { return try await api.healthReply(query) } catch { return .text(400, error.description) }
            }
        })

    private static let ready = Route(
        "/v1/ready", .harmless, lane: .status, needs: .anyToken,
        get: Operation(
            "Check whether the node has caught up since it started",
            parameters: [
                .init(
                    "details", "Also tell whether the node has synced, is isolated or is out of date, always with 200",
                    #""type": "boolean""#)
            ],
            responses: ["200": .ready, "503": .ready]
        ) { api, call in
            // Every template asks for the details, which are at hand and so need no place among the concurrent requests.
            if try call.query.boolean("details") == true { return call.exchange.respond(api.availabilityReply()) }
            call.answer { await api.readyReply() }
        })

    private static let status = Route(
        "/v1/status", .harmless, lane: .status,
        get: Operation("Get the node's statistics and health problems", responses: ["200": .health, "503": .later]) { api, call in
            call.answer { await api.statusReply() }
        })

    private static let stream: OpenAPI.Responses = ["200": .lines, "500": .failed, "503": .later]
    private static let count = #""type": "integer", "format": "int64", "minimum": 0"#
}

extension OpenAPI.Parameter {
    fileprivate static let timeout = Self(
        "timeout", "Time limit for each statement, in seconds; 0 means no limit", #""type": "number", "minimum": 0, "maximum": 1000000000"#)
    fileprivate static let from = Self(
        "from", "Resume after this change id, without sending the rows", #""type": "integer", "format": "int64", "minimum": 0"#)
    fileprivate static let blobs = Self("blobs", "Return blobs as base64, wrapped in an object", #""type": "string", "enum": ["base64"]"#)
    fileprivate static let heartbeat = Self(
        "heartbeat", "Send an empty line after this many idle seconds", #""type": "integer", "minimum": 1, "maximum": 60"#)
    fileprivate static let inlineCodes = Self(
        "\(ErrorHeader.optIn)", in: .header, "Add a code field beside each error field in streams and statement results",
        #""type": "string", "enum": ["true"]"#)
    fileprivate static let batches = Self("batches", "Announce the last change of each batch", #""type": "boolean""#)
    fileprivate static let skipRows = Self("skip_rows", "Send only changes, without the initial rows", #""type": "boolean""#)
}

extension OpenAPI.Body {
    fileprivate static let select = Self(schema: ##""$ref": "#/components/schemas/Statement""##, example: #""SELECT id, text FROM notes""#)
}
