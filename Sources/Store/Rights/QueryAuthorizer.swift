import CSQLite
import Glibc
import PatinaCore

/// The SQLite authorizer for subscription queries. It rejects queries whose results can change without a captured write, and records why.
final class QueryAuthorizer {
    /// Set only while a client's query is compiled.
    var isWatching = false
    private(set) var refusal: String?

    private static let changing: Set<String> = [
        "random", "randomblob", "changes", "total_changes", "last_insert_rowid", "crsql_db_version",
    ]
    /// The table-valued functions that are deterministic.
    static let tableFunctions: Set<String> = ["json_each", "json_tree", "generate_series", "unnest", "corro_unnest"]

    /// The tables whose changes are not captured. Any other name is a replicated table or a subquery, which SQLite also reports here.
    var uncapturedTables: BytewiseSet = []

    func install(_ connection: OpaquePointer) {
        sqlite3_set_authorizer(
            connection,
            { context, action, first, second, _, _ in
                guard let context else { return SQLITE_OK }
                let authorizer = Unmanaged<QueryAuthorizer>.fromOpaque(context).takeUnretainedValue()
                return authorizer.allows(action, first, second) ? SQLITE_OK : SQLITE_DENY
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    func begin() {
        refusal = nil
        isWatching = true
    }

    private func allows(_ action: Int32, _ first: UnsafePointer<CChar>?, _ second: UnsafePointer<CChar>?) -> Bool {
        guard isWatching else { return true }
        switch action {
        case SQLITE_SELECT, SQLITE_RECURSIVE: return true
        case SQLITE_READ:
            guard let first else { return true }
            let table = folded(String(cString: first))
            if let second, strcmp(second, "ROWID") == 0, !Self.tableFunctions.contains(table) {
                // SQLite also reports this when it connects a table-valued function. A query that really reads the schema is rejected
                // below.
                if table == "sqlite_master" { return true }
                refuse(
                    "the rowid of \(String(cString: first)) is not its key, and can change without a write: use the primary key "
                        + "columns instead")
                return false
            }
            if !uncapturedTables.contains(table) && !table.hasPrefix("sqlite_") && !table.hasPrefix("pragma_") { return true }
            refuse("table not found in schema: \(String(cString: first)); subscriptions can read only replicated tables")
        case SQLITE_FUNCTION:
            guard let second else { return true }
            if let reason = AllowedSQL.refusal(of: second) {
                refuse(reason)
                return false
            }
            guard Self.changing.contains(String(cString: second)) else { return true }
            refuse("\(String(cString: second))() is not deterministic, so a subscription cannot use it")
        case SQLITE_PRAGMA: refuse("only a SELECT can be used in a subscription")
        case SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE:
            // SQLite reports these when it connects a table-valued function.
            if let first, ["sqlite_master", "sqlite_temp_master", "sqlite_schema"].contains(String(cString: first)) { return true }
            refuse("only a SELECT can be used in a subscription")
        default: refuse("only a SELECT can be used in a subscription")
        }
        return false
    }

    private func refuse(_ reason: String) { refusal = refusal ?? reason }
}
