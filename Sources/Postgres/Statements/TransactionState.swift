import PatinaAccess
import PatinaCore
import PatinaPostgresWire
import PatinaStore
import PatinaTracing

/// What a session knows about its current transaction.
struct TransactionState {
    enum Block {
        case none
        /// The statements of one Query, or those up to the next Sync.
        case implicit
        case explicit
        /// An explicit transaction after an error.
        case failed
    }

    struct Savepoint {
        let name: String
        /// If false, nothing was written before it, so rolling back to it releases the writer.
        var isInLease: Bool
        let variables: SessionVariables
        let isReadOnly: Bool
        let effectCount: Int
        let lastPortal: Int
        let lockCount: Int
        let sequenceChangeCount: Int
    }

    /// Something that happens at commit.
    enum Effect {
        case notify(ChannelMessage)
        case listen(String, TableListener?)
        /// LISTEN on a table while the transaction held the writer. A subscription waits for running transactions, so it starts afterwards.
        case subscribe(channel: String, table: String)
        /// Nil stands for all channels.
        case unlisten(String?)
    }

    var block = Block.none
    /// `SessionSchema.migrations` when the block began.
    var migrations: UInt64?
    /// It has written, and no other host had migrated since the session read a version table.
    var hasCheckedVersionRead = false
    var isolation = ""
    var isReadOnly = false
    var isDeferrable = false
    var hasQueried = false
    /// The last trace context that the client sent in this transaction, or else that of its first statement.
    var traceParent: SpanContext?
    /// The last sampled statement. It is the parent of a commit whose own request has no span.
    var lastSpan: ActiveSpan?
    /// The lease on the writer or the snapshot, once the transaction needs one.
    var handle: (any SQLTransaction)?
    var holdsWriter = false
    var reads = SnapshotReads()
    var snapshotTime: Instant?
    /// The tables of the query that began the snapshot, by which a retry is recognised.
    var firstTables: BytewiseSet?
    /// The lease that keeps the snapshot of a retry current, unless it has expired.
    var reservation: (any SQLTransaction)?
    /// The tables read outside a snapshot, with the `commitCount` before the first. A migration must not rely on outdated reads.
    var earlierReads: (tables: BytewiseSet, since: UInt64)?
    /// Nothing is lost if the running statement gives up the writer and starts again.
    var mayRestart = false
    /// Why it has done so.
    var restartCause: StoreError?
    /// The snapshot that the lease has replaced, if cursors still read from it.
    var earlierSnapshot: (any SQLTransaction)?
    var savepoints: [Savepoint] = []
    var effects: [Effect] = []
    var effectBytes = 0
    /// The notifications among the effects. A transaction sends identical ones only once.
    var notified: Set<ChannelMessage> = []
    /// The settings before the transaction first changed them.
    var originalVariables: SessionVariables?
    /// Its transaction-level advisory locks, in the order in which it first took them.
    var locks: [AdvisoryLocks.Claim] = []
    /// The number of the last portal from before the transaction.
    var lastPortal = 0
    var number: Int64?

    var isExplicit: Bool { block == .explicit || block == .failed }
    /// Whether all statements must see the same data.
    var isRepeatable: Bool { isolation == "repeatable read" || isolation == "serializable" }
    var status: BackendWriter.TransactionStatus { block == .explicit ? .open : block == .failed ? .failed : .idle }
}
