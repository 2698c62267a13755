import CSQLite

/// The library as a whole, which this process may share with others.
package enum SQLiteLibrary {
    /// False when somebody has used SQLite in this process before: then it goes on counting.
    private static let countsNothing = patina_sqlite3_config_memstatus(0) == SQLITE_OK

    /// The version of the library in use, such as `3.40.1`.
    package static var version: String { String(cString: sqlite3_libversion()) }

    /// Tells SQLite not to count the memory that it uses, which takes a lock for each piece: threads stand in line for it. To be called
    /// before anything of SQLite's is, the look for a VFS included.
    package static func prepare() { _ = countsNothing }
}
