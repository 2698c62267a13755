import CSQLite
import Glibc
import PatinaCore
import Synchronization

/// Bounds what SQLite takes for the queries and transactions of users, all of them together: sorts, aggregates, values on their way.
/// Whoever would take more fails, and leaves nothing behind.
///
/// SQLite has a bound of its own, which counts page caches too, and takes a lock for each piece of memory. Here only threads count that run
/// such a statement, and only what they ask for. Each piece has its size in front of it, and who took it.
public enum QueryMemory {
    @usableFromInline enum Taker: Int {
        case nobody = 0
        case query, transaction
        /// A followed query that is brought up to date.
        case followed
    }

    private static let limit = Atomic<Int>(.max)
    private static let changeLimit = Atomic<Int>(.max)
    private static let used = Atomic<Int>(0)
    /// What transactions have of it, and what followed queries have.
    private static let usedByTransactions = Atomic<Int>(0)
    private static let usedByFollowed = Atomic<Int>(0)
    /// So much each of these two gets although queries have taken everything. Half of it the compiled statements of transactions may have.
    private static let kept = 8 << 20
    private static let head = 16
    @usableFromInline static let thread: pthread_key_t = {
        var key = pthread_key_t()
        pthread_key_create(&key, nil)
        return key
    }()

    /// Sets the bound, for the whole process. Without it nothing is counted.
    ///
    /// - Returns: false when SQLite was used before: then there is no bound.
    @discardableResult
    public static func bound(to bytes: Int) -> Bool { bound(to: bytes, largestChange: bytes > .max / 2 ? .max : 2 * bytes) }

    /// As above, for whoever divides the memory.
    ///
    /// - Parameter largestChange: bytes that one transaction may change, in keys and values.
    @discardableResult
    package static func bound(to bytes: Int, largestChange: Int) -> Bool {
        limit.store(bytes, ordering: .relaxed)
        changeLimit.store(largestChange, ordering: .relaxed)
        SQLiteLibrary.prepare()
        return isInstalled
    }

    private static let isInstalled: Bool = {
        var methods = sqlite3_mem_methods(
            xMalloc: { QueryMemory.allocate(Int($0)) }, xFree: { QueryMemory.free($0) },
            xRealloc: { QueryMemory.resize($0, Int($1)) }, xSize: { $0.map { Int32(clamping: QueryMemory.size($0)) } ?? 0 },
            xRoundup: { ($0 + 7) & ~7 }, xInit: { _ in SQLITE_OK }, xShutdown: { _ in }, pAppData: nil)
        return patina_sqlite3_config_malloc(&methods) == SQLITE_OK && PageCaches.install()
    }()

    /// What all statements have together at present.
    package static var usedBytes: Int { used.load(ordering: .relaxed) }

