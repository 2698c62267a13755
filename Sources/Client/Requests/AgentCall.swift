import PatinaCore
import PatinaJSON
import PatinaWeb

/// A request to the HTTP API.
package struct AgentRequest: Hashable, Sendable {
    var method: String
    /// The percent-encoded path, such as `/v1/queries`.
    var path: String
    /// Percent-encoded query parameters, such as `timeout=1`.
    var parameters: [String] = []
    /// The request body, in JSON.
    var body: [UInt8]?
    /// `typedBody` and `untypedBody` replace `body` for statements with large blobs: the base64 form that newer agents accept, and the
    /// statements for the fallback form.
    var typedBody: [UInt8]?
    var untypedBody: StatementBody?
    /// Makes retries safe.
    var idempotencyKey: String?

    var target: String { parameters.isEmpty ? path : path + "?" + parameters.joined(separator: "&") }

    /// How much longer than its time limit the client waits for an agent.
    static let grace = Duration.seconds(5)
    static let transactions = AgentClientError.transactionsPath

    /// - Parameter blobs: the encoding of blobs in both directions, if the agent supports it.
    static func post(
        _ path: String, _ parameters: [String], running statements: StatementBody, blobs: BlobForm
    ) throws(AgentClientError) -> AgentRequest {
        try statements.check()
        var request = AgentRequest.post(path, parameters + (blobs == .base64 ? ["blobs=base64"] : []))
        if blobs == .base64, statements.hasLargeBlob {
            (request.typedBody, request.untypedBody) = (statements.json(blobs: .base64), statements)
        } else {
            request.body = statements.json()
        }
        return request
    }

    static func get(_ path: String, _ parameters: [String] = []) -> AgentRequest {
        AgentRequest(method: "GET", path: path, parameters: parameters)
    }

    static func post(_ path: String, _ parameters: [String] = [], body: [UInt8]? = nil) -> AgentRequest {
        AgentRequest(method: "POST", path: path, parameters: parameters, body: body)
    }

    /// The request for a query, whose rows are streamed.
    static func query(_ statement: Statement, timeout: Duration?, after: [String] = [], blobs: BlobForm = .numbers) throws(AgentClientError)
        -> AgentRequest
    {
        let seen = after.isEmpty ? [] : ["after=" + after.joined(separator: ",")]
        return try .post("/v1/queries", timeoutParameter(timeout) + seen, running: .one(statement), blobs: blobs)
    }

    /// Percent-encodes text for a path or a query parameter.
    package static func encoded(_ text: String) -> String {
        text.utf8.map { byte in
            let isPlain = (48...57).contains(byte) || (65...90).contains(byte) || (97...122).contains(byte) || byte == 95 || byte == 45
            return isPlain ? String(UnicodeScalar(byte)) : "%" + hexadecimalString(CollectionOfOne(byte))
        }.joined()
    }

    static func timeoutParameter(_ timeout: Duration?) -> [String] { timeout.map { ["timeout=\(Double($0.nanoseconds) / 1e9)"] } ?? [] }
}

/// A request and the decoder for its response, shared by the blocking and async APIs.
package struct AgentCall<Answer: Sendable>: Sendable {
    /// A failure if a parameter cannot be encoded faithfully.
    let request: Result<AgentRequest, AgentClientError>
    /// Decodes the response. Returns nil if it has the wrong shape.
    let answer: @Sendable (JSONValue) -> Answer?

    /// - Parameter place: names the request in errors.
    func read(_ head: ClientResponseHead, _ body: [UInt8], _ place: String) throws(AgentClientError) -> Answer {
        guard head.status == 200 else { throw .refusal(head, body, place) }
        let json: JSONValue
        do throws(JSONError) { json = try JSONValue(json: body) } catch { throw .malformed(request: place, reason: error.description) }
        guard let answer = answer(json) else { throw .malformed(request: place, reason: "the JSON lacks the expected fields") }
        return answer
    }
}

/// The result of a committed transaction.
public struct TransactionReply: Hashable, Sendable {
    public struct Result: Hashable, Sendable {
        public var rowsAffected: Int64
        public var seconds: Double
        /// The rows of a SELECT or a `RETURNING` clause. Empty for other statements.
        public var rows: [ResultRow]
        /// The column names, even if there are no rows.
        public var columns: [String] = []
        /// True if `rows` is empty because the agent did not keep them. Requires `ExecuteOptions.acceptsLostRows`.
        public var areRowsLost = false
        /// The agent's remarks on a DDL statement.
        package var notices: [String] = []
    }

    /// One result for each statement.
    public var results: [Result]
    public var seconds: Double
    /// The version number that the node assigned. Nil if no replicated row changed.
    public var version: UInt64?
    /// The node that ran it.
    public var actor: ActorID?
    /// True if an earlier attempt with the same key had already committed it.
    public var isRepeated: Bool
    /// The other nodes that have stored it, and those that did not confirm in time. Empty unless `ExecuteOptions.wait` is set.
    public var holders: [ActorID]
    public var missing: [ActorID]
    /// True if as many nodes confirmed as `ExecuteOptions.wait` requires, or if it is unset.
    public var isDurable = true
    /// What a transaction without a version may have seen. A query with `after` waits for that.
    public var position: String?
}

extension TransactionReply {
    /// The value for a query's `after` parameter. Nil if no replicated row changed and the agent is too old to give a position.
    var name: String? {
        guard let actor, let version else { return position }
        return "\(actor.hexadecimal):\(version)"
    }
}

