import CSQLite
import Glibc
import PatinaCore
import Synchronization

/// A process-wide memory budget for client queries and transactions: sorts, aggregates and intermediate values. A statement that would
/// exceed it fails and is rolled back.
///
/// SQLite's own heap limit also counts page caches, and takes a lock for each allocation. This allocator counts only the allocations of
/// threads that run a client's statement. A header before each allocation records its size and account.
public enum QueryMemory {
    @usableFromInline enum Account: Int {
        case uncharged = 0
        case query, transaction
        /// The refresh of a subscription.
        case subscription
    }

    private static let limit = Atomic<Int>(.max)
    private static let changeLimit = Atomic<Int>(.max)
    private static let used = Atomic<Int>(0)
    /// The shares of transactions and of subscriptions in `used`.
    private static let usedByTransactions = Atomic<Int>(0)
    private static let usedBySubscriptions = Atomic<Int>(0)
    /// Transactions and subscriptions each get this much even if queries have used the whole budget. The cached statements of transactions
    /// may take half of it.
    private static let reserve = 8 << 20
    private static let headerBytes = 16
    @usableFromInline static let thread: pthread_key_t = makeThreadKey { pthread_key_create($0, nil) }

    /// Sets the budget for the whole process. Nothing is counted until this is called.
    ///
    /// - Returns: false if SQLite was used before, in which case there is no limit.
    @discardableResult
    public static func bound(to bytes: Int) -> Bool { bound(to: bytes, largestChange: bytes > .max / 2 ? .max : 2 * bytes) }

