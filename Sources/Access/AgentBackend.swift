import PatinaFeeds
import PatinaProtocol
import PatinaStore

/// What the HTTP server and the admin socket need of a node: a `NodeRuntime`, or something small in a test.
public protocol AgentBackend: Sendable {
    /// The identity of the node's database.
    var actor: ActorID { get }

    /// Runs the statements in one transaction and returns once it is committed.
    func transact(_ statements: [Statement], timeout: Duration?) async throws(StoreError) -> TransactionOutcome

    /// Starts a query. Its rows are read while they are taken, never far ahead.
    func query(_ statement: Statement, timeout: Duration?) async throws(StoreError) -> RowBatches

    /// As above, for whoever has nothing to wait with. `answer` is called once, on the thread that knows the result; the next transaction
    /// waits until it returns.
    ///
    /// - Parameter key: of a transaction that may come again, and is run once only.
    /// - Returns: what ends a transaction that is not committed yet.
    func transact(
        _ statements: [Statement], key: RequestKey?, timeout: Duration?,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) -> @Sendable () -> Void

    /// Starts a query whose rows go to `sink`, on the thread that reads them.
    ///
    /// - Returns: what ends the query before its last row.
    func query(_ statement: Statement, timeout: Duration?, into sink: any RowSink) -> @Sendable () -> Void

    /// Follows a query: `sink` gets its rows, and then how they change, until the result is called.
    func subscribe(_ request: SubscriptionRequest, into sink: any SubscriptionSink) -> @Sendable () -> Void

    /// Tells `sink` the keys of the rows of a table that change, until the result is called.
    func follow(_ table: String, into sink: any TableSink) -> @Sendable () -> Void

    /// Tells `sink` every change of every replicated row, behind the change `last` or from now on, until the result is called.
    func followChanges(after last: UInt64?, into sink: any ChangeFeedSink) async throws(StoreError) -> @Sendable () -> Void

    /// Waits until so many other members have a version of this node on their disks.
    ///
    /// - Returns: who has it; fewer than were wanted when `patience` is over.
    func confirm(_ version: UInt64, by wanted: ConfirmationRequest.Wanted, isRegional: Bool, patience: Duration) async -> ConfirmedVersion

    /// Waits until queries see these versions; false when they do not within `patience`.
    func waitUntilSeen(_ versions: [ActorVersion], patience: Duration) async -> Bool

    /// Whether the node has had everything that its peers knew when it started; stays true.
    func hasCaughtUp() async -> Bool

    /// Every member that the node remembers, itself included.
    func members() async -> [Member]

    /// Nil once the node was shut down.
    func status() async -> AgentStatus?

    /// - Parameter allowDestructive: also what loses data on this node.
    func reloadSchema(_ files: [SchemaFile], allowDestructive: Bool) async throws(StoreError) -> SchemaReport

    /// Joins the cluster again under a new generation.
    func rejoin() async

    /// Compares all rows with those of other members, now; `AgentStatus.audit` tells what comes of it.
    func beginAudit() async

    /// Closes the connections to all other nodes; new ones are made when they are wanted.
    func closeConnections() async
}

extension AgentBackend {
    public func beginAudit() async {}
}

/// The rows of a query, in batches, pulled by the consumer: the query rests while nobody asks.
public struct RowBatches: Sendable {
    public let columns: [String]
    private let pull: @Sendable () async throws(StoreError) -> [[Value]]?

    /// - Parameters:
    ///   - columns: the names of the columns.
    ///   - pull: gives the next rows, at least one; nil after the last. Never called concurrently.
    public init(columns: [String], pull: @escaping @Sendable () async throws(StoreError) -> [[Value]]?) {
        self.columns = columns
        self.pull = pull
    }

    /// The next rows; nil after the last.
    public func next() async throws(StoreError) -> [[Value]]? { try await pull() }
}
