import CSQLite

/// Counters that show whether a database has changed.
extension Connection {
    /// Changes with every commit of any connection. Valid within a transaction and right after one.
    package var pagerVersion: UInt32 {
        var version: UInt32 = 0
        sqlite3_file_control(handle, nil, SQLITE_FCNTL_DATA_VERSION, &version)
        return version
    }

    /// Changes only when another connection commits.
    package func dataVersion() throws(StoreError) -> Int64 {
        let statement = try statement(.dataVersion)
        defer { statement.reset() }
        return try statement.step() ? statement.integer(0) : 0
    }

    /// Rows that this connection has written so far.
    package var writtenRows: Int64 { sqlite3_total_changes64(handle) }
}
