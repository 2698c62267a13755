import PatinaCore
import PatinaJSON
import PatinaWeb

/// A request to the HTTP API.
package struct AgentRequest: Hashable, Sendable {
    var method: String
    /// `/v1/queries`, encoded.
    var path: String
    /// Parameters of the query, encoded: `timeout=1`.
    var parameters: [String] = []
    /// JSON.
    var body: [UInt8]?
    /// In place of `body`, for statements with large blobs: what newer agents take, and what the other form is made of if need be.
    var typedBody: [UInt8]?
    var untypedBody: StatementBody?
    /// Sent again, it is done once.
    var idempotencyKey: String?

    var target: String { parameters.isEmpty ? path : path + "?" + parameters.joined(separator: "&") }

    static let transactions = "/v1/transactions"

    /// - Parameter blobs: how they travel, both ways, where the agent knows that form.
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

    /// Starts a query, whose rows come one after the other.
    static func query(_ statement: Statement, timeout: Duration?, after: [String] = [], blobs: BlobForm = .numbers) throws(AgentClientError)
        -> AgentRequest
    {
        let seen = after.isEmpty ? [] : ["after=" + after.joined(separator: ",")]
        return try .post("/v1/queries", timeoutParameter(timeout) + seen, running: .one(statement), blobs: blobs)
    }

    /// Text as it may stand in a path or a parameter.
    package static func encoded(_ text: String) -> String {
        text.utf8.map { byte in
            let isPlain = (48...57).contains(byte) || (65...90).contains(byte) || (97...122).contains(byte) || byte == 95 || byte == 45
            return isPlain ? String(UnicodeScalar(byte)) : "%" + hexadecimalString(CollectionOfOne(byte))
        }.joined()
    }

    static func timeoutParameter(_ timeout: Duration?) -> [String] { timeout.map { ["timeout=\(Double($0.nanoseconds) / 1e9)"] } ?? [] }
}

/// A request, and what its whole answer means: the same for callers that block and for those that await.
package struct AgentCall<Answer: Sendable>: Sendable {
    /// Fails for parameters that would not arrive as they are.
    let request: Result<AgentRequest, AgentClientError>
    /// Makes the answer of a JSON value; nil when it is not one of an agent.
    let answer: @Sendable (JSONValue) -> Answer?

    /// - Parameter place: names the request in errors.
    func read(_ head: ClientResponseHead, _ body: [UInt8], _ place: String) throws(AgentClientError) -> Answer {
        guard head.status == 200 else { throw .refusal(head, body, place) }
        let json: JSONValue
        do throws(JSONError) { json = try JSONValue(json: body) } catch { throw .malformed(request: place, reason: error.description) }
        guard let answer = answer(json) else { throw .malformed(request: place, reason: "its JSON lacks what was asked for") }
        return answer
    }
}

/// What a transaction did.
public struct TransactionReply: Hashable, Sendable {
    public struct Result: Hashable, Sendable {
        public var rowsAffected: Int64
        public var seconds: Double
        /// Of a SELECT, and of a `RETURNING` clause; empty for other statements.
        public var rows: [ResultRow]
        /// Their names, also where there are no rows.
        public var columns: [String] = []
        /// `rows` is empty because they are gone. Only with `ExecuteOptions.acceptsLostRows`.
        public var areRowsLost = false
    }

    /// Of each statement.
    public var results: [Result]
    public var seconds: Double
    /// The number that the node gave this transaction; nil when no replicated row changed.
    public var version: UInt64?
    /// The node that ran it.
    public var actor: ActorID?
    /// It had been committed before, under the same key.
    public var isRepeated: Bool
    /// Other nodes that have it on their disks, and those that were waited for in vain. Empty unless `ExecuteOptions.wait` asks.
    public var holders: [ActorID]
    public var missing: [ActorID]
    /// As many have it as `ExecuteOptions.wait` asked for; true without that.
    public var isDurable = true
}

extension TransactionReply {
    /// What queries wait for; nil when no replicated row changed.
    var name: String? {
        guard let actor, let version else { return nil }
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
            // Former builds leave all rows out without a word.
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
                        areRowsLost: result["rows_lost"] != nil || mayHaveLost && place < statements.count && statements[place].returnsRows)
                },
                seconds: answer["time"]?.number ?? 0, version: answer["version"]?.integer.flatMap { UInt64(exactly: $0) },
                actor: answer["actor_id"]?.string.flatMap { ActorID($0) }, isRepeated: isRepeated,
                holders: actors("has"), missing: actors("missing"), isDurable: answer["durable"]?["enough"] != .boolean(false))
        }
    }
}

extension Value {
    /// As agents write it.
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

/// How an agent is.
public struct AgentHealth: Hashable, Sendable {
    /// Versions that are known of and not here.
    public var gaps: Int64
    /// Members alive, this one included.
    public var members: Int64
    /// Seconds that the changes of other nodes took to get here, 99 of 100 of them.
    public var p99LagSeconds: Double
    /// Changes that wait for the database.
    public var queueSize: Int64
    /// Values and rows of other nodes that no table here takes.
    public var unapplied: Int64
    /// Versions that wait for a table or column.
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

/// What tables hold.
public struct TableStatistics: Hashable, Sendable {
    /// Of all the tables that there are.
    public var rows: Int64
    /// The names of those that there are not.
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
