import PatinaCore
import PatinaWeb

@_exported import struct PatinaCore.ActorID
@_exported import struct PatinaCore.ErrorCode
@_exported import struct PatinaCore.Statement
@_exported import enum PatinaCore.Value

/// A client for the HTTP API of one or more Patina agents.
///
/// All clients in a process share their connections, so there is nothing to close. Cancelling a task aborts its request, and leaving a loop
/// over rows or events closes that connection.
public struct AgentClient: Sendable {
    let agents: AgentPool
    let token: String?

    /// How long a request may wait for its response, unless its own timeouts need longer. No retry starts after this time. A transaction
    /// that takes longer throws `broken`.
    public var timeout: Duration = .seconds(120)
    /// The connection timeout for each address of an agent.
    public var connectTimeout: Duration = .seconds(5)
    /// How often a query is retried before its first row, and a stream before it has started. The default covers about ten seconds.
    public var retries = 6
    /// The backoff between attempts, and how long a broken stream is retried.
    public var reconnect = ReconnectOptions()
    /// The heartbeat interval of idle streams, in whole seconds from 1 to 60. Three missed heartbeats count as a broken connection.
    public var heartbeat: Duration = .seconds(15)
    /// Called whenever a stream breaks, with the delay before the next attempt.
    public var onReconnect: (@Sendable (_ error: AgentClientError, _ pause: Duration) -> Void)?
    /// Called when a broken stream has reconnected.
    public var onResume: (@Sendable () -> Void)?
    /// Receives a message for each failure that is retried instead of thrown. Messages never contain the token or parameters.
    public var log: (@Sendable (String) -> Void)?
    /// Supplies a rotating token. It is called before each attempt and overrides the token given to `init`.
    public var tokenSource: (@Sendable () async throws -> String)?

    /// - Parameters:
    ///   - url: the agent's HTTP API (`api.bind_addr` in its configuration), such as `http://127.0.0.1:8080`, `https://db.example:8080` or
    /// `unix:/run/patina.sock`.
    ///   - token: the bearer token, if the agent requires one.
    ///   - tls: the settings for HTTPS. Its files are read once, here.
    /// - Throws: `misuse` if the URL, the token or a file is invalid. Nothing is sent yet.
    public init(_ url: String, token: String? = nil, tls: TLSOptions = TLSOptions()) throws(AgentClientError) {
        try self.init([url], token: token, tls: tls)
    }

    /// Creates a client that fails over between several agents of one cluster. It starts with the first and stays with whichever responds.
    ///
    /// A transaction fails over only if it cannot have run. A running stream fails over only if it may restart. Transactions with an
    /// `idempotencyKey`, and `changes`, always use the first agent, because keys and change ids are local to one agent.
    public init(_ urls: [String], token: String? = nil, tls: TLSOptions = TLSOptions()) throws(AgentClientError) {
        guard !urls.isEmpty else { throw .misuse("a client needs the URL of at least one agent") }
        agents = AgentPool(try urls.map { (url) throws(AgentClientError) in try AgentURL(url, tls: tls) })
        try Self.check(token)
        self.token = token
    }

    /// Creates a client for a resolved endpoint.
    package init(_ endpoint: WebEndpoint, bearerToken: String? = nil) {
        agents = AgentPool([AgentURL(endpoint)])
        token = bearerToken
    }

    package init(address: Address, bearerToken: String? = nil) { self.init(.plain(address), bearerToken: bearerToken) }

    // MARK: Write

    /// Runs one statement as a transaction.
    ///
    /// If the response is lost, the client retries, and the agent runs the transaction only once. A `broken` error means that all attempts
    /// failed and the outcome is unknown. A `lost` error means that it committed, but its returned rows are unavailable.
    @discardableResult
    public func execute(
        _ sql: String, _ parameters: Statement.Parameters = .none, options: ExecuteOptions = ExecuteOptions()
    ) async throws(AgentClientError) -> TransactionReply {
        try await execute([Statement(sql, parameters)], options: options)
    }

    /// Runs the statements in one atomic transaction. Errors are as for a single statement.
    @discardableResult
    public func execute(
        _ statements: [Statement], options: ExecuteOptions = ExecuteOptions()
    ) async throws(AgentClientError) -> TransactionReply {
        var code: ErrorCode?
        return try await transact(statements, options, code: &code)
    }

