import CSQLite
import Glibc
import PatinaCore

/// One SQLite connection with its caches of compiled statements. One thread at a time.
///
/// Every connection is opened here, and gets `FunctionGuards` unless it is made by `unguarded`.
package final class Connection {
    package let handle: OpaquePointer
    /// Tells whether a statement asked for the time; nil where nobody wants to know.
    let clockWatch: ClockWatch?
    /// What errors call the database.
    let name: String
    /// Statements of ours, by text.
    @exclusivity(unchecked) private var internalStatements: [String: PreparedStatement] = [:]
    /// Those of every transaction, found without a look at their text.
    @exclusivity(unchecked) private var frequentStatements: [PreparedStatement?] = Array(
        repeating: nil, count: FrequentStatement.allCases.count)
    @exclusivity(unchecked) private var userStatements: StatementCache
    /// Tables get guards against programs that are not us. False where no other program can get at the database.
    var makesGuards = true
    /// Another program has left triggers or statistics, with which a statement may do more, or take another way, than it says.
    var isForeignlyShaped = false
    /// `ExactValues` has made a trigger at some time.
    var mayHaveTemporaryTriggers = false
    /// Tables that get their guards later, all at once; nil: each gets them at once.
    var unguarded: [String]?
    /// It has `NewerFunctions`.
    var hasNewerFunctions = false
    /// The version that the open transaction becomes; nil for connections that run none of clients.
    var nextVersion: (() throws(StoreError) -> UInt64)?
    /// For connections that run the queries of clients. The writer asks it by itself, for their statements only.
    var indexAlarm: IndexAlarm?
    let interrupter: Interrupter
    /// Nil where SQLite gets all the locks that it asks for.
    private(set) var writerLocks: WriterLocks?
    /// The database is neither in memory nor on a simulated disk.
    let isOfSystemFile: Bool
    private var isClosed = false

    /// The function that the guards of replicated tables call: only our connections define it, so that a plain `sqlite3` that
    /// tries to write fails while it compiles the statement, with an error that says why.
    static let guardFunction = "this_table_is_replicated_and_written_only_through_patina"

    /// - Parameters:
    ///   - definesGuard: for a connection that has to evaluate the guard indexes of earlier builds without writing, as a check does.
    ///   - joinsLogWrites: a transaction's pages reach a database file's log in one system call, and it takes one lock; for the
    ///     connection that writes.
    ///   - watchesClock: for a connection that must know whether a result depends on the time.
    ///   - hasLookaside: false saves memory. SQLite takes this setting only before a function is defined.
    ///   - isGuarded: false for `unguarded` only.
    init(
        _ location: StoreLocation, readOnly: Bool, userStatementLimit: Int, definesGuard: Bool = false, joinsLogWrites: Bool = false,
        watchesClock: Bool = false, hasLookaside: Bool = true, isGuarded: Bool = true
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
            vfs = joinsLogWrites ? LogWriterVFS.standard?.name : TemporaryFilesVFS.standard?.name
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
        isOfSystemFile = if case .file = location { true } else { false }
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
        if isOfSystemFile, joinsLogWrites { writerLocks = databaseFile.flatMap { WriterLocks($0) } }
        if !hasLookaside { _ = patina_sqlite3_db_config_lookaside(handle, 0, 0) }
        guard isGuarded else { return }
        try FunctionGuards.install(on: self)
        // Debian's SQLite overwrites each page that becomes free with zeros, in the log and in the database, unless it is told not to.
        if !readOnly { try execute("PRAGMA secure_delete = FAST") }
        if !readOnly || definesGuard {
            // Always false, so that the guard indexes of earlier builds stay empty. A reader does not define it and cannot write.
            let function: @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void = { context, _, _ in
                sqlite3_result_int(context, 0)
            }
            sqlite3_create_function_v2(
                handle, Self.guardFunction, 0, SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS, nil, function, nil, nil, nil)
        }
    }

    /// An empty database of its own, to try things in.
    package static func scratch() throws(StoreError) -> Connection {
        try Connection(.file(":memory:"), readOnly: false, userStatementLimit: 0)
    }

    /// SQLite as another program opens it. Input from a client or a peer can crash its functions, so the caller has to check that first.
    package static func unguarded(_ location: StoreLocation = .file(":memory:")) throws(StoreError) -> Connection {
        try Connection(location, readOnly: false, userStatementLimit: 0, isGuarded: false)
    }

    /// A database that is not a store's but lies beside one.
    package static func beside(_ location: StoreLocation) throws(StoreError) -> Connection {
        try Connection(location, readOnly: false, userStatementLimit: 0)
    }

    deinit { close() }

    /// Closes the connection. Statements that somebody still holds, of open cursors, keep it half alive until they go. May be called
    /// twice; afterwards nothing may be compiled.
    package func close() {
        guard !isClosed else { return }
        isClosed = true
        interrupter.invalidate()
        dropStatements()
        writerLocks = nil
        sqlite3_close_v2(handle)
    }

    /// After a change of the schema: statements name columns that may be others now.
    func dropStatements() {
        internalStatements.removeAll()
        frequentStatements = Array(repeating: nil, count: FrequentStatement.allCases.count)
        userStatements.removeAll()
    }

    // MARK: Statements

    /// A statement of ours. Compiled once, kept until the schema changes.
    package func statement(_ sql: String) throws(StoreError) -> PreparedStatement {
        if let known = internalStatements[sql] { return known }
        let statement = try prepareUncached(sql)
        internalStatements[sql] = statement
        return statement
    }

    func statement(_ frequent: FrequentStatement) throws(StoreError) -> PreparedStatement {
        if let known = frequentStatements[frequent.rawValue] { return known }
        let statement = try prepareUncached(frequent.sql)
        frequentStatements[frequent.rawValue] = statement
        return statement
    }

    package func prepareUncached(_ sql: String) throws(StoreError) -> PreparedStatement {
        let (statement, _) = try prepare(sql, persistent: true)
        guard let statement else { preconditionFailure("an internal statement is not empty: \(sql)") }
        return statement
    }

    /// Runs a statement of ours that has no parameters and is not worth keeping.
    package func execute(_ sql: String) throws(StoreError) {
        do { try prepareUncached(sql).run() } catch {
            // VACUUM compiles the schema while it runs.
            guard error.isOfLateFunctions else { throw error }
            try prepareUncached(sql).run()
        }
    }

    /// A statement of a user, from the cache or compiled. Give it back with `recycle` when it has been reset.
    func userStatement(_ sql: String) throws(StoreError) -> PreparedStatement {
        interrupter.boundPatterns(for: sql)
        if let known = userStatements.take(sql) { return known }
        if let place = sql.utf8.firstIndex(of: 0) {
            let offset = sql.utf8.distance(from: sql.startIndex, to: place)
            throw .statementRefused(
                message:
                    "the statement has a NUL character after \(offset) bytes, where it would end for SQLite: remove it, "
                    + "or give the value as a parameter", sql: sql)
        }
        if let reason = HelperFunctions.refusal(of: sql) { throw .statementRefused(message: reason, sql: sql) }
        let (statement, rest) = try prepareForClient(sql)
        guard let statement else { throw .statementRefused(message: "the statement is empty", sql: sql) }
        guard rest.allSatisfy({ " \t\r\n;".utf8.contains($0) }) else {
            // A comment behind the statement is fine; a second statement is not.
            let (second, _) = try prepare(String(decoding: rest, as: UTF8.self), persistent: false)
            if second != nil { throw .statementRefused(message: "more than one statement in one string", sql: sql) }
            return statement
        }
        return statement
    }

    private func prepareForClient(_ sql: String) throws(StoreError) -> (PreparedStatement?, rest: [UInt8]) {
        do throws(StoreError) {
            if DateCalls.mayBe(in: sql), let calls = try NewerCalls.fit(Array(sql.utf8)) {
                // What SQLite does not take is judged as it was written.
                if let (statement, rest) = try? prepare(String(decoding: calls.text, as: UTF8.self), persistent: true) {
                    statement?.dateCalls = calls.changes
                    return (statement, rest)
                }
                let written = try prepare(sql, persistent: true)
                // There SQLite would say NULL to a modifier that it does not know.
                _ = try DateCalls(Array(sql.utf8))
                return written
            }
            return try prepare(sql, persistent: true)
        } catch {
            throw AllowedSQL.explained(error)
        }
    }

    func recycle(_ statement: PreparedStatement, _ sql: String) {
        statement.clear()
        if isClosed { return }
        userStatements.put(statement, sql)
    }

    private func prepare(_ sql: String, persistent: Bool) throws(StoreError) -> (PreparedStatement?, rest: [UInt8]) {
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
            if let error = compileError(code, text: Array(sql.utf8), sql: sql) { throw error }
            return try prepare(sql, persistent: persistent)
        }
        return (statement.map { PreparedStatement($0, self) }, rest)
    }

    /// Compiles the next statement of a script, whose text starts at `offset`. Returns nil for blanks and comments, and where the
    /// statement ends.
    func prepareNext(_ script: [UInt8], from offset: Int) throws(StoreError) -> (statement: PreparedStatement?, end: Int) {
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
            if let error = compileError(code, text: Array(script[offset...]), sql: nil) { throw error }
            return try prepareNext(script, from: offset)
        }
        return (statement.map { PreparedStatement($0, self) }, end)
    }

    /// Where in the text that failed to compile the error is; nil when SQLite does not say.
    var errorOffset: Int? {
        let offset = sqlite3_error_offset(handle)
        return offset >= 0 ? Int(offset) : nil
    }

    // MARK: State and errors

    /// Bytes of a database file that are read without system calls: as many as SQLite maps. Of a larger file the rest is read by calls.
    static let mappedBytes = 2_147_418_112

    /// Bytes that a value or a row may take in a user's statement, those in between included: `hex(zeroblob(400000000))` fails before it
    /// takes any memory. Has room for a row with 16 values of `Limits.valueBytes`.
    static let largestRow: Int32 = 256 << 20

    /// Bounds what the statements of users may make, or lifts the bound for our own, which handle whatever is there.
    func boundValues(_ isBounded: Bool) {
        sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, isBounded ? Self.largestRow : .max)
        if !isBounded { interrupter.liftPatterns() }
    }

    var isInTransaction: Bool { sqlite3_get_autocommit(handle) == 0 }

    /// Ends the transaction, if one is open, and takes back what it did.
    package func rollBack() {
        if isInTransaction { _ = try? statement(.rollBack).run() }
    }

    /// What the system last said of the connection's files. The connection itself often has the error of a later call.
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

    /// SQLITE_IOERR_SHMSIZE and SQLITE_IOERR_SHMMAP, macros that Swift does not see. The system's reason is gone when SQLite reports them.
    private static let noRoomForIndex = SQLITE_IOERR | 19 << 8
    private static let noMemoryForIndex = SQLITE_IOERR | 21 << 8
    /// SQLITE_CORRUPT_VTAB.
    private static let corruptContent = SQLITE_CORRUPT | 1 << 8

    /// Bytes of an error message that are kept. SQLite quotes whole arguments, and `QueryMemory` would not count the copies.
    static let longestMessage = 16 << 10

    /// SQLite's message for the last error.
    var errorMessage: String {
        guard let text = sqlite3_errmsg(handle) else { return "" }
        let count = strnlen(text, Self.longestMessage)
        return String(decoding: UnsafeRawBufferPointer(start: text, count: count), as: UTF8.self) + (text[count] == 0 ? "" : "…")
    }

    /// The error that SQLite has just reported as `code`.
    func error(_ code: Int32, sql: String?) -> StoreError {
        let message = errorMessage
        // Taken whatever the code is, so that it is never told of a later statement.
        let refusal = TemporaryFiles.takeRefusal()
        switch code & 0xFF {
        case SQLITE_INTERRUPT: return .interrupted
        // Then there is no more memory for the statement.
        case SQLITE_NOMEM where interrupter.endsStatement: return .interrupted
        case SQLITE_FULL, SQLITE_CANTOPEN, SQLITE_IOERR, SQLITE_NOMEM:
            if let refusal { return .busy(message: refusal.message) }
        default: break
        }
        switch code & 0xFF {
        // SQLite says "full" only when a write finds no room. A quota, and the log's shared index, count as errors of the disk for it.
        case SQLITE_IOERR:
            if let reason = StoreError.wantOfRoom(systemErrors) { return .sqlite(code: SQLITE_FULL, message: reason, sql: sql) }
            return wantOfIndex(code, sql) ?? .sqlite(code: code, message: message, sql: sql)
        // A module says so of what it was given.
        case SQLITE_CORRUPT where code == Self.corruptContent: return .sqlite(code: SQLITE_ERROR, message: message, sql: sql)
        case SQLITE_CORRUPT where code == StoreError.corruptIndexCode: return .corruptIndex(in: name, sql: sql)
        case SQLITE_CORRUPT, SQLITE_NOTADB:
            let damage = StoreError.corrupt(message: "\(name): \(message)")
            return indexAlarm?.diagnose(damage) ?? damage
        case SQLITE_ERROR where message.hasPrefix("LIKE or GLOB"):
            return .sqlite(code: code, message: interrupter.patternBound.map { "\(message): \($0)" } ?? message, sql: sql)
        default: return .sqlite(code: code, message: message, sql: sql)
        }
    }

    private func wantOfIndex(_ code: Int32, _ sql: String?) -> StoreError? {
        switch code {
        case Self.noRoomForIndex:
            .sqlite(code: SQLITE_FULL, message: "the disk is full: the write-ahead log's index has no room to grow", sql: sql)
        case Self.noMemoryForIndex:
            .sqlite(code: SQLITE_NOMEM, message: "out of memory: the write-ahead log's index cannot be mapped", sql: sql)
        default: nil
        }
    }

    /// A number that a one-row statement answers.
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