    /// What SQLite takes within `body` counts.
    @inlinable public static func counted<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        try run(as: .query, body)
    }

    /// The same for a query that is followed: some memory is left for these when others have taken all.
    @inlinable package static func countedForFollowing<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure)
        -> Result
    {
        try run(as: .followed, body)
    }

    /// The same for a statement of a transaction.
    @inlinable package static func countedForTransaction<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure)
        -> Result
    {
        try run(as: .transaction, body)
    }

    /// Within a statement of a transaction: what must not fail for want of memory that others have.
    @inlinable package static func uncounted<Result>(_ body: () -> Result) -> Result { isInTransaction ? run(as: .nobody, body) : body() }

    @usableFromInline package static var isInTransaction: Bool { taker == .transaction }

    /// What the present thread asks for counts.
    static var isCounting: Bool { taker != .nobody }

    /// Takes memory for what is none to SQLite, like files that the system keeps in memory. False when there is no room.
    static func takeBeside(_ count: Int) -> Bool { take(count, .query) }
    static func giveBeside(_ count: Int) { give(count, .query) }

    /// Counts what Swift allocates in an SQL function or a table-valued function, until the lease is destroyed.
    package struct Lease: ~Copyable {
        /// Bytes that are added up before they are counted and the statement's timeout is checked.
        private static let batch = 4 << 10

        private let taker = QueryMemory.taker
        private var counted = 0
        private var pending = 0

        package init() {}

        deinit { if counted > 0 { QueryMemory.give(counted, taker) } }

        /// Call it before allocating. Throws when the budget has no room, or the statement has to end.
        package mutating func add(_ bytes: Int) throws(StoreError) {
            pending += bytes
            guard pending >= Self.batch else { return }
            defer { pending = 0 }
            if Interrupter.endsStatementOfThread { throw .interrupted }
            guard QueryMemory.take(pending, taker) else { throw .sqlite(code: SQLITE_NOMEM, message: "out of memory", sql: nil) }
            counted += pending
        }

        /// Copies an argument of a function, and counts the copy.
        package mutating func copy(_ argument: OpaquePointer) throws(StoreError) -> Value {
            let type = sqlite3_value_type(argument)
            if type == SQLITE_TEXT || type == SQLITE_BLOB { try add(Int(sqlite3_value_bytes(argument))) }
            return Value(argument: argument)
        }
    }

    /// The pages that a connection keeps of a database file are nobody's: they can be read again, and have a bound of their own.
    @inlinable package static func forPages<Result>(_ body: () -> Result) -> Result { run(as: .nobody, body) }

    /// Bytes that a transaction may change, in keys and values: they are kept until it commits.
    package static var largestChange: Int { changeLimit.load(ordering: .relaxed) }

    /// Bytes of one transaction's rows for a history of changes: they are there several times while it is written.
    package static var largestHistory: Int {
        let (limit, most) = (limit.load(ordering: .relaxed), 256 << 20)
        return limit >= most ? most : limit / 4
    }

    @inlinable static func run<Result, Failure: Error>(as taker: Taker, _ body: () throws(Failure) -> Result) throws(Failure)
        -> Result
    {
        let former = pthread_getspecific(thread)
        pthread_setspecific(thread, UnsafeRawPointer(bitPattern: taker.rawValue))
        defer { pthread_setspecific(thread, former) }
        return try body()
    }

    private static var taker: Taker { Taker(rawValue: Int(bitPattern: pthread_getspecific(thread))) ?? .nobody }

    // MARK: What SQLite calls

    private static func size(_ piece: UnsafeMutableRawPointer) -> Int { (piece - head).load(as: Int.self) }

    private static func taker(of piece: UnsafeMutableRawPointer) -> Taker {
        Taker(rawValue: (piece - head).load(fromByteOffset: 8, as: Int.self)) ?? .nobody
    }

    /// False when there is no room.
    private static func take(_ count: Int, _ taker: Taker) -> Bool {
        if taker == .nobody { return true }
        let all = used.add(count, ordering: .relaxed).newValue
        let own =
            switch taker {
            case .nobody, .query: Int.max
            case .transaction: usedByTransactions.add(count, ordering: .relaxed).newValue
            case .followed: usedByFollowed.add(count, ordering: .relaxed).newValue
            }
        guard all > limit.load(ordering: .relaxed), own > kept else { return true }
        give(count, taker)
        return false
    }

    private static func give(_ count: Int, _ taker: Taker) {
        if taker == .nobody { return }
        used.subtract(count, ordering: .relaxed)
        switch taker {
        case .nobody, .query: break
        case .transaction: usedByTransactions.subtract(count, ordering: .relaxed)
        case .followed: usedByFollowed.subtract(count, ordering: .relaxed)
        }
    }

    private static func allocate(_ count: Int) -> UnsafeMutableRawPointer? {
        let taker = taker
        guard taker == .nobody || Interrupter.admits(count), take(count, taker) else { return nil }
        guard let memory = malloc(count + head) else {
            give(count, taker)
            return nil
        }
        memory.storeBytes(of: count, as: Int.self)
        memory.storeBytes(of: taker.rawValue, toByteOffset: 8, as: Int.self)
        return memory + head
    }

    private static func free(_ piece: UnsafeMutableRawPointer?) {
        guard let piece else { return }
        give(size(piece), taker(of: piece))
        Glibc.free(piece - head)
    }

    private static func resize(_ piece: UnsafeMutableRawPointer?, _ count: Int) -> UnsafeMutableRawPointer? {
        guard let piece else { return allocate(count) }
        let (growth, taker) = (count - size(piece), taker(of: piece))
        if growth > 0, !(taker == .nobody || Interrupter.admits(count)) || !take(growth, taker) { return nil }
        guard let memory = realloc(piece - head, count + head) else {
            if growth > 0 { give(growth, taker) }
            return nil
        }
        if growth < 0 { give(-growth, taker) }
        memory.storeBytes(of: count, as: Int.self)
        return memory + head
    }
}