    // MARK: Read

    /// Creates a query, which is sent each time its rows are iterated.
    ///
    /// - Parameters:
    ///   - timeout: how long the agent may take for one row. Zero means no limit, and nil means 60 seconds.
    ///   - writes: transactions from any node that the query must see. The query waits until they have arrived.
    public func query(
        _ sql: String, _ parameters: Statement.Parameters = .none, timeout: Duration? = nil, after writes: TransactionReply...
    ) -> RowQuery {
        RowQuery(client: self, statement: Statement(sql, parameters), timeout: timeout, after: writes.compactMap(\.name))
    }

    /// Whether the agent has caught up with the cluster since it started. Throws `refused` with status 503 until then.
    public func ready() async throws(AgentClientError) -> Bool { try await answer(to: .ready, retries: 0) }

    /// The agent's health statistics. Throws if the agent does not respond or is shutting down.
    public func health() async throws(AgentClientError) -> AgentHealth { try await answer(to: .health, retries: 0) }

    /// The total row count of these tables, and the names of those that do not exist.
    public func tableStatistics(of tables: [String]) async throws(AgentClientError) -> TableStatistics {
        try await answer(to: .tableStatistics(of: tables), retries: retries)
    }

    // MARK: Subscribe

    /// Streams the rows of a query and then every change to them, wherever in the cluster it is made.
    ///
    /// After a broken connection or an agent restart, the stream resumes after the last change.
    ///
    /// - Parameter restart: what happens if the agent cannot resume. If true, the stream starts over with a new `begin` event. If false, it
    ///   throws `lost`.
    public func subscribe(
        _ sql: String, _ parameters: Statement.Parameters = .none, restart: Bool = false
    ) -> EventStream<SubscriptionEvent> {
        EventStream(client: self, cursor: SubscriptionCursor(Statement(sql, parameters)), restarts: restart)
    }

    /// Like `subscribe`, in batches that never split a transaction. The first one has all events from `begin` to `ready`.
    public func batches(
        of sql: String, _ parameters: Statement.Parameters = .none, restart: Bool = false
    ) -> EventStream<[SubscriptionEvent]> {
        EventStream(client: self, cursor: BatchCursor(Statement(sql, parameters)), restarts: restart)
    }

    /// For checking an agent: starts over if the agent cannot resume, but throws `malformed` if it skips or repeats a change.
    package func subscribeStrictly(to query: Statement) -> EventStream<SubscriptionEvent> {
        EventStream(client: self, cursor: SubscriptionCursor(query, isStrict: true), restarts: true)
    }

    /// Yields the complete result of a query, and again whenever it changes. It starts over automatically when it cannot resume.
    ///
    /// New rows are appended at the end, regardless of `ORDER BY`.
    public func live(_ sql: String, _ parameters: Statement.Parameters = .none) -> LiveRows<ResultRow> {
        LiveRows(events: batches(of: sql, parameters, restart: true)) { (row) throws(AgentClientError) in row }
    }

    /// Like `live`, with each row decoded as `type`.
    public func live<Row: Decodable & Sendable>(
        _ sql: String, _ parameters: Statement.Parameters = .none, as type: Row.Type
    ) -> LiveRows<Row> {
        LiveRows(events: batches(of: sql, parameters, restart: true)) { (row) throws(AgentClientError) in try row.decode(type) }
    }

    /// Streams the keys of a table's changed rows. A reconnect yields another `begin` event, after which you must read the table again.
    public func updates(of table: String) -> EventStream<UpdateEvent> {
        EventStream(client: self, cursor: UpdateCursor(table: table), restarts: true)
    }

    /// Streams every change to a replicated row, with old and new values. It resumes after a reconnect, and in a later process with
    /// `after`.
    ///
    /// - Parameters:
    ///   - last: the `id` of the last event that was processed. Nil starts from now. Ids are local to one agent, so the first agent is
    /// used.
    ///   - tables: the tables of interest. Empty means all.
    ///   - restart: as in `subscribe`.
    public func changes(after last: UInt64? = nil, tables: [String] = [], restart: Bool = false) -> EventStream<ChangeEvent> {
        EventStream(client: self, cursor: ChangeCursor(after: last, tables: tables), restarts: restart)
    }
}
