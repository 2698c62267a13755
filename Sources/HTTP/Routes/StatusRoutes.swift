import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaStore
import PatinaWeb

/// The body of `POST /v1/table_stats`: `{"tables": ["t1", "t2"]}`.
struct TableStatsRequest: Hashable, Sendable {
    let tables: [String]

    init(_ body: [UInt8], limit: Int) throws(JSONError) {
        var tables: [String]?
        var reader = JSONReader(body)
        try reader.readObject { (reader, key) throws(JSONError) in
            guard key == "tables" else { return try reader.skipValue() }
            var names: [String] = []
            try reader.readArray { (reader) throws(JSONError) in
                guard names.count < limit else { throw reader.shape("more than \(limit) tables in one request") }
                names.append(try reader.readString())
            }
            tables = names
        }
        guard let tables else { throw reader.shape("the key \"tables\" is missing") }
        try reader.finish()
        self.tables = tables
    }
}

/// `GET /v1/health` and `POST /v1/table_stats`.
extension APIHandler {
    /// Unlike Corrosion, an idle node is healthy.
    func healthReply(_ query: RequestQuery) async throws(RequestQuery.Malformed) -> Response {
        let gaps = try query.integer("gaps")
        let lag = try query.number("p99_lag")
        let maximumQueue = try query.unsigned("max_queue")
        let lagQueue = try query.unsigned("queue_size")
        // As in Corrosion, an invalid status is ignored.
        let status = Int(try query.unsigned("failure_status", upTo: 65_535) ?? 503)
        let failure = (200...599).contains(status) ? status : 503
        guard let status = await backend.snapshot() else { return .error(failure, "the node is shutting down", code: .unavailable) }

        var isHealthy = true
        let queue = UInt64(max(0, status.queueLength))
        if let gaps, Int64(clamping: status.gaps) > gaps { isHealthy = false }
        if let maximumQueue, queue > maximumQueue { isHealthy = false }
        if let lag, status.lagSeconds > lag, lagQueue.map({ queue > $0 }) ?? true { isHealthy = false }
        let response = JSONValue.object(StatusMetric.members(StatusMetric.health, of: status))
        let body = JSONValue.members(("response", response)).json()
        return isHealthy ? .json(200, body) : .json(failure, body).withErrorCode(.unavailable)
    }

    /// The readiness check for load balancers: true once the node has caught up with what its peers knew when it started.
    func readyReply() async -> Response {
        let isReady = await backend.hasCaughtUp()
        let reason = backend.availability.current.removal.map { [JSONValue.Member("reason", .string($0))] } ?? []
        let body = JSONValue.object([JSONValue.Member("ready", .boolean(isReady))] + reason).json()
        return isReady ? .json(200, body) : .json(503, body).withErrorCode(.unavailable)
    }

    func availabilityReply() -> Response {
        let state = backend.availability.current
        let body = JSONValue.members(
            ("ready", .boolean(state.isReady)), ("synced", .boolean(state.mayAnswer)), ("isolated", .boolean(state.isIsolated)),
            ("members_in_doubt", .boolean(state.doubtsMembers)), ("out_of_date", .boolean(!state.mayAnswerEmpty)),
            ("shared_schema", .boolean(isSchemaShared)))
        return .json(200, body.json())
    }

    /// The node's statistics and health problems. The status is always 200; `/v1/health` gives a pass or fail.
    func statusReply() async -> Response {
        guard let status = await backend.snapshot() else { return .error(503, "the node is shutting down", code: .unavailable) }
        var members = [JSONValue.Member("actor", .string("\(status.actor)"))] + StatusMetric.members(StatusMetric.status, of: status)
        members.append(JSONValue.Member("problems", .array((status.problems + problems()).map { .string($0) })))
        return .json(200, JSONValue.object(members).json())
    }

    func tableStatsReply(_ request: TableStatsRequest, from node: any SQLAccess) async -> Response {
        var total: Int64 = 0
        var invalid: [String] = []
        do throws(StoreError) {
            for table in request.tables {
                if let count = try await rowCount(of: table, at: node) { total += count } else { invalid.append(table) }
            }
        } catch {
            if error.isForbidden { return .error(403, error.description) }
            return .json(500, tableStats(total: 0, invalid: invalid)).withErrorCode(error.code)
        }
        return .json(200, tableStats(total: total, invalid: invalid))
    }

    private func tableStats(total: Int64, invalid: [String]) -> [UInt8] {
        JSONValue.members(("total_row_count", .integer(total)), ("invalid_tables", .array(invalid.map { .string($0) }))).json()
    }

    /// Nil when there is no such table.
    private func rowCount(of table: String, at node: any SQLAccess) async throws(StoreError) -> Int64? {
        guard try await hasTable(table) else { return nil }
        guard case .integer(let count) = try await first(Statement("SELECT count(*) FROM \(quoted(table))"), at: node) else { return nil }
        return count
    }

    /// Ignores the caller's rights, so pass only names that the caller may know.
    func hasTable(_ name: String) async throws(StoreError) -> Bool {
        let question = Statement("SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?1", .positional([.text(name)]))
        return try await first(question, at: unrestrictedSQL) != nil
    }

    private func first(_ statement: Statement, at node: any SQLAccess) async throws(StoreError) -> Value? {
        let rows = try await node.query(statement, timeout: limits.queryTimeout)
        var found: Value?
        while let batch = try await rows.next() { found = found ?? batch.first?.first }
        return found
    }
}
