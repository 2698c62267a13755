import CSQLite

/// Process-wide settings and properties of the SQLite library, which other code in the process may also use.
package enum SQLiteLibrary {
    /// False if SQLite was used earlier in this process, in which case it keeps its memory statistics.
    private static let areStatisticsDisabled = patina_sqlite3_config_memstatus(0) == SQLITE_OK

    /// The version of the library in use, such as `3.40.1`.
    package static var version: String { String(cString: sqlite3_libversion()) }

    /// Disables SQLite's memory statistics, whose lock makes threads contend on every allocation. Call this before any other SQLite
    /// function, including `sqlite3_vfs_find`.
    package static func prepare() { _ = areStatisticsDisabled }
}