extension AgentCall<TransactionReply> {
    /// Runs the statements in one transaction.
    package static func execute(
        _ statements: [Statement], _ options: ExecuteOptions = ExecuteOptions(), blobs: BlobForm = .numbers
    ) -> AgentCall {
        let request = Result { () throws(AgentClientError) in
            try options.check()
            var request = try AgentRequest.post(AgentRequest.transactions, options.parameters, running: .list(statements), blobs: blobs)
            request.idempotencyKey = options.idempotencyKey
            return request
        }
        return AgentCall(request: request) { answer in
            guard let results = answer["results"]?.array, results.allSatisfy({ $0["rows_affected"]?.integer != nil }) else { return nil }
            let isRepeated = answer["repeated"] == .boolean(true)
            // Older releases omit all rows from a replayed response without saying so.
            let mayHaveLost = isRepeated && !results.contains { $0["columns"] != nil || $0["rows_lost"] != nil }
            func actors(_ name: String) -> [ActorID] {
                answer["durable"]?[name]?.array?.compactMap { $0.string.flatMap { ActorID($0) } } ?? []
            }
            return TransactionReply(
                results: results.enumerated().map { place, result in
                    let columns = result["columns"]?.array?.compactMap(\.string) ?? []
                    let rows = result["rows"]?.array?.map { ResultRow(columns: columns, values: ($0.array ?? []).map(Value.init(cell:))) }
                    return .init(
                        rowsAffected: result["rows_affected"]?.integer ?? 0, seconds: result["time"]?.number ?? 0, rows: rows ?? [],
                        columns: columns,
                        areRowsLost: result["rows_lost"] != nil || mayHaveLost && place < statements.count && statements[place].returnsRows,
                        notices: result["notices"]?.array?.compactMap(\.string) ?? [])
                },
                seconds: answer["time"]?.number ?? 0, version: answer["version"]?.integer.flatMap { UInt64(exactly: $0) },
                actor: answer["actor_id"]?.string.flatMap { ActorID($0) }, isRepeated: isRepeated,
                holders: actors("has"), missing: actors("missing"), isDurable: answer["durable"]?["enough"] != .boolean(false),
                position: answer["position"]?.string)
        }
    }
}

extension Value {
    /// Decodes a cell in the agent's JSON format.
    fileprivate init(cell: JSONValue) {
        switch cell {
        case .integer(let number): self = .integer(number)
        case .unsigned(let number): self = .real(Double(number))
        case .real(let number): self = .real(number)
        case .string(let text): self = .text(Array(text.utf8))
        case .array(let bytes): self = .blob(bytes.compactMap { $0.integer.flatMap { UInt8(exactly: $0) } })
        case .object: self = cell["base64"]?.string.flatMap { Base64.decoded(Array($0.utf8)) }.map(Value.blob) ?? .null
        case .null, .boolean: self = .null
        }
    }
}

extension AgentCall<Bool> {
    static var ready: AgentCall { AgentCall(request: .success(.get("/v1/ready"))) { $0["ready"] == .boolean(true) } }
}

/// How far an agent's answers can be trusted.
package struct AgentAvailability: Hashable, Sendable {
    package var hasSynced: Bool
    package var doubtsMembers: Bool
    /// The agent may lack rows that its peers have, so an empty answer proves nothing.
    package var isOutOfDate: Bool
}

extension AgentCall<AgentAvailability> {
    /// A field that an older agent does not send counts as no doubt.
    package static var availability: AgentCall {
        AgentCall(request: .success(.get("/v1/ready", ["details=true"]))) {
            AgentAvailability(
                hasSynced: $0["synced"] != .boolean(false), doubtsMembers: $0["members_in_doubt"] == .boolean(true),
                isOutOfDate: $0["out_of_date"] == .boolean(true))
        }
    }
}

/// An agent's health statistics.
public struct AgentHealth: Hashable, Sendable {
    /// The number of known versions that the node lacks.
    public var gaps: Int64
    /// The number of live members, including this one.
    public var members: Int64
    /// The 99th percentile of the replication lag, in seconds.
    public var p99LagSeconds: Double
    /// The number of changes queued for the database.
    public var queueSize: Int64
    /// The number of replicated values and rows that do not fit the local schema.
    public var unapplied: Int64
    /// The number of versions that are deferred until a table or column exists.
    public var waitingForSchema: Int64
}

extension AgentCall<AgentHealth> {
    static var health: AgentCall {
        AgentCall(request: .success(.get("/v1/health"))) { answer in
            guard let response = answer["response"], let members = response["members"]?.integer else { return nil }
            return AgentHealth(
                gaps: response["gaps"]?.integer ?? 0, members: members, p99LagSeconds: response["p99_lag"]?.number ?? 0,
                queueSize: response["queue_size"]?.integer ?? 0, unapplied: response["unapplied"]?.integer ?? 0,
                waitingForSchema: response["waiting_for_schema"]?.integer ?? 0)
        }
    }
}

/// The row count of a set of tables.
public struct TableStatistics: Hashable, Sendable {
    /// The total over the tables that exist.
    public var rows: Int64
    /// The names of the tables that do not exist.
    public var unknownTables: [String]
}

extension AgentCall<TableStatistics> {
    static func tableStatistics(of tables: [String]) -> AgentCall {
        let body = JSONValue.members(("tables", .array(tables.map { .string($0) }))).json()
        return AgentCall(request: .success(.post("/v1/table_stats", body: body))) { answer in
            guard let rows = answer["total_row_count"]?.integer, let unknown = answer["invalid_tables"]?.array else { return nil }
            return TableStatistics(rows: rows, unknownTables: unknown.compactMap(\.string))
        }
    }
}
