import PatinaCore
import PatinaWeb

@_exported import struct PatinaCore.ActorID
@_exported import struct PatinaCore.ErrorCode
@_exported import struct PatinaCore.Statement
@_exported import enum PatinaCore.Value

/// An agent's HTTP API.
///
/// Connections are shared by all clients of the process, so there is nothing to close. Cancelling a task gives its request up, and leaving
/// a loop over rows or events closes their connection.
public struct AgentClient: Sendable {
    let agents: Agents
    let token: String?

    /// How long a request may take until its answer begins, unless its own time-outs ask for more; no further attempt begins after that.
    /// A transaction that takes longer is a `broken` one.
    public var timeout: Duration = .seconds(120)
    /// How long each address of an agent may take to accept a connection.
    public var connectTimeout: Duration = .seconds(5)
    /// How often a query is sent again until its first row has come, and a stream until it has begun: for about ten seconds.
    public var retries = 6
    /// The pauses between attempts, and how long streams are tried again after a break.
    public var reconnect = ReconnectOptions()
    /// How often the agent shows that it is there while a stream is silent: whole seconds from 1 to 60. Three missing signs are a break.
    public var heartbeat: Duration = .seconds(15)
    /// Told of every break of a stream, and how long it waits until the next attempt.
    public var onReconnect: (@Sendable (_ error: AgentClientError, _ pause: Duration) -> Void)?
    /// Told when a stream is back after a break.
    public var onResume: (@Sendable () -> Void)?
    /// Told in a sentence of every failure that is not thrown, and what is done about it. Never with the token or with parameters.
    public var log: (@Sendable (String) -> Void)?
    /// For a token that changes: asked before each attempt, in place of the one that the client was made with.
    public var tokenSource: (@Sendable () async throws -> String)?

    /// - Parameters:
    ///   - url: of the HTTP API (`api.bind_addr` of the agent's configuration), such as `http://127.0.0.1:8080`, `https://db.example:8080`
    ///     or `unix:/run/patina.sock`.
    ///   - token: what the agent's `api.authorization` demands.
    ///   - tls: for HTTPS. Its files are read here, once.
    /// - Throws: `misuse` when the URL, the token or a file cannot be one. Nothing is sent yet.
    public init(_ url: String, token: String? = nil, tls: TLSOptions = TLSOptions()) throws(AgentClientError) {
        try self.init([url], token: token, tls: tls)
    }

    /// A client of several agents of one cluster. It asks the first until that fails, then the next, and stays with the one that answers.
    ///
    /// A transaction moves on only while it cannot have run. A stream that has begun moves on only where it may begin anew. Transactions
    /// with an `idempotencyKey`, and `changes`, always go to the first: keys and ids mean something at one agent only.
    public init(_ urls: [String], token: String? = nil, tls: TLSOptions = TLSOptions()) throws(AgentClientError) {
        guard !urls.isEmpty else { throw .misuse("a client needs the URL of at least one agent") }
        agents = Agents(try urls.map { (url) throws(AgentClientError) in try AgentURL(url, tls: tls) })
        try Self.check(token)
        self.token = token
    }

    /// A client of an agent whose place is known.
    package init(_ endpoint: WebEndpoint, bearerToken: String? = nil) {
        agents = Agents([AgentURL(endpoint)])
        token = bearerToken
    }

    package init(address: Address, bearerToken: String? = nil) { self.init(.plain(address), bearerToken: bearerToken) }

    // MARK: Write

    /// Runs one statement as a transaction.
    ///
    /// When the answer is lost it is sent again, and the agent runs it once only. After a `broken` error all attempts were in vain, and
    /// nobody knows whether it was committed. After `lost` it is committed, and the rows that it returned are gone.
    @discardableResult
    public func execute(
        _ sql: String, _ parameters: Statement.Parameters = .none, options: ExecuteOptions = ExecuteOptions()
    ) async throws(AgentClientError) -> TransactionReply {
        try await execute([Statement(sql, parameters)], options: options)
    }

