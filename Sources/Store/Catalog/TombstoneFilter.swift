import CSQLite
import PatinaCore

/// The condition of a `TombstoneRule`. It sees what Corrosion's reaper shows it: a row each of `NAME__crsql_pks` and `NAME__crsql_clock`.
///
/// One that asks for the key alone says the same at every node and at any time, so that merges can go by it. One that asks for more (the
/// time, other tables, the clock) chooses the tombstones that go, and every key of its table is merged as one that it may have chosen.
final class TombstoneFilter {
    /// What is known of a tombstone beside its key.
    struct Deletion {
        var length: UInt64
        var site: Int
        var version: UInt64
        var sequence: UInt64
        var timestamp: HybridTimestamp
    }

    /// Instructions of SQLite that the condition may take for one key: the writer waits meanwhile.
    static let instructionLimit: Int32 = 100_000
    /// Functions that give something else another time.
    private static let changing: Set<String> = [
        "date", "time", "datetime", "julianday", "strftime", "unixepoch", "timediff", "current_date", "current_time", "current_timestamp",
        "random", "randomblob", "changes", "total_changes", "last_insert_rowid", "sqlite_version", "sqlite_source_id",
    ]

    private let condition: String
    private let table: String
    private let keyColumns: [String]
    private var isTried = false
    /// The condition in a database without tables; nil when it asks for more than the key.
    private var ofKey: (statement: PreparedStatement, connection: Connection)?

    init(_ condition: String, of table: Table) {
        self.condition = condition
        self.table = table.name
        keyColumns = table.keyColumns.map(\.name)
    }

    /// False when no deletion of this key is ever forgotten.
    func mayMatch(_ key: [Value]) throws(StoreError) -> Bool {
        guard let statement = try keyStatement() else { return true }
        do throws(StoreError) {
            return try Self.holds(statement, key)
        } catch {
            // A key that the condition fails on, as with malformed JSON, fails it everywhere.
            if error.isPassing { throw error }
            return false
        }
    }

    /// What tells for the tombstones of one step whether they go.
    ///
    /// - Throws: `.statementRefused` when the condition cannot be used, as does what is returned.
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

    /// The line ends behind the condition, and a comment in it with the line.
    private func query(from rows: String) -> String { "SELECT 1 FROM \(rows) WHERE (\(condition)\n)" }

    private func keyStatement() throws(StoreError) -> PreparedStatement? {
        if isTried { return ofKey?.statement }
        let connection = try Connection.scratch()
        // Otherwise the name of a clock's column in double quotes would pass for a text here.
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
            reason = "it takes more than \(Self.instructionLimit) steps of SQLite for one key"
        } else if case .sqlite(_, let message, _) = error, !error.isFatal, !error.isPassing {
            reason = message
        } else {
            return error
        }
        return .statementRefused(
            message: "table \(table) forgets no deletions, because its filter cannot be used: \(reason). "
                + "Write a condition over the primary key (\(keyColumns.joined(separator: ", ")))", sql: "")
    }
}
