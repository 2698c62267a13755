/// Returns free pages to the file system, in short steps.
enum Vacuum {
    /// The free pages that are kept for reuse, and the pages that one step releases.
    static var keptPages: Int64 { 256 }
    static var stepPages: Int64 { 64 }

    /// Returns true if more pages can be released.
    static func step(_ connection: Connection) throws(StoreError) -> Bool {
        let free = try connection.integer("PRAGMA freelist_count")
        guard free > keptPages else { return false }
        try connection.execute("PRAGMA incremental_vacuum(\(min(free - keptPages, stepPages)))")
        // A database that Patina did not create may lack incremental vacuum.
        let left = try connection.integer("PRAGMA freelist_count")
        return left < free && left > keptPages
    }
}
