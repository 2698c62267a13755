import PatinaFeeds
import PatinaProtocol
import PatinaStore
import PatinaTracing

/// Hands out SQL access to a node. A front end cannot reach the tables without naming a principal.
package protocol SQLProvider: Sendable {
    /// The identity of the node's database.
    var actor: ActorID { get }

    /// Returns access that is limited to the principal's rights and attributes writes to it. It is cheap enough to call per request.
    func sql(for principal: Principal) -> any SQLAccess
}

/// Transactions, queries and subscriptions on behalf of one principal.
///
/// Rights are checked when a statement is compiled, and a violation is reported as an error with `isForbidden`. A table that the
/// principal may not see is rejected in the same way as one that does not exist.
package protocol SQLAccess: Sendable {
    /// Runs the statements in one transaction and returns once it is committed.
    func transact(_ statements: [Statement], timeout: Duration?) async throws(StoreError) -> TransactionOutcome

    /// Runs a transaction for a caller that cannot suspend, such as an event loop. `answer` is called once, on the thread that has the
    /// result. The next transaction waits until it returns.
    ///
    /// - Parameter key: an idempotency key. A retry with the same key is not run again.
    /// - Returns: a function that cancels the transaction unless it is already committed.
    func transact(
        _ statements: [Statement], key: RequestKey?, timeout: Duration?,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) -> @Sendable () -> Void

    /// Starts a query. Rows are read as the caller consumes them, never far ahead.
    func query(_ statement: Statement, timeout: Duration?) async throws(StoreError) -> RowBatches

    /// Starts a query whose rows go to `sink`, on the thread that reads them.
    ///
    /// - Returns: a function that cancels the query.
    func query(_ statement: Statement, timeout: Duration?, into sink: any RowSink) -> @Sendable () -> Void

    /// Creates a watch, which lasts as long as a reference to it. Nil if the node has none.
    ///
    /// - Parameter changed: called on any thread, at most once for each snapshot. It must be fast.
    func makeWatch(changed: @escaping @Sendable () -> Void) -> (any SnapshotWatch)?

    /// Subscribes to a query: `sink` receives its rows and then every change to them.
    ///
    /// - Returns: a function that unsubscribes.
    func subscribe(_ request: SubscriptionRequest, into sink: any SubscriptionSink) -> @Sendable () -> Void

    /// Sends `sink` the primary key of each row of the table that changes.
    ///
    /// - Returns: a function that unsubscribes.
    func subscribe(toTable table: String, into sink: any TableSink) -> @Sendable () -> Void

    /// Calls `done` on any thread once the open subscriptions to tables have received all earlier commits, or with false if they cannot.
    func deliverCommits(then done: @escaping @Sendable (Bool) -> Void)

    /// Sends `sink` every change to a replicated row, starting after the change `last`, or now if that is nil.
    ///
    /// - Returns: a function that unsubscribes.
    func subscribeToChanges(after last: UInt64?, into sink: any ChangeFeedSink) async throws(StoreError) -> @Sendable () -> Void

    /// Waits until enough other members have stored a version that this node wrote. Version 0 stands for all that it has applied.
    ///
    /// - Returns: the members that have it, which are fewer than wanted if the timeout expired.
    func confirm(_ version: UInt64, by wanted: ConfirmationRequest.Wanted, isRegional: Bool, timeout: Duration) async -> ConfirmedVersion

    /// Waits until queries see everything up to `position`. Returns false if the timeout expires first.
    func waitUntilSeen(_ position: ReadPosition, timeout: Duration) async -> Bool

    /// Returns access that records its transactions as children of `span`.
    func traced(under span: ActiveSpan) -> Self

    /// Returns access whose transactions are of this kind.
    func writing(_ kind: WriteKind) -> Self

    /// The number of transactions of all clients that wait for a migration.
    var heldTransactions: Int { get }
}

/// Runs queries on one snapshot, and reports when a table that they read has changed since that snapshot.
package protocol SnapshotWatch: AnyObject, Sendable {
    /// Like `SQLAccess.query`, one query at a time. The first one after `endSnapshot` opens a new snapshot.
    func query(_ statement: Statement, by principal: Principal, timeout: Duration?, into sink: any RowSink) -> @Sendable () -> Void

    /// - Returns: false if a result can also change without a report, for example with the time.
    @discardableResult
    func endSnapshot() -> Bool
}

/// What a transaction writes. It decides whether the transaction waits at the host's start, and whether a removed host accepts it.
package enum WriteKind: Hashable, Sendable {
    case application
    /// An application's transaction that takes the migration lease first.
    case migration(MigrationTerms)
    /// A put or a delete of one key, which wins whatever the host has missed.
    case keys
    /// The host's own rows in the service tables.
    case services
}

extension SQLAccess {
    package func makeWatch(changed: @escaping @Sendable () -> Void) -> (any SnapshotWatch)? { nil }
    package func traced(under span: ActiveSpan) -> Self { self }
    package func writing(_ kind: WriteKind) -> Self { self }
    package var heldTransactions: Int { 0 }
}

/// The rows of a query, which the consumer pulls in batches. The query is suspended between batches.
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
