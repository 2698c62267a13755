import CSQLite

/// Turns off the optimizations of SQLite's query planner that give wrong results.
enum FaultyOptimizations {
    /// `SQLITE_IndexedExpr` reads the value of an expression or a virtual column from an index. For the unmatched rows of a right or full
    /// join, it reads the value of another row. Without it, indexes still serve searches and sorting.
    private static let indexedExpressions: UInt32 = 0x0100_0000
    /// From the version that added the optimization to one that is known to be correct. The bit is internal to SQLite, so it must not be
    /// set in unknown versions.
    private static let affectedVersions: Range<Int32> = 3_040_000..<3_053_004

    static func disable(on handle: OpaquePointer) {
        if affectedVersions.contains(sqlite3_libversion_number()) { patina_sqlite3_disable_optimizations(handle, indexedExpressions) }
    }
}
