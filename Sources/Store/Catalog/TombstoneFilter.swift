import CSQLite
import PatinaCore

/// Evaluates the SQL condition of a `TombstoneRule`. Like Corrosion's reaper, it exposes one row each of `NAME__crsql_pks` and
/// `NAME__crsql_clock`.
///
/// A condition that depends only on the key has the same result on every node at any time, so merges can use it. Any other condition only
/// selects the tombstones to collect, and merges then assume that it may have selected any key.
final class TombstoneFilter {
    /// The properties of a tombstone other than its key.
    struct Deletion {
        var length: UInt64
        var site: Int
        var version: UInt64
        var sequence: UInt64
        var timestamp: HybridTimestamp
    }

    /// The most SQLite VM instructions that the condition may use for one key, since it blocks the writer.
    static let instructionLimit: Int32 = 100_000
    /// The names of the non-deterministic functions.
    private static let changing: Set<String> = [
        "date", "time", "datetime", "julianday", "strftime", "unixepoch", "timediff", "current_date", "current_time", "current_timestamp",
        "random", "randomblob", "changes", "total_changes", "last_insert_rowid", "sqlite_version", "sqlite_source_id",
    ]

    private let condition: String
    private let table: String
    private let keyColumns: [String]
    private var isTried = false
    /// The condition, compiled in an empty database; nil when it depends on more than the key.
    private var ofKey: (statement: PreparedStatement, connection: Connection)?

    init(_ condition: String, of table: Table) {
        self.condition = condition
        self.table = table.name
        keyColumns = table.keyColumns.map(\.name)
    }

    /// False when the tombstone of this key is never collected.
    func mayMatch(_ key: [Value]) throws(StoreError) -> Bool {
        guard let statement = try keyStatement() else { return true }
        do throws(StoreError) {
            return try Self.holds(statement, key)
        } catch {
            // An error for this key, such as malformed JSON, occurs on every node alike.
            if error.isPassing { throw error }
            return false
        }
    }

    /// Returns a predicate that decides whether a tombstone is collected.
    ///
    /// - Throws: `.statementRefused` when the condition is unusable. The predicate may throw that too.
    func chooser(_ connection: Connection) throws(StoreError) -> ([UInt8], Deletion) throws(StoreError) -> Bool {
        let whole = try keyStatement() == nil ? wholeStatement(connection) : nil
        return { [self] (packed, deletion) throws(StoreError) in
            guard let key = try? PackedKey.decode(packed), key.count == keyColumns.count else { return false }
            guard let whole else { return try mayMatch(key) }
            let clock: [Value] = [
                .integer(Int64(packed.withUnsafeBytes { keyHash($0) } >> 1)), .integer(Int64(clamping: deletion.length)),
                .integer(Int64(clamping: deletion.version)), .integer(Int64(deletion.site)), .integer(Int64(clamping: deletion.sequence)),
                .text(Array(String(deletion.timestamp.ntp64).utf8)),
            ]
            _ = sqlite3_stmt_status(whole.handle, SQLITE_STMTSTATUS_VM_STEP, 1)
            sqlite3_progress_handler(connection.handle, Self.instructionLimit, { _ in 1 }, nil)
            defer { sqlite3_progress_handler(connection.handle, 0, nil, nil) }
            do throws(StoreError) { return try Self.holds(whole, key + clock) } catch { throw refusal(error) }
        }
    }

    private static func holds(_ statement: PreparedStatement, _ values: [Value]) throws(StoreError) -> Bool {
        defer { statement.reset() }
        for (offset, value) in values.enumerated() { try statement.bind(Int32(offset + 1), value) }
        return try statement.step()
    }

    private var boundKey: String { keyColumns.enumerated().map { "?\($0 + 1) AS \(quoted($1))" }.joined(separator: ", ") }

    /// The newline ends a trailing comment in the condition.
    private func query(from rows: String) -> String { "SELECT 1 FROM \(rows) WHERE (\(condition)\n)" }

    private func keyStatement() throws(StoreError) -> PreparedStatement? {
        if isTried { return ofKey?.statement }
        let connection = try Connection.scratch()
        // Otherwise a clock column's name in double quotes would be taken for a string literal.
        _ = patina_sqlite3_db_config_flag(connection.handle, SQLITE_DBCONFIG_DQS_DML, 0)
        sqlite3_set_authorizer(
            connection.handle,
            { _, action, _, name, _, _ in
                if action == SQLITE_RECURSIVE { return SQLITE_DENY }
                guard action == SQLITE_FUNCTION, let name else { return SQLITE_OK }
                return TombstoneFilter.changing.contains(String(cString: name).lowercased()) ? SQLITE_DENY : SQLITE_OK
            }, nil)
        do throws(StoreError) {
            ofKey = (
                try connection.prepareUncached(query(from: "(SELECT \(boundKey)) AS \(quoted(table + Table.keyTableSuffix))")), connection
            )
        } catch {
            if error.isPassing { throw error }
        }
        isTried = true
        return ofKey?.statement
    }

    private func wholeStatement(_ connection: Connection) throws(StoreError) -> PreparedStatement {
        let last = keyColumns.count
        let rows = """
            (SELECT \(boundKey), ?\(last + 1) AS __crsql_key) AS \(quoted(table + Table.keyTableSuffix)),
            (SELECT ?\(last + 1) AS key, CAST(-1 AS TEXT) AS col_name, ?\(last + 2) AS col_version, ?\(last + 3) AS db_version,
                ?\(last + 4) AS site_id, ?\(last + 5) AS seq, CAST(?\(last + 6) AS TEXT) AS ts) AS \(quoted(table + "__crsql_clock"))
            """
        do throws(StoreError) { return try connection.prepareUncached(query(from: rows)) } catch { throw refusal(error) }
    }

    private func refusal(_ error: StoreError) -> StoreError {
        let reason: String
        if case .interrupted = error {
            reason = "it takes more than \(Self.instructionLimit) SQLite instructions for one key"
        } else if case .sqlite(_, let message, _) = error, !error.isFatal, !error.isPassing {
            reason = message
        } else {
            return error
        }
        return .statementRefused(
            message: "cannot collect the tombstones of table \(table), because its filter is unusable: \(reason). Write a condition "
                + "over the primary key (\(keyColumns.joined(separator: ", ")))", sql: "")
    }
}
