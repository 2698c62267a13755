import PatinaProtocol
import PatinaStore
import PatinaTracing

/// What a front end with long-lived sessions needs in addition to `SQLAccess`.
package protocol SessionSQLProvider: SQLProvider {
    /// The first call starts tracking the schema, and returns once it is known.
    func prepareSessions() async throws(StoreError)

    func sessionSQL(for principal: Principal) -> any SessionSQLAccess
}

/// `SQLAccess` with the schema and with transactions that wait for their client.
package protocol SessionSQLAccess: SQLAccess {
    /// Equals `schema().revision`, and costs one lock.
    var schemaRevision: UInt64 { get }

    /// Readers see a commit shortly before its schema is published. This blocks until `schema()` is at least as new as the data that any
    /// query has seen so far, and returns its revision.
    func awaitSchemaRevision() throws(StoreError) -> UInt64

    /// Equals `schema().migrations`, and costs one lock.
    var migrations: UInt64 { get }

    /// The number of commits that queries can see, or less.
    var commitCount: UInt64 { get }

    /// Nil if the node keeps no statistics.
    var commonValues: CommonValues? { get }

    /// The committed tables that the principal may know. A change is published before its transaction is answered.
    func schema() -> SessionSchema

    /// Like `transact(_:key:timeout:answer:)`, with conditions that the writer checks.
    func transact(
        _ statements: [Statement], if conditions: WriteConditions,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) -> @Sendable () -> Void

    /// Like `query(_:timeout:into:)`, but may run the query on the calling thread until it ends or the sink is full. So may
    /// the `resume` that the sink receives.
    ///
    /// - Parameter started: receives a function that cancels the query, before the thread begins to work on it.
    func queryOnThisThread(_ statement: Statement, into sink: any RowSink, started: (@escaping @Sendable () -> Void) -> Void)

    /// Returns the columns of a query without running it. Blocks the calling thread.
    func describe(_ statement: Statement) throws(StoreError) -> [DescribedColumn]

    /// Returns at once. Requests to the transaction wait until it has started, and fail if it cannot start.
    ///
    /// - Parameter expired: called at most once, from any thread, if a limit or the shutdown rolls the transaction back between requests.
    func begin(_ kind: SQLTransactionKind, expired: @escaping @Sendable (StoreError) -> Void) -> any SQLTransaction
}

/// The tables that one principal may know.
package struct SessionSchema: Sendable {
    /// Different schemas have different revisions, including uncommitted ones, so it can be the key of a cache.
    package var revision: UInt64
    /// Its tables are in the order of their creation on this node.
    package var declared: DeclaredSchema
    /// DDL is possible, because the schema is shared, or will be once the node has synced.
    package var isShared: Bool
    /// Every host can evaluate `ExpressionFunctions`, so new definitions may use them.
    package var allowsExpressionFunctions = false
    /// Grows with each migration of another host that this node has applied, and with each of its own that converts a column.
    package var migrations: UInt64 = 0
    /// The folded names of the tables in which migration tools record their progress.
    package var versionTables: BytewiseSet = []

    package init(revision: UInt64, declared: DeclaredSchema, isShared: Bool) {
        self.revision = revision
        self.declared = declared
        self.isShared = isShared
    }
}

/// What must hold for a session's write in a group commit.
package struct WriteConditions: Sendable {
    /// The `SessionSchema.revision` for which the statements were planned. With any other, they fail with `StoreError.outdatedPlan`.
    package let revision: UInt64
    /// Runs on the writer's thread, before the commit.
    package let accept: ResultCheck?

    package init(revision: UInt64, accept: ResultCheck? = nil) { (self.revision, self.accept) = (revision, accept) }
}

