import CSQLite
import Glibc
import PatinaCore
import Synchronization

/// Interrupts a connection's running statements from any thread. After the connection is closed it does nothing.
///
/// It also limits the length of LIKE and GLOB patterns, because SQLite cannot interrupt a running match.
public final class Interrupter: Sendable {
    /// The connection's address; nil once it is closed. The lock prevents `interrupt` from racing with `close`.
    private let connection: Mutex<UInt?>
    private let count = Atomic<Int>(0)

    // The following properties belong to the thread that runs the connection's statements.
    package nonisolated(unsafe) let handle: OpaquePointer
    /// Nil while no statement is watched.
    nonisolated(unsafe) private var countBefore: Int?
    nonisolated(unsafe) private var isOver: (() -> Bool)?
    nonisolated(unsafe) private var longestText = 0

    init(_ handle: OpaquePointer) {
        connection = Mutex(UInt(bitPattern: handle))
        self.handle = handle
    }

    /// How often the connection was interrupted.
    private var interruptions: Int { count.load(ordering: .relaxed) }

    /// Makes the running statements of the connection fail with `StoreError.interrupted`. Statements that start later are not affected.
    public func interrupt() {
        count.add(1, ordering: .relaxed)
        connection.withLock { address in
            if let address, let handle = OpaquePointer(bitPattern: address) { sqlite3_interrupt(handle) }
        }
    }

    /// Must be called before the connection is closed.
    func invalidate() { connection.withLock { $0 = nil } }

    // MARK: Long-running functions

    /// Runs all or part of a client's statement. After an interruption, `QueryMemory` denies it large allocations, because it could
    /// otherwise call functions for minutes before SQLite next checks for the interruption.
    ///
    /// - Parameter isOver: returns true to abort the statement without an interruption.
    @inlinable public func watching<Result, Failure: Error>(
        until isOver: (() -> Bool)? = nil, _ body: () throws(Failure) -> Result
    ) throws(Failure) -> Result {
        let outer = beginWatching(until: isOver)
        defer { endWatching(restoring: outer) }
        return try body()
    }

    /// Returns the interrupter that this thread was watching before, if any.
    @usableFromInline func beginWatching(until isOver: (() -> Bool)?) -> UnsafeMutableRawPointer? {
        (countBefore, self.isOver) = (interruptions, isOver)
        let outer = pthread_getspecific(Self.ofThread)
        pthread_setspecific(Self.ofThread, Unmanaged.passUnretained(self).toOpaque())
        return outer
    }

    @usableFromInline func endWatching(restoring outer: UnsafeMutableRawPointer?) {
        pthread_setspecific(Self.ofThread, outer)
        (countBefore, isOver) = (nil, nil)
    }

    private static let ofThread: pthread_key_t = makeThreadKey { pthread_key_create($0, nil) }

    /// True if the watched statement should abort. Only for the connection's thread.
    var endsStatement: Bool { countBefore.map { $0 != interruptions || isOver?() ?? false } ?? false }

    /// `endsStatement` of the statement that this thread runs.
    package static var endsStatementOfThread: Bool {
        pthread_getspecific(ofThread).map { Unmanaged<Interrupter>.fromOpaque($0).takeUnretainedValue().endsStatement } ?? false
    }

    /// Whether the statement on this thread may allocate this many bytes.
    static func admits(_ bytes: Int) -> Bool {
        guard bytes > shortText, let found = pthread_getspecific(ofThread) else { return true }
        let interrupter = Unmanaged<Interrupter>.fromOpaque(found).takeUnretainedValue()
        if interrupter.endsStatement { return false }
        // The allocation may hold a text that is matched against a pattern.
        if bytes > interrupter.longestText { interrupter.boundPatterns(longestText: bytes) }
        return true
    }

    // MARK: LIKE and GLOB

    /// The maximum of text length times pattern length in one match: one or two seconds of uninterruptible work.
    private static let patternWork = 1_000_000_000
    private static let shortestPattern = 32
    /// Texts up to this length may be matched against any pattern that SQLite accepts.
    private static let shortText = 20_000
    /// SQLite's own limit.
    private static let longestPattern = 50_000

    /// Sets the pattern limit for a new client statement, based on its longest literal.
    package func boundPatterns(for sql: String) {
        let isShort = sql.utf8.count <= Self.shortText
        if longestText == 0, isShort { return }
        var text = sql
        let literal = isShort ? 0 : text.withUTF8 { max(Self.longestLiteral($0, "'"), Self.longestLiteral($0, "\"")) }
        boundPatterns(longestText: literal <= Self.shortText ? 0 : literal)
    }

    /// Lifts the pattern limit for Patina's own statements and the schema expressions that they evaluate.
    func liftPatterns() {
        if longestText > 0 { boundPatterns(longestText: 0) }
    }

    /// An upper bound for the length of the longest literal in such quotes. Doubled quotes are part of the literal.
    private static func longestLiteral(_ text: UnsafeBufferPointer<UInt8>, _ quote: Unicode.Scalar) -> Int {
        guard let base = text.baseAddress else { return 0 }
        var (longest, length, isDoubled) = (0, 0, false)
        var previous: Int?
        var place = 0
        while place < text.count, let found = memchr(base + place, CInt(quote.value), text.count - place) {
            place = UnsafeRawPointer(found) - UnsafeRawPointer(base)
            if let previous {
                let part = place - previous - 1
                if part > 0 { length = isDoubled ? length + part : part }
                isDoubled = part == 0
                longest = max(longest, length)
            }
            previous = place
            place += 1
        }
        return longest
    }

    private func boundPatterns(longestText bytes: Int) {
        longestText = bytes
        sqlite3_limit(handle, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, Int32(Self.patternLimit(for: bytes)))
    }

    private static func patternLimit(for bytes: Int) -> Int {
        min(longestPattern, max(shortestPattern, patternWork / max(1, bytes)))
    }

    /// An explanation to add to SQLite's error for a long pattern; nil if SQLite's own limit applied.
    var patternBound: String? {
        let longest = Self.patternLimit(for: longestText)
        if longest == Self.longestPattern { return nil }
        return "patterns are limited to \(longest) bytes in a statement that allocates \(longestText) bytes for one value or sort"
    }
}
