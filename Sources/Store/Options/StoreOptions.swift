import Glibc
import PatinaCore

/// How durable an acknowledged transaction is.
public enum Synchronous: String, Hashable, Sendable, CaseIterable {
    /// Survives a crash of the process; a power loss may take back the newest transactions.
    case normal
    /// Survives a power loss.
    case full
}

/// How a store is opened.
public struct StoreOptions: Sendable {
    public var synchronous: Synchronous = .normal
    /// Bound of the writing connection's page cache.
    public var cacheKiB = 1_048_576
    /// Bound of the pages that each reading connection keeps. A sort of more than that goes to the disk.
    public var readerCacheKiB = 16_384
    /// Clocks of local versions that may wait in memory, and in the rows of their versions, before they are written to their tables
    /// (in a simulation at most 1,024). Bounds the memory, the time of opening, and the work that one transaction may meet.
    public var unfoldedClocks = 16_384
    /// How old a deletion must be before `Store.maintain` removes its tombstone; the same on all nodes. Nil: tombstones are kept for ever.
    /// A change may then be half as old when it arrives; see `docs/internals/tombstones.md`.
    public var tombstoneRetention: Duration?
    /// The same for single tables, to which `tombstoneRetention` does not apply then. A rule that cannot be followed (there is no such
    /// table, the filter is no SQL) makes `Store.maintain` throw at the end of each pass, in which the others were followed.
    public var tombstoneRules: [TombstoneRule] = []
    /// Tombstones that one pass removes of each table that has a rule; nil: all that are old enough.
    public var tombstonesPerPass: Int?
    /// The engine calls `Store.noteProgress`, and tombstones stay until it reports that the node has caught up. Otherwise the store can
    /// only judge that by its gaps.
    package var awaitsCatchUp = false
    /// Tables whose rows get the key that SQLite makes up when they are inserted without one: the greatest and 1. For tables that one node
    /// alone inserts into; elsewhere two nodes would pick the same key for different rows. Names compare without regard to case.
    public var localKeys: [String] = []
    /// Tables that whoever opens this store makes unasked. Who declares one otherwise is told so.
    public var builtInTables: [SchemaFile] = []
    /// Rows that one local transaction may change; one that changes more is refused while it runs. Bounds the memory that it takes here,
    /// and the size of the version that every node merges in one piece.
    public var largestTransaction = 1_000_000
    /// Bytes of versions of which only a part is here. A version that would begin beyond that is left out until there is room, and sync
    /// brings it later; one version may be larger by itself. Opening the database takes the oldest away when there are more than half.
    public var partialBytes = 512 << 20
    /// True: commits do not move the log's pages into the database, because a `Checkpointer` does.
    public var leavesCheckpoints = false
    /// Bytes that the write-ahead log's file is cut to when it begins anew.
    public var logBytes: Int64 = 64 << 20
    public var limits = Limits()
    /// Told what each commit changes; nil: nobody follows tables.
    public var feed: CommitFeed?
    /// Bytes of changes that are kept for programs which follow all of them.
    public var historyBytes = 64 << 20
    /// How long `__patina_writes` says who wrote what, in whole seconds up to a hundred years; nil: nothing is noted there.
    package var writeLog: Duration?
    /// The number of entries beyond which the oldest are deleted early. Each has about 50 bytes and two names.
    var writeLogEntries: Int64 = 10_000_000
    /// Nanoseconds since 1970.
    public var wallClock: @Sendable () -> Int64 = systemWallClock
    /// The identity of a database that is created now; nil draws one from the system's randomness. An existing database keeps its own.
    public var identity: ActorID?
    /// For many stores in one process: small pages and caches, no memory mapping, nothing that depends on the time of day.
    public var simulated = false
    /// Tells the file from its copies where no file system does: on a simulated disk.
    package var home: Int64?
    /// For the case that the database is one of Corrosion.
    package var takeOver: ImportSettings?
    /// False for the copy in which that is done.
    var takesOverCorrosion = true

    /// Tables get guards that make every other program fail that tries to write them. False only where no other program can get at the
    /// database.
    public var guardsTables = true
    /// The database was begun as a copy of this template, so that its tables need not be examined again. For databases in memory only.
    public var template: StoreTemplate?
    /// Those of the database's `MemoryAnchor`, if it has them. `template` is the one that they were begun as.
    package var pages: SharedPages?

    /// Others may open a database in memory at any time. False: not before `Store.makeReader`; until then its transactions take no locks
    /// and do not count in its first page.
    public var sharesMemory = true

    /// A mistake that the simulator's tests ask for, to show that their checkers find it; see `Merge.merge`.
    package var reversesTies = false
    /// For the tests that must see what happens without it: no reservation of version numbers is kept.
    var reservesVersions = true
    /// The pages of a transaction reach the log of a database file in one system call.
    var coalescesWALWrites = true

    public init() {}

    func keepsNumbering(of table: String) -> Bool {
        !localKeys.isEmpty && localKeys.contains { $0.lowercased() == table.lowercased() }
    }
}

/// The system's clock, in nanoseconds since 1970.
public let systemWallClock: @Sendable () -> Int64 = {
    var time = timespec()
    clock_gettime(CLOCK_REALTIME, &time)
    return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
}
