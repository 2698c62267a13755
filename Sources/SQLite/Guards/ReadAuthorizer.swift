import CSQLite

/// The SQLite authorizer of read-only connections. It denies functions outside `AllowedSQL`, and statements such as ATTACH that SQLite
/// considers read-only although they change the connection.
package final class ReadAuthorizer {
    package var isRestricted = false
    /// Something was refused since this was last set to false.
    package var refused = false
    /// The reason if a function was denied; nil otherwise.
    package private(set) var refusal: String?

    private static let readingPragmas: Set<String> = [
        "collation_list", "compile_options", "data_version", "database_list", "encoding", "foreign_key_list", "freelist_count",
        "function_list", "index_info", "index_list", "index_xinfo", "integrity_check", "module_list", "page_count", "page_size",
        "pragma_list",
        "quick_check", "schema_version", "table_info", "table_list", "table_xinfo", "user_version",
    ]

    package init() {}

    package func install(_ connection: OpaquePointer) {
        sqlite3_set_authorizer(
            connection,
            { context, action, first, second, _, _ in
                guard let context else { return SQLITE_OK }
                let authorizer = Unmanaged<ReadAuthorizer>.fromOpaque(context).takeUnretainedValue()
                return authorizer.allows(action, first, second) ? SQLITE_OK : SQLITE_DENY
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    /// Starts checking: the next statements to be compiled are a client's.
    package func begin() {
        (isRestricted, refused, refusal) = (true, false, nil)
    }

    private func allows(_ action: Int32, _ first: UnsafePointer<CChar>?, _ second: UnsafePointer<CChar>?) -> Bool {
        guard isRestricted else { return true }
        switch action {
        case SQLITE_READ, SQLITE_SELECT, SQLITE_RECURSIVE: return true
        case SQLITE_FUNCTION:
            guard let second, let reason = AllowedSQL.refusal(of: second) else { return true }
            refusal = refusal ?? reason
        case SQLITE_PRAGMA:
            if let first, Self.readingPragmas.contains(String(cString: first).lowercased()) { return true }
        case SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE:
            // SQLite reports these when it connects a table-valued function. A real write is caught by the read-only check.
            if let first, ["sqlite_master", "sqlite_temp_master", "sqlite_schema"].contains(String(cString: first)) { return true }
        default: break
        }
        refused = true
        return false
    }
}
