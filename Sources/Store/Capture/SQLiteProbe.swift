import CSQLite
import PatinaCore

/// Runs a few statements in an in-memory database and records how SQLite behaves. `SQLiteBehaviour` evaluates the observations.
struct SQLiteProbe: Hashable {
    /// The values that the hook had at each index. Column 1 of the tables is virtual, column 2 REAL, and column 3 holds `number`.
    struct Seen: Hashable {
        var old: [Value] = []
        var inserted: [Value] = []
        var updated: [Value] = []
    }

    static let number: Int64 = 7
    /// The position of the column that holds `number`: in CREATE TABLE, and among the stored columns.
    static let (declared, stored) = (3, 2)
    static let defaultText = Array("given".utf8)

    var version = String(cString: sqlite3_libversion())
    var withRowid = Seen()
    var withoutRowid = Seen()
    /// The same for a table whose column 1 is an INTEGER PRIMARY KEY after a virtual column. Its column 2 holds `number`, and is stored at
    /// the key's declared position.
    var behindKey = Seen()
    static let (declaredBehindKey, storedBehindKey) = (2, 1)
    static let rowid: Int64 = 11
    /// The rowids that the hook reports for a row that is inserted as `rowid`, moved to the next rowid, and deleted.
    var rowids: [Int64] = []
    /// A temporary trigger sees a row right before the hook does, also while triggers are switched off.
    var runsTriggers = false
    /// A 3 in a REAL column.
    var wholeReal = Value.null
    /// A row of `rowid`, a stored NULL and an added column, as capture reads it when the row is copied to another table and when it is
    /// deleted. A value that the hook reports as missing counts as `defaultText`.
    var copiedShortRecord: [Value] = []
    var deletedShortRecord: [Value] = []
    /// How many of two rows the hook reports for a DELETE without WHERE.
    var deletedRows = 0
    /// A virtual table is notified when a statement fails midway.
    var reportsFailures = false
    /// `PRAGMA ignore_check_constraints` takes effect when it is compiled, and affects only the statements compiled under it.
    var ignoresChecks = false
    var isThreadSafe = sqlite3_threadsafe() != 0

    static func run() throws(StoreError) -> SQLiteProbe {
        let connection = try Connection.scratch()
        defer { connection.close() }
        var trial = SQLiteProbe()
        try trial.watchRows(connection)
        try trial.watchShortRecord(connection)
        try trial.watchKey(connection)
        try trial.watchFailure(connection)
        try trial.ignoreChecks(connection)
        return trial
    }

    private mutating func watchRows(_ connection: Connection) throws(StoreError) {
        let watcher = HookWatcher(connection.handle)
        defer { watcher.stop() }
        func see(_ sql: String) throws(StoreError) -> HookWatcher.Rows {
            watcher.rows = HookWatcher.Rows()
            try connection.execute(sql)
            return watcher.rows
        }
        for (table, isWithoutRowid) in [("a", false), ("b", true)] {
            try connection.execute(
                "CREATE TABLE \(table) (id INTEGER PRIMARY KEY NOT NULL, g AS (99), r REAL, n, t)\(isWithoutRowid ? " WITHOUT ROWID" : "")")
            var seen = Seen()
            seen.inserted = try see("INSERT INTO \(table) VALUES (11, 3, \(Self.number), 't')").new
            if !isWithoutRowid {
                // The REAL column's position depends on the numbering, but no other column holds a 3.
                wholeReal = seen.inserted.first { $0 == .integer(3) || $0 == .real(3) } ?? .null
            }
            let updated = try see("UPDATE \(table) SET t = 'u'")
            (seen.old, seen.updated) = (updated.old, updated.new)
            if isWithoutRowid { withoutRowid = seen } else { withRowid = seen }
        }
        try connection.execute("INSERT INTO a (id) VALUES (12)")
        deletedRows = try see("DELETE FROM a").count
    }

    private mutating func watchShortRecord(_ connection: Connection) throws(StoreError) {
        try connection.execute("CREATE TABLE f (id INTEGER PRIMARY KEY, n)")
        try connection.execute("INSERT INTO f VALUES (\(Self.rowid), NULL)")
        try connection.execute("ALTER TABLE f ADD COLUMN z TEXT DEFAULT 'given'")
        try connection.execute("CREATE TABLE g (id INTEGER PRIMARY KEY, n, z TEXT DEFAULT 'given')")
        let watcher = HookWatcher(connection.handle)
        defer { watcher.stop() }
        watcher.missing = .text(Self.defaultText)
        try connection.execute("INSERT INTO g SELECT * FROM f")
        copiedShortRecord = watcher.rows.new
        try connection.execute("DELETE FROM f")
        deletedShortRecord = watcher.rows.old
    }

