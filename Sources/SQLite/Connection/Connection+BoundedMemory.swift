import Glibc

/// Runs work that may touch a whole table with a small page cache and sort buffer.
extension Connection {
    /// The size of the page cache and sort buffer during `sparingMemory`.
    private static let smallCacheKiB: Int64 = 32 << 10

    /// Runs work that may write or sort a whole table, in memory that does not grow with the table: changed pages spill to the WAL, and
    /// sorts to temporary files. If those files are unavailable or run out of space, the sorts are retried in memory.
    ///
    /// Call this outside a transaction. It drops the connection's temporary tables and triggers.
    ///
    /// - Parameter orFails: true to fail instead of sorting in memory.
    package func sparingMemory<Result>(orFails: Bool = false, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        let cache = try integer("PRAGMA cache_size")
        func run(_ storage: String) throws(StoreError) -> Result {
            defer {
                // These settings need no resources, so they cannot fail.
                for setting in ["temp_store = MEMORY", "cache_size = \(cache)"] { try? execute("PRAGMA \(setting)") }
            }
            try execute("PRAGMA temp_store = \(storage)")
            // Positive numbers count pages.
            if !(-Self.smallCacheKiB...0).contains(cache) { try execute("PRAGMA cache_size = -\(Self.smallCacheKiB)") }
            return try body()
        }
        if orFails { return try run("FILE") }
        guard hasTemporaryFiles else { return try run("MEMORY") }
        do throws(StoreError) { return try run("FILE") } catch {
            // A failed temporary file is reported as `busy`. SQLite does not report which disk is full.
            let mayBeOfFiles = if case .busy = error { true } else { error.isOutOfSpace }
            guard mayBeOfFiles else { throw error }
            return try run("MEMORY")
        }
    }

    /// Whether a temporary file can be created anywhere, including the database's directory.
    private var hasTemporaryFiles: Bool {
        guard let opened = TemporaryFiles.open() else {
            // Discards the recorded failure, which belongs to no statement.
            _ = TemporaryFiles.takeRefusal()
            return false
        }
        Glibc.close(opened.descriptor)
        return true
    }
}