/// The terms on which a transaction holds the node's only writer.
package struct LeaseTerms: Sendable {
    /// Names the client in health problems and in the log.
    package let holder: String
    /// The transaction is rolled back once other writes have waited this long in total for its client.
    package let contention: Duration
    /// The folded names of the tables that the transaction has read in a snapshot, with that snapshot's counts. The lease reports its
    /// `changedTables` among them, or fails with `StoreError.serializationFailure` if the schema has changed.
    package var reads: (tables: BytewiseSet, since: ChangeCounts)?
    /// The same for reads outside a snapshot, with the `commitCount` before the first. They matter only to a migration.
    package var earlierReads: (tables: BytewiseSet, since: UInt64)?
    /// The lease only keeps the data from changing for now. It ends with `.interrupted` unless a second request arrives within this time.
    package var reservation: Duration?
    package var migration = MigrationTerms.none
    /// Until `SQLTransaction.forbidRestart`, a statement may fail with `StoreError.needsLease` or `heldByMigration`.
    package var mayRestart = false
    /// The transaction waits for the writer until no table is held for a migration, however long that takes.
    package var awaitsMigration = false

    package init(holder: String, contention: Duration) { (self.holder, self.contention) = (holder, contention) }
}

/// State outside of the database that commits together with a lease. Both calls are made on the writer's thread, between other writes.
package protocol CommitParticipant: Sendable {
    /// If it throws, the transaction is rolled back, and `finish` is not called.
    func prepare() throws(StoreError)

    func finish(isCommitted: Bool)
}

package enum SQLTransactionKind: Sendable {
    case write(LeaseTerms)
    /// A read-only snapshot on a connection of its own.
    case snapshot
}

/// A transaction whose statements arrive one by one. Requests run in order, and each `answer` is called once, on the transaction's thread.
///
/// SAVEPOINT, RELEASE and ROLLBACK TO are ordinary statements of a `.write` transaction. After a failure, the caller must roll back to a
/// savepoint, or roll back completely. The caller must end every transaction with `commit` or `rollBack`.
package protocol SQLTransaction: AnyObject, Sendable {
    /// The schema after the last answered request, with this transaction's own changes.
    var schema: SessionSchema { get }

    /// For a snapshot that has answered a request, the counts from just before it began.
    var changeCounts: ChangeCounts? { get }

    /// For a lease that has answered a request, the tables among its `LeaseTerms.reads` that may have changed.
    var changedTables: [String] { get }

    /// Why everything was rolled back, including the savepoints; nil while the transaction is open. SQLite does that when it interrupts a
    /// statement that writes. It is set before the failed request is answered, and later requests fail with it.
    var abortion: StoreError? { get }

    /// Runs statements up to the first failure. Their rows are limited to `ReturnedRows.byteLimit`.
    ///
    /// - Parameter timeout: the limit for each statement.
    func run(_ statements: [Statement], timeout: Duration?, answer: @escaping @Sendable (Result<[StatementResult], StoreError>) -> Void)

    /// Sends the rows of one statement to `sink`. A snapshot streams any number, and serves other requests while the sink is full. A lease
    /// has the limit of `run`, and never waits for the sink.
    ///
    /// - Returns: a function that cancels the query.
    func query(_ statement: Statement, timeout: Duration?, into sink: any RowSink) -> @Sendable () -> Void

    /// Runs a query of the server's own in a lease, whatever the principal may read.
    func runUnrestricted(_ query: Statement, answer: @escaping @Sendable (Result<[StatementResult], StoreError>) -> Void)

    /// Only the time during which this is set counts against `LeaseTerms.contention`.
    func setWaitingForClient(_ isWaiting: Bool)

    /// See `LeaseTerms.mayRestart`.
    func forbidRestart()

    /// Fails the running request, or the one that waits for the writer, with `.interrupted`.
    func interrupt()

    /// Records the `commit` that follows as a child of `span`.
    func traceCommit(under span: ActiveSpan)

    func commit(with participant: (any CommitParticipant)?, answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void)

    /// Interrupts the running request, and fails the waiting ones. It does nothing after the transaction has ended.
    func rollBack()
}