    private mutating func watchKey(_ connection: Connection) throws(StoreError) {
        let (watcher, exactValues) = (HookWatcher(connection.handle), ExactValues())
        defer { watcher.stop() }
        guard exactValues.install(connection.handle) == SQLITE_OK else { return }
        _ = patina_sqlite3_db_config_flag(connection.handle, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
        try connection.execute("CREATE TABLE e (g AS (99), id INTEGER PRIMARY KEY, n, t)")
        try connection.execute(
            "CREATE TEMP TRIGGER e_insert BEFORE INSERT ON main.e BEGIN "
                + "SELECT \(ExactValues.function)(\(ExactValues.Image.inserted.rawValue), \(HookIndexes.hiddenIndex), NEW.n); END")
        watcher.willSee = { exactValues.hidden(.inserted).copied == .integer(Self.number) }
        try connection.execute("INSERT INTO e VALUES (\(Self.rowid), \(Self.number), 't')")
        runsTriggers = watcher.rows.wasTriggered
        behindKey.inserted = watcher.rows.new
        try connection.execute("UPDATE e SET t = 'u'")
        (behindKey.old, behindKey.updated) = (watcher.rows.old, watcher.rows.new)
        try connection.execute("UPDATE e SET id = id + 1")
        try connection.execute("DELETE FROM e")
        rowids = watcher.rows.rowids
        // `ExactValues` is freed before the connection is closed.
        try connection.execute("DROP TABLE e")
        sqlite3_create_function_v2(connection.handle, ExactValues.function, -1, SQLITE_UTF8, nil, nil, nil, nil, nil)
    }

    private mutating func watchFailure(_ connection: Connection) throws(StoreError) {
        let context = CaptureContext(connection: connection.handle, limits: Limits())
        guard SavepointModule.register(connection.handle, Unmanaged.passUnretained(context).toOpaque()) == SQLITE_OK else { return }
        try connection.execute("CREATE TABLE c (id INTEGER PRIMARY KEY)")
        try connection.execute("BEGIN")
        try connection.execute(SavepointModule.enlist)
        do throws(StoreError) { try connection.execute("INSERT INTO c VALUES (1), (1)") } catch {}
        reportsFailures = context.buffer.rollbacks > 0
        connection.rollBack()
        // The context is freed before the connection is closed.
        try connection.execute("DROP TABLE c")
        sqlite3_drop_modules(connection.handle, nil)
    }

    private mutating func ignoreChecks(_ connection: Connection) throws(StoreError) {
        func accepts(_ statement: PreparedStatement) -> Bool {
            do throws(StoreError) { try statement.run() } catch { return false }
            return true
        }
        try connection.execute("CREATE TABLE d (v CHECK (v > 0))")
        let before = try connection.prepareUncached("INSERT INTO d VALUES (-1)")
        _ = try connection.prepareUncached("PRAGMA ignore_check_constraints = 1")
        let under = try connection.prepareUncached("INSERT INTO d VALUES (-2)")
        _ = try connection.prepareUncached("PRAGMA ignore_check_constraints = 0")
        let after = try connection.prepareUncached("INSERT INTO d VALUES (-3)")
        ignoresChecks = !accepts(before) && accepts(under) && !accepts(after)
        for statement in [before, under, after] where sqlite3_stmt_status(statement.handle, SQLITE_STMTSTATUS_REPREPARE, 0) != 0 {
            ignoresChecks = false
        }
    }
}

/// Records what the preupdate hook reports during a probe.
private final class HookWatcher {
    struct Rows {
        var old: [Value] = []
        var new: [Value] = []
        var count = 0
        /// The new rowid of each INSERT, the old one of each DELETE, and both of each UPDATE.
        var rowids: [Int64] = []
        var wasTriggered = false
    }

    var rows = Rows()
    /// The value to record for a column that the record lacks.
    var missing = Value.null
    /// Called before the first row.
    var willSee: (() -> Bool)?
    private let connection: OpaquePointer

    init(_ connection: OpaquePointer) {
        self.connection = connection
        sqlite3_preupdate_hook(
            connection,
            { context, _, operation, _, _, rowid, newRowid in
                if let context { Unmanaged<HookWatcher>.fromOpaque(context).takeUnretainedValue().see(operation, rowid, newRowid) }
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    func stop() { sqlite3_preupdate_hook(connection, nil, nil) }

    private func see(_ operation: Int32, _ rowid: Int64, _ newRowid: Int64) {
        if rows.count == 0, let willSee { rows.wasTriggered = willSee() }
        rows.count += 1
        if operation != SQLITE_INSERT { rows.rowids.append(rowid) }
        if operation != SQLITE_DELETE { rows.rowids.append(newRowid) }
        if operation != SQLITE_INSERT { rows.old = values(sqlite3_preupdate_old) }
        if operation != SQLITE_DELETE { rows.new = values(sqlite3_preupdate_new) }
    }

    private func values(_ read: (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Int32) -> [Value] {
        var result: [Value] = []
        for index in 0..<sqlite3_preupdate_count(connection) {
            var value: OpaquePointer?
            // The call fails for an index that has no column in this SQLite version.
            let code = read(connection, index, &value)
            result.append(code != SQLITE_OK ? .null : value == HookValues.missingValue ? missing : HookValue(value).copied)
        }
        return result
    }
}