    /// Sets the budget and, separately, the size limit of a transaction.
    ///
    /// - Parameter largestChange: the bytes of keys and values that one transaction may change.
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
        return patina_sqlite3_config_malloc(&methods) == SQLITE_OK && PageCacheShim.install()
    }()

    /// The bytes that all statements currently use.
    package static var usedBytes: Int { used.load(ordering: .relaxed) }

    /// Charges SQLite's allocations within `body` to the budget.
    @inlinable public static func counted<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        try run(as: .query, body)
    }

    /// The same for a subscription's query, which has a reserve when the budget is exhausted.
    @inlinable package static func countedForSubscription<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure)
        -> Result
    {
        try run(as: .subscription, body)
    }

    /// The same for a statement of a transaction.
    @inlinable package static func countedForTransaction<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure)
        -> Result
    {
        try run(as: .transaction, body)
    }

    /// Runs a part of a transaction's statement that must not fail because other statements have exhausted the budget.
    @inlinable package static func uncounted<Result>(_ body: () -> Result) -> Result {
        isInTransaction ? run(as: .uncharged, body) : body()
    }

    @usableFromInline package static var isInTransaction: Bool { account == .transaction }

    /// Whether the current thread's allocations are charged.
    static var isCounting: Bool { account != .uncharged }

    /// Charges memory that SQLite does not allocate, such as temporary files on tmpfs. Returns false if the budget is exhausted.
    static func chargeExternal(_ count: Int) -> Bool { take(count, .query) }
    static func releaseExternal(_ count: Int) { give(count, .query) }

    /// Counts what Swift allocates in an SQL function or a table-valued function, until the lease is destroyed.
    package struct Lease: ~Copyable {
        /// Bytes that are added up before they are counted and the statement's timeout is checked.
        private static let batch = 4 << 10

        private let account = QueryMemory.account
        private var counted = 0
        private var pending = 0

        package init() {}

        deinit { if counted > 0 { QueryMemory.give(counted, account) } }

        /// Call this before allocating. Throws if the budget is exhausted or the statement was interrupted.
        package mutating func add(_ bytes: Int) throws(StoreError) {
            pending += bytes
            guard pending >= Self.batch else { return }
            defer { pending = 0 }
            if Interrupter.endsStatementOfThread { throw .interrupted }
            guard QueryMemory.take(pending, account) else { throw .sqlite(code: SQLITE_NOMEM, message: "out of memory", sql: nil) }
            counted += pending
        }

        /// Copies an argument of a function, and counts the copy.
        package mutating func copy(_ argument: OpaquePointer) throws(StoreError) -> Value {
            let type = sqlite3_value_type(argument)
            if type == SQLITE_TEXT || type == SQLITE_BLOB { try add(Int(sqlite3_value_bytes(argument))) }
            return Value(argument: argument)
        }
    }

    /// Runs `body` without charging it. This is for cached database pages, which have their own limit, and for other long-lived state.
    @inlinable package static func uncharged<Result>(_ body: () -> Result) -> Result { run(as: .uncharged, body) }

    /// The bytes of keys and values that a transaction may change. They are kept in memory until it commits.
    package static var largestChange: Int { changeLimit.load(ordering: .relaxed) }

    /// The bytes of one transaction's rows for the change history. Several copies exist while it is written.
    package static var largestHistory: Int {
        let (limit, most) = (limit.load(ordering: .relaxed), 256 << 20)
        return limit >= most ? most : limit / 4
    }

    @inlinable static func run<Result, Failure: Error>(as account: Account, _ body: () throws(Failure) -> Result) throws(Failure)
        -> Result
    {
        let previous = pthread_getspecific(thread)
        pthread_setspecific(thread, UnsafeRawPointer(bitPattern: account.rawValue))
        defer { pthread_setspecific(thread, previous) }
        return try body()
    }

    private static var account: Account { Account(rawValue: Int(bitPattern: pthread_getspecific(thread))) ?? .uncharged }

    // MARK: Allocator callbacks

    private static func size(_ allocation: UnsafeMutableRawPointer) -> Int { (allocation - headerBytes).load(as: Int.self) }

    private static func account(of allocation: UnsafeMutableRawPointer) -> Account {
        Account(rawValue: (allocation - headerBytes).load(fromByteOffset: 8, as: Int.self)) ?? .uncharged
    }

    /// Returns false if the budget is exhausted.
    private static func take(_ count: Int, _ account: Account) -> Bool {
        if account == .uncharged { return true }
        let all = used.add(count, ordering: .relaxed).newValue
        let own =
            switch account {
            case .uncharged, .query: Int.max
            case .transaction: usedByTransactions.add(count, ordering: .relaxed).newValue
            case .subscription: usedBySubscriptions.add(count, ordering: .relaxed).newValue
            }
        guard all > limit.load(ordering: .relaxed), own > reserve else { return true }
        give(count, account)
        return false
    }

    private static func give(_ count: Int, _ account: Account) {
        if account == .uncharged { return }
        used.subtract(count, ordering: .relaxed)
        switch account {
        case .uncharged, .query: break
        case .transaction: usedByTransactions.subtract(count, ordering: .relaxed)
        case .subscription: usedBySubscriptions.subtract(count, ordering: .relaxed)
        }
    }

    private static func allocate(_ count: Int) -> UnsafeMutableRawPointer? {
        let account = account
        guard account == .uncharged || Interrupter.admits(count), take(count, account) else { return nil }
        guard let memory = malloc(count + headerBytes) else {
            give(count, account)
            return nil
        }
        memory.storeBytes(of: count, as: Int.self)
        memory.storeBytes(of: account.rawValue, toByteOffset: 8, as: Int.self)
        return memory + headerBytes
    }

    private static func free(_ allocation: UnsafeMutableRawPointer?) {
        guard let allocation else { return }
        give(size(allocation), account(of: allocation))
        Glibc.free(allocation - headerBytes)
    }

    private static func resize(_ allocation: UnsafeMutableRawPointer?, _ count: Int) -> UnsafeMutableRawPointer? {
        guard let allocation else { return allocate(count) }
        let (growth, account) = (count - size(allocation), account(of: allocation))
        if growth > 0, !(account == .uncharged || Interrupter.admits(count)) || !take(growth, account) { return nil }
        guard let memory = realloc(allocation - headerBytes, count + headerBytes) else {
            if growth > 0 { give(growth, account) }
            return nil
        }
        if growth < 0 { give(-growth, account) }
        memory.storeBytes(of: count, as: Int.self)
        return memory + headerBytes
    }
}