/// The statements that every transaction runs, and every look at versions.
enum FrequentStatement: Int, CaseIterable {
    case begin, beginReading, commit, rollBack, dataVersion, enlist, insertVersion, replaceVersion, dropRanges, putRange, addSite
    case anyThinVersion, completeRanges, versionsBehind, lastRange, partialVersions, versionsInRange
    /// Of a transaction that shares its commit.
    case savepoint, release, rollBackToSavepoint

    var sql: String {
        switch self {
        case .begin: "BEGIN IMMEDIATE"
        case .beginReading: "BEGIN"
        case .commit: "COMMIT"
        case .rollBack: "ROLLBACK"
        case .savepoint: "SAVEPOINT one__patina_transaction"
        case .release: "RELEASE one__patina_transaction"
        case .rollBackToSavepoint: "ROLLBACK TO one__patina_transaction"
        case .dataVersion: "PRAGMA data_version"
        case .enlist: SavepointModule.enlist
        case .insertVersion: "INSERT OR IGNORE INTO __patina_versions VALUES (?1, ?2, ?3, ?4, ?5)"
        case .replaceVersion: "INSERT OR REPLACE INTO __patina_versions VALUES (?1, ?2, ?3, ?4, ?5)"
        case .dropRanges: "DELETE FROM __patina_ledger WHERE site = ?1 AND first > ?2 AND first <= ?3"
        case .putRange: "INSERT OR REPLACE INTO __patina_ledger VALUES (?1, ?2, ?3)"
        case .addSite: "INSERT INTO __patina_sites (ordinal, actor) VALUES (?1, ?2)"
        case .anyThinVersion: "SELECT 1 FROM __patina_thin LIMIT 1"
        case .completeRanges:
            """
            SELECT first, last FROM __patina_ledger WHERE site = ?1 AND first <= ?3
            AND first >= coalesce((SELECT max(first) FROM __patina_ledger WHERE site = ?1 AND first <= ?2), 0) ORDER BY first
            """
        case .versionsBehind: "SELECT id FROM __patina_versions WHERE id > ?1 AND id <= ?2 ORDER BY id"
        case .lastRange: "SELECT last FROM __patina_ledger WHERE site = ?1 ORDER BY first DESC LIMIT 1"
        case .partialVersions:
            "SELECT DISTINCT version FROM __patina_chunks WHERE site = ?1 AND version BETWEEN ?2 AND ?3 ORDER BY version"
        case .versionsInRange:
            "SELECT id, timestamp, last_sequence, keys FROM __patina_versions WHERE id BETWEEN ?1 AND ?2 ORDER BY id DESC"
        }
    }
}

/// An identifier as SQL text.
package func quoted(_ identifier: String) -> String { enclosed(identifier, in: UInt8(ascii: "\"")) }

/// A text as SQL has it, for where no parameter can stand.
func quotedText(_ text: String) -> String { enclosed(text, in: UInt8(ascii: "'")) }

/// By bytes, as SQLite reads it: a quote beside a mark that is drawn with it is no `Character` of its own.
private func enclosed(_ text: String, in quote: UInt8) -> String {
    let inner = text.utf8.contains(quote) ? text.utf8.flatMap { $0 == quote ? [quote, quote] : [$0] } : Array(text.utf8)
    return String(decoding: [quote] + inner + [quote], as: UTF8.self)
}
