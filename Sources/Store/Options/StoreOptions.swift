import Glibc
import PatinaCore

/// How durable an acknowledged transaction is.
public enum Synchronous: String, Hashable, Sendable, CaseIterable {
    /// A commit survives a crash of the process. A power loss may undo the newest transactions.
    case normal
    /// Survives a power loss.
    case full
}

/// The settings with which a `Store` is opened.
public struct StoreOptions: Sendable {
    public var synchronous: Synchronous = .normal
    /// The size of the writing connection's page cache.
    public var cacheKiB = 1_048_576
    /// The size of each reading connection's page cache. Larger sorts use temporary files.
    public var readerCacheKiB = 16_384
    /// The most clocks of local versions that stay unflushed, in memory and in their versions' rows (at most 1,024 in a simulation). This
    /// bounds memory use, the time to open the database, and the extra work in one transaction.
    public var unfoldedClocks = 16_384
    /// How old a tombstone must be before `Store.maintain` collects it. It must be the same on all nodes, and nil keeps tombstones forever.
    /// A change may arrive up to half of this late; see `docs/internals/merging.md`.
    public var tombstoneRetention: Duration?
    /// Retentions for single tables, which override `tombstoneRetention`. An invalid rule (an unknown table or a bad filter) makes
    /// `Store.maintain` throw at the end of each pass, after the other rules were applied.
    public var tombstoneRules: [TombstoneRule] = []
    /// The most tombstones that one pass collects from each table with a rule; nil means no limit.
    public var tombstonesPerPass: Int?
    /// If true, the engine calls `Store.noteProgress`, and tombstones are kept until it reports that the node has caught up. Otherwise the
    /// store can only infer that from its gaps.
    package var awaitsCatchUp = false
    /// If true, an update of an absent row waits for the row's insert, and local inserts that look like updates get a sentinel. The
    /// engine must then call `Store.reviewWaitingUpdates`.
    package var updatesAwaitInserts = false
    /// If true, opening keeps the rows of `__patina_members` and maintains the `SyncMark`. The engine must then update those rows.
    package var remembersCluster = false
    /// If true, opening skips the version numbers that may have been used since the files were written, in case they were rolled back.
    package var skipsNumbersAtStart = false
    /// Tables in which a row inserted without a key gets SQLite's usual key, the greatest plus 1. Use this only where a single node
    /// inserts, because two nodes would pick the same key. Names compare without regard to case.
    public var localKeys: [String] = []
    /// Tables in which the latest of two concurrent writes to a cell wins, instead of the cell that was changed more often. Every node that
    /// writes to such a table needs the setting. Names compare without regard to case.
    public var latestWriteWins: [String] = []
    /// The tables that the store creates when they are first needed, one per file. An error about a conflicting declaration explains that.
    public var builtInTables: [SchemaFile] {
        get { builtIn.entries.map(\.file) }
        set { builtIn = BuiltInTables(original: newValue) }
    }
    package var builtIn = BuiltInTables()
    package var sharedSchema = SharedSchemaOptions()
    /// The most rows that one local transaction may change. This bounds its memory use here, and the size of the version that every node
    /// merges atomically.
    public var largestTransaction = 1_000_000
    /// The limit on the size of partial versions. A version that would start beyond it is refused, and sync fetches it later. A single
    /// version may exceed it. Opening the database deletes the oldest ones until half of the limit is free.
    public var partialBytes = 512 << 20
    /// If true, commits do not checkpoint, because a `Checkpointer` does.
    public var leavesCheckpoints = false
    /// The size to which the WAL file is truncated when it is reset.
    public var logBytes: Int64 = 64 << 20
    public var limits = Limits()
    /// Receives the changes of each commit; nil disables subscriptions.
    public var feed: CommitFeed?
    /// The size limit of the change stream's history.
    public var historyBytes = 64 << 20
    /// How long that history is kept without a client.
    package var historySeconds: Int64 = 7 * 86_400
    /// A mutant: the history expires although clients read it, and the next one starts at their position.
    package var ignoresHistoryReaders = false
    /// How long `__patina_writes` keeps its entries, in whole seconds up to a hundred years; nil disables the write log.
    package var writeLog: Duration?
    /// The number of entries beyond which the oldest are deleted early. Each has about 50 bytes and two names.
    var writeLogEntries: Int64 = 10_000_000
    /// Nanoseconds since 1970.
    public var wallClock: @Sendable () -> Int64 = systemWallClock
    /// The identity of a newly created database; nil generates a random one. An existing database keeps its own.
    public var identity: ActorID?
    /// For many stores in one process: small pages and caches, no memory mapping, and no dependence on real time.
    public var simulated = false
    /// Distinguishes the file from its copies on a simulated disk, which has no inodes.
    package var home: Int64?
    /// The settings for importing a Corrosion database.
    package var takeOver: ImportSettings?
    /// False for the temporary copy in which that import runs.
    var takesOverCorrosion = true

    /// Guard triggers make other programs' writes to the tables fail. Disable this only if no other program can reach the database.
    public var guardsTables = true
    /// The template that an in-memory database was copied from, so that its tables need not be examined again.
    public var template: StoreTemplate?
    /// The pages of the database's `MemoryAnchor`, if it has any. They must have started as `template`.
    package var pages: SharedPages?

    /// If true, other connections may open an in-memory database at any time. If false, they may not before `Store.makeReader`, and until
    /// then transactions skip locking and the change counter.
    public var sharesMemory = true

    /// An injected bug, with which the simulator's tests verify their checkers; see `Merge.merge`.
    package var reversesTies = false
    /// False disables the `VersionReservation`, for temporary copies and for tests.
    var reservesVersions = true
    /// A transaction's pages are written to the WAL in one system call.
    var coalescesWALWrites = true

    public init() {}

    /// Applies the settings for single tables to a newly loaded catalog.
    func configure(_ catalog: Catalog) {
        giveRetentions(to: catalog)
        for name in latestWriteWins {
            for table in catalog.tables(configuredAs: name) { (table.isStamped, catalog.hasStampedTables) = (true, true) }
        }
    }

    func keepsNumbering(of table: Table, in catalog: Catalog) -> Bool {
        localKeys.contains { name in catalog.tables(configuredAs: name).contains { $0 === table } }
    }

    /// The names of the tables that have a setting of their own.
    var configuredTables: [String] { latestWriteWins + localKeys + tombstoneRules.map(\.table) }
}

/// The system's clock, in nanoseconds since 1970.
public let systemWallClock: @Sendable () -> Int64 = {
    var time = timespec()
    clock_gettime(CLOCK_REALTIME, &time)
    return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
}
