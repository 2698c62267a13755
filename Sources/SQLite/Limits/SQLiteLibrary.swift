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

    /// Converts a REAL to text with 15 digits, as Corrosion and every SQLite before 3.52 do. Each host computes generated columns and
    /// changes of type by itself, so the later default of 17 would give different rows in a mixed cluster.
    package static func setRealDigits(on database: OpaquePointer) {
        // SQLITE_DBCONFIG_FP_DIGITS. An older header lacks the name, and an older library refuses the option.
        _ = patina_sqlite3_db_config_flag(database, 1_023, 15)
    }

    /// Turns off `SQLITE_IndexedExpr`, which reads the value of an expression or a virtual column from an index, sometimes that of another
    /// row: in a join whose column is also compared with a constant (seen in 3.53.4), and for the unmatched rows of a right join (3.40,
    /// 3.46). Such indexes still serve searches and sorting. The bit is internal to SQLite, and `IndexedJoinTests` notice if it moves.
    static func disableIndexedExpressions(on database: OpaquePointer) { patina_sqlite3_disable_optimizations(database, 0x0100_0000) }
}
