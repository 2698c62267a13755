import CSQLite

/// Refuses what a reader must not do although SQLite calls it read-only.
package final class ReadAuthorizer {
    package var isRestricted = false
    /// Something was refused since this was last set to false.
    package var refused = false
    /// Which function the statement may not call, and why; nil when that was not the reason.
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

    /// From now on what is compiled is a client's.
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
            // SQLite says so when it connects a table-valued function. A statement that does write there is none that only reads.
            if let first, ["sqlite_master", "sqlite_temp_master", "sqlite_schema"].contains(String(cString: first)) { return true }
        default: break
        }
        refused = true
        return false
    }
}