    /// Runs the statements in one transaction: all or none. As above.
    @discardableResult
    public func execute(
        _ statements: [Statement], options: ExecuteOptions = ExecuteOptions()
    ) async throws(AgentClientError) -> TransactionReply {
        try await transact(statements, options)
    }

    // MARK: Read

    /// Asks for rows. The query is sent when they are iterated, and again each time.
    ///
    /// - Parameters:
    ///   - timeout: how long the agent may take for one row; zero: as long as it needs; nil: 60 seconds.
    ///   - writes: transactions, of any node, that the query has to see: it waits until they are here.
    public func query(
        _ sql: String, _ parameters: Statement.Parameters = .none, timeout: Duration? = nil, after writes: TransactionReply...
    ) -> RowQuery {
        RowQuery(client: self, statement: Statement(sql, parameters), timeout: timeout, after: writes.compactMap(\.name))
    }

    /// Whether the agent has caught up with the cluster since its start. Throws `refused` with 503 until then.
    public func ready() async throws(AgentClientError) -> Bool { try await answer(to: .ready, retries: 0) }

    /// How the agent is. Throws when it does not answer, or is ending.
    public func health() async throws(AgentClientError) -> AgentHealth { try await answer(to: .health, retries: 0) }

    /// How many rows these tables have together, and which of them do not exist.
    public func tableStatistics(of tables: [String]) async throws(AgentClientError) -> TableStatistics {
        try await answer(to: .tableStatistics(of: tables), retries: retries)
    }

    // MARK: Follow

    /// The rows of a query, and then every change of them, wherever in the cluster it is made.
    ///
    /// After a break of the connection or a restart of the agent it goes on behind the last change.
    ///
    /// - Parameter restart: what happens when the agent cannot go on there. True: the stream begins anew, and says so by another `begin`
    ///   event; false: it throws `lost`.
    public func subscribe(
        _ sql: String, _ parameters: Statement.Parameters = .none, restart: Bool = false
    ) -> EventStream<SubscriptionEvent> {
        EventStream(client: self, cursor: SubscriptionCursor(Statement(sql, parameters)), restarts: restart)
    }

    /// The rows of a query, and all of them again whenever they change. Begins anew by itself when it has to.
    ///
    /// Rows that come later stand at the end, whatever `ORDER BY` says.
    public func live(_ sql: String, _ parameters: Statement.Parameters = .none) -> LiveRows<ResultRow> {
        LiveRows(events: subscribe(sql, parameters, restart: true)) { (row) throws(AgentClientError) in row }
    }

    /// As above, each row as a value of a type of the program's own.
    public func live<Row: Decodable & Sendable>(
        _ sql: String, _ parameters: Statement.Parameters = .none, as type: Row.Type
    ) -> LiveRows<Row> {
        LiveRows(events: subscribe(sql, parameters, restart: true)) { (row) throws(AgentClientError) in try row.decode(type) }
    }

    /// Which rows of a table change, without their values. After a break there is another `begin`: read the table again.
    public func updates(of table: String) -> EventStream<UpdateEvent> {
        EventStream(client: self, cursor: UpdateCursor(table: table), restarts: true)
    }

    /// Every change of every replicated row, with its values before and after. Goes on after a break, and in a later run with `after`.
    ///
    /// - Parameters:
    ///   - last: the `id` of the last event that was dealt with; nil: begins with the present. Ids are an agent's own: the first
    ///     agent is asked.
    ///   - tables: whose changes are told; empty: of all tables.
    ///   - restart: as in `subscribe`.
    public func changes(after last: UInt64? = nil, tables: [String] = [], restart: Bool = false) -> EventStream<ChangeEvent> {
        EventStream(client: self, cursor: ChangeCursor(after: last, tables: tables), restarts: restart)
    }
}
