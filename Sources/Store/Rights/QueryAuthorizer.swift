import CSQLite
import Glibc

/// Finds out, while SQLite compiles a query, why it cannot be followed.
final class QueryAuthorizer {
    /// Looks only while this is set: at a user's query.
    var isWatching = false
    private(set) var refusal: String?

    private static let changing: Set<String> = [
        "random", "randomblob", "changes", "total_changes", "last_insert_rowid", "crsql_db_version",
    ]
    /// What stands for a table and always gives the same for the same arguments.
    static let tableFunctions: Set<String> = ["json_each", "json_tree", "generate_series", "unnest", "corro_unnest"]

    /// Tables whose changes nobody tells. All others are replicated, or parts of the query itself, which SQLite names here as well.
    var unfollowed: Set<String> = []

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
                // SQLite says so too when it connects a table function. A query that reads the schema is refused for more than this.
                if table == "sqlite_master" { return true }
                refuse("the rowid of \(String(cString: first)) is not its key, and changes without a write: name the key's columns instead")
                return false
            }
            if !unfollowed.contains(table) && !table.hasPrefix("sqlite_") && !table.hasPrefix("pragma_") { return true }
            refuse("table not found in schema: \(String(cString: first)); queries on other tables cannot be followed")
        case SQLITE_FUNCTION:
            guard let second else { return true }
            if let reason = AllowedSQL.refusal(of: second) {
                refuse(reason)
                return false
            }
            guard Self.changing.contains(String(cString: second)) else { return true }
            refuse("\(String(cString: second))() gives another value each time: a query with it cannot be followed")
        case SQLITE_PRAGMA: refuse("PRAGMA cannot be followed")
        case SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE:
            // SQLite says so when it connects a table-valued function.
            if let first, ["sqlite_master", "sqlite_temp_master", "sqlite_schema"].contains(String(cString: first)) { return true }
            refuse("only a SELECT can be followed")
        default: refuse("only a SELECT can be followed")
        }
        return false
    }

    private func refuse(_ reason: String) { refusal = refusal ?? reason }
}
