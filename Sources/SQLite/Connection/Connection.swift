import CSQLite
import Glibc
import PatinaCore

/// A SQLite connection and its caches of compiled statements. Only one thread may use it at a time.
///
/// Every connection is opened here. It gets `FunctionGuards` unless it is created with `unguarded`.
@usableFromInline package final class Connection {
    @usableFromInline package let handle: OpaquePointer
    /// Detects whether a statement read the current time; nil unless requested.
    package let clockWatch: ClockWatch?
    /// The name of the database in error messages.
    package let name: String
    /// Patina's own statements, by SQL text.
    @exclusivity(unchecked) private var internalStatements: BytewiseDictionary<PreparedStatement> = [:]
    /// Indexed by `TransactionStatement`.
    @exclusivity(unchecked) private var transactionStatements: [PreparedStatement?] = Array(
        repeating: nil, count: TransactionStatement.allCases.count)
    /// The owner's frequent statements, by the numbers that it gave them.
    @usableFromInline @exclusivity(unchecked) var numberedStatements: [PreparedStatement?] = []
    @exclusivity(unchecked) private var userStatements: StatementCache
    /// Whether replicated tables get guards against writes by other programs. False if no other program can reach the database.
    package var makesGuards = true
    /// Another program has added triggers or statistics, so a statement may have side effects or an unexpected plan.
    package var hasForeignTriggersOrStatistics = false
    /// `ExactValues` has created a temporary trigger on this connection.
    package var mayHaveTemporaryTriggers = false
    /// Tables whose guards will be created later in one batch; nil if guards are created immediately.
    package var unguarded: [String]?
    /// `BackportedFunctions` are registered.
    package var hasBackportedFunctions = false
    /// Returns the version that the open transaction will get; nil on connections that run no client transactions.
    package var nextVersion: (() throws(StoreError) -> UInt64)?
    /// Set on connections that run client queries. The writer calls the diagnoser itself, and only for client statements.
    package var corruptionDiagnoser: (any CorruptionDiagnoser)?
    package let interrupter: Interrupter
    private var isClosed = false

    /// The function that the guards of replicated tables call. Only Patina's connections define it, so a write from a plain `sqlite3` fails
    /// to compile, and the name in the error explains why.
    package static let guardFunction = "this_table_is_replicated_and_written_only_through_patina"

    /// Opens the database with SQLite's own functions. `Connection+Opening.swift` describes the parameters and adds the guards.
    init(
        unguarded location: StoreLocation, readOnly: Bool, userStatementLimit: Int, coalescesWALWrites: Bool, watchesClock: Bool,
        hasLookaside: Bool
    ) throws(StoreError) {
        SQLiteLibrary.prepare()
        if case .file(let file) = location, !readOnly { DatabaseFiles.make(file) }
        var flags = SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE
        let path: String
        var vfs: String?
        switch location {
        case .file(let file):
            path = file
            name = file
            vfs = coalescesWALWrites ? WALWriterVFS.standard?.name : TemporaryFilesVFS.standard?.name
            if file != ":memory:" { TemporaryFiles.note(database: file) }
            flags |= readOnly ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE
        case .immutable(let file):
            path = "file:\(Self.percentEncoded(file))?immutable=1"
            name = file
            flags |= SQLITE_OPEN_URI | SQLITE_OPEN_READONLY
        case .virtual(let virtual, let file):
            (path, name, vfs) = (file, file, virtual)
            flags |= readOnly ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE
        case .memory(let memoryName):
            path = "file:\(Self.percentEncoded(StoreLocation.sharedMemoryName(memoryName)))"
            name = "memory:\(memoryName)"
            vfs = "memdb"
            flags |= SQLITE_OPEN_URI | SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE
        }
        clockWatch = watchesClock ? ClockWatch(below: vfs) : nil
        if let clockWatch { vfs = clockWatch.name }
        userStatements = StatementCache(limit: userStatementLimit)
        var opened: OpaquePointer?
        let code = sqlite3_open_v2(path, &opened, flags, vfs)
        guard let opened else { throw .sqlite(code: code, message: "\(name): out of memory", sql: nil) }
        guard code == SQLITE_OK else {
            let message = String(cString: sqlite3_errmsg(opened))
            sqlite3_close_v2(opened)
            throw .sqlite(code: code, message: "\(name): \(message)", sql: nil)
        }
        handle = opened
        interrupter = Interrupter(opened)
        if !hasLookaside { _ = patina_sqlite3_db_config_lookaside(handle, 0, 0) }
        SQLiteLibrary.setRealDigits(on: handle)
        SQLiteLibrary.disableIndexedExpressions(on: handle)
    }

    /// Opens a connection with SQLite's unmodified functions. Untrusted input can crash those, so the caller has to validate it first.
    package static func unguarded(_ location: StoreLocation = .file(":memory:")) throws(StoreError) -> Connection {
        try Connection(
            unguarded: location, readOnly: false, userStatementLimit: 0, coalescesWALWrites: false, watchesClock: false, hasLookaside: true)
    }

    deinit { close() }

    /// Closes the connection. SQLite defers the close until open cursors release their statements. Calling this twice is harmless, but
    /// nothing may be compiled afterwards.
    package func close() {
        guard !isClosed else { return }
        isClosed = true
        interrupter.invalidate()
        dropStatements()
        sqlite3_close_v2(handle)
    }

    /// Empties the statement caches. Call this after a schema change, which may have changed the columns.
    package func dropStatements() {
        internalStatements = [:]
        transactionStatements = Array(repeating: nil, count: TransactionStatement.allCases.count)
        numberedStatements.removeAll()
        userStatements.removeAll()
    }

    // MARK: Statements

    /// Returns one of Patina's own statements, compiled once and cached until the schema changes.
    package func statement(_ sql: String) throws(StoreError) -> PreparedStatement {
        if let known = internalStatements[sql] { return known }
        let statement = try prepareUncached(sql)
        internalStatements[sql] = statement
        return statement
    }

    package func statement(_ frequent: TransactionStatement) throws(StoreError) -> PreparedStatement {
        if let known = transactionStatements[frequent.rawValue] { return known }
        let statement = try prepareUncached(frequent.sql)
        transactionStatements[frequent.rawValue] = statement
        return statement
    }

    /// The statement that `prepareAndCache` stored under this number; nil after a schema change.
    @inlinable package func cachedStatement(number: Int) -> PreparedStatement? {
        number < numberedStatements.count ? numberedStatements[number] : nil
    }

    /// Compiles a frequent statement and keeps it under a small number that the caller chooses.
    package func prepareAndCache(_ sql: String, number: Int) throws(StoreError) -> PreparedStatement {
        let statement = try prepareUncached(sql)
        while numberedStatements.count <= number { numberedStatements.append(nil) }
        numberedStatements[number] = statement
        return statement
    }

    package func prepareUncached(_ sql: String) throws(StoreError) -> PreparedStatement {
        let (statement, _) = try prepare(sql, persistent: true)
        guard let statement else { preconditionFailure("an internal statement must not be empty: \(sql)") }
        return statement
    }

    /// Runs one of Patina's own statements without parameters, and does not cache it.
    package func execute(_ sql: String) throws(StoreError) {
        do { try prepareUncached(sql).run() } catch {
            // VACUUM compiles the schema while it runs.
            guard error.needsRetryWithBackports else { throw error }
            try prepareUncached(sql).run()
        }
    }

    /// Takes a client's statement out of the cache.
    func cachedUserStatement(_ sql: String) -> PreparedStatement? { userStatements.take(sql) }

    /// Returns a client's statement to the cache.
    package func recycle(_ statement: PreparedStatement, _ sql: String) {
        statement.clear()
        if isClosed { return }
        userStatements.put(statement, sql)
    }

    func prepare(_ sql: String, persistent: Bool) throws(StoreError) -> (PreparedStatement?, rest: [UInt8]) {
        var statement: OpaquePointer?
        var rest: [UInt8] = []
        var text = sql
        let code = text.withUTF8 { buffer -> Int32 in
            buffer.withMemoryRebound(to: CChar.self) { characters -> Int32 in
                var tail: UnsafePointer<CChar>?
                let code = sqlite3_prepare_v3(
                    handle, characters.baseAddress, Int32(clamping: characters.count), persistent ? UInt32(SQLITE_PREPARE_PERSISTENT) : 0,
                    &statement, &tail)
                if let tail, let base = characters.baseAddress {
                    let offset = tail - base
                    if offset < characters.count { rest = characters[offset...].map { UInt8(bitPattern: $0) } }
                }
                return code
            }
        }
        guard code == SQLITE_OK else {
            if let error = compileError(code, sql: sql) { throw error }
            return try prepare(sql, persistent: persistent)
        }
        return (statement.map { PreparedStatement($0, self) }, rest)
    }

    /// Compiles the statement of a script that starts at `offset`. Returns it, or nil for white space and comments, and its end offset.
    package func prepareNext(_ script: [UInt8], from offset: Int) throws(StoreError) -> (statement: PreparedStatement?, end: Int) {
        var statement: OpaquePointer?
        var end = script.count
        let code = script.withUnsafeBytes { bytes -> Int32 in
            guard let base = bytes.baseAddress, offset < bytes.count else { return SQLITE_OK }
            let text = base.assumingMemoryBound(to: CChar.self)
            var tail: UnsafePointer<CChar>?
            let code = sqlite3_prepare_v3(handle, text + offset, Int32(clamping: bytes.count - offset), 0, &statement, &tail)
            if let tail { end = tail - text }
            return code
        }
        guard code == SQLITE_OK else {
            if let error = compileError(code, sql: nil) { throw error }
            return try prepareNext(script, from: offset)
        }
        return (statement.map { PreparedStatement($0, self) }, end)
    }

    /// The byte offset of the last compilation error; nil if SQLite reports none.
    package var errorOffset: Int? {
        let offset = sqlite3_error_offset(handle)
        return offset >= 0 ? Int(offset) : nil
    }

    // MARK: State and errors

    /// How much of a database file is memory-mapped: SQLite's maximum. The rest of a larger file is read with system calls.
    package static let mappedBytes = 2_147_418_112

    /// The maximum size of a value or row in a client's statement, including intermediate values, so `hex(zeroblob(400000000))` fails
    /// before it allocates. A row with 16 values of `Limits.valueBytes` fits.
    static let largestRow: Int32 = 256 << 20

    /// Applies the size limit for client statements, or lifts it for Patina's own, which must handle any stored value.
    package func boundValues(_ isBounded: Bool) {
        sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, isBounded ? Self.largestRow : .max)
        if !isBounded { interrupter.liftPatterns() }
    }

    @inlinable package var isInTransaction: Bool { sqlite3_get_autocommit(handle) == 0 }

    /// Begins a transaction that holds the write lock from the start.
    package func beginWriting() throws(StoreError) { try statement(.begin).run() }

    /// Rolls back the open transaction, if there is one.
    package func rollBack() {
        if isInTransaction { _ = try? statement(.rollBack).run() }
    }

    /// The last `errno` of the connection and of each of its files. The connection's own is often that of a later call.
    private var systemErrors: Set<Int32> {
        let files = [logFile, databaseFile].compactMap(\.self)
        return Set(
            [sqlite3_system_errno(handle)]
                + files.map { file in
                    var found: Int32 = 0
                    _ = file.pointee.pMethods.pointee.xFileControl(file, SQLITE_FCNTL_LAST_ERRNO, &found)
                    return found
                })
    }

    /// SQLITE_IOERR_SHMSIZE and SQLITE_IOERR_SHMMAP, macros that Swift does not import. `errno` is lost by the time SQLite reports them.
    private static let walIndexCannotGrow = SQLITE_IOERR | 19 << 8
    private static let walIndexCannotMap = SQLITE_IOERR | 21 << 8
    /// The result code SQLITE_CORRUPT_VTAB.
    private static let corruptContent = SQLITE_CORRUPT | 1 << 8

    /// The length at which error messages are truncated. SQLite quotes whole arguments, and `QueryMemory` would not count the copies.
    static let longestMessage = 16 << 10

    /// SQLite's message for the last error.
    var errorMessage: String {
        guard let text = sqlite3_errmsg(handle) else { return "" }
        let count = strnlen(text, Self.longestMessage)
        return String(decoding: UnsafeRawBufferPointer(start: text, count: count), as: UTF8.self) + (text[count] == 0 ? "" : "…")
    }

    /// The error that SQLite has just reported as `code`.
    package func error(_ code: Int32, sql: String?) -> StoreError {
        let message = errorMessage
        // Consumed for every code, so that it is never attributed to a later statement.
        let refusal = TemporaryFiles.takeRefusal()
        switch code & 0xFF {
        case SQLITE_INTERRUPT: return .interrupted
        // Allocations are denied to an interrupted statement.
        case SQLITE_NOMEM where interrupter.endsStatement: return .interrupted
        case SQLITE_FULL, SQLITE_CANTOPEN, SQLITE_IOERR, SQLITE_NOMEM:
            if let refusal { return .busy(message: refusal.message) }
        default: break
        }
        switch code & 0xFF {
        // SQLite reports SQLITE_FULL only for ENOSPC on a write. An exceeded quota or a WAL index that cannot grow is an I/O error.
        case SQLITE_IOERR:
            if let reason = StoreError.outOfSpaceReason(systemErrors) { return .sqlite(code: SQLITE_FULL, message: reason, sql: sql) }
            return walIndexError(code, sql) ?? .sqlite(code: code, message: message, sql: sql)
        // A virtual table reports invalid input with this code.
        case SQLITE_CORRUPT where code == Self.corruptContent: return .sqlite(code: SQLITE_ERROR, message: message, sql: sql)
        case SQLITE_CORRUPT where code == StoreError.corruptIndexCode: return .corruptIndex(in: name, sql: sql)
        case SQLITE_CORRUPT, SQLITE_NOTADB:
            let damage = StoreError.corrupt(message: "\(name): \(message)")
            return corruptionDiagnoser?.diagnose(damage) ?? damage
        case SQLITE_ERROR where message.hasPrefix("LIKE or GLOB"):
            return .sqlite(code: code, message: interrupter.patternBound.map { "\(message): \($0)" } ?? message, sql: sql)
        default: return .sqlite(code: code, message: message, sql: sql)
        }
    }

    private func walIndexError(_ code: Int32, _ sql: String?) -> StoreError? {
        switch code {
        case Self.walIndexCannotGrow:
            .sqlite(code: SQLITE_FULL, message: "the disk is full: the WAL index cannot grow", sql: sql)
        case Self.walIndexCannotMap:
            .sqlite(code: SQLITE_NOMEM, message: "out of memory: the write-ahead log's index cannot be mapped", sql: sql)
        default: nil
        }
    }

    /// Runs a query and returns its first value as an integer, or 0 without rows.
    package func integer(_ sql: String) throws(StoreError) -> Int64 {
        let statement = try prepareUncached(sql)
        return try statement.step() ? statement.integer(0) : 0
    }

    private static func percentEncoded(_ name: String) -> String {
        var result = ""
        for byte in name.utf8 {
            let isPlain = (48...57).contains(byte) || (65...90).contains(byte) || (97...122).contains(byte) || byte == 45 || byte == 95
            if isPlain {
                result.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                result += "%" + (byte < 16 ? "0" : "") + String(byte, radix: 16)
            }
        }
        return result
    }
}

/// Examines a corruption error before a connection reports it. The store uses this to tell a stale index from damaged pages.
package protocol CorruptionDiagnoser: AnyObject {
    /// Returns the error to report instead.
    func diagnose(_ error: StoreError) -> StoreError
}
