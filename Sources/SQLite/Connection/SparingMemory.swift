import Glibc

extension Connection {
    /// What this connection keeps of pages, and of a sort, while `sparingMemory` runs something.
    private static let littleCacheKiB: Int64 = 32 << 10

    /// Runs what may write or sort a whole table, in memory that does not grow with the table: changed pages go to the log before the
    /// transaction ends, and sorts to files. Where there is no place for such files, or too little, sorts are kept in memory.
    ///
    /// To be called outside of a transaction. The connection's temporary tables and triggers are gone afterwards.
    ///
    /// - Parameter orFails: nothing is sorted in memory then.
    package func sparingMemory<Result>(orFails: Bool = false, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        let cache = try integer("PRAGMA cache_size")
        func run(_ storage: String) throws(StoreError) -> Result {
            defer {
                // None of these can fail for want of anything.
                for setting in ["temp_store = MEMORY", "cache_size = \(cache)"] { try? execute("PRAGMA \(setting)") }
            }
            try execute("PRAGMA temp_store = \(storage)")
            // Positive numbers count pages.
            if !(-Self.littleCacheKiB...0).contains(cache) { try execute("PRAGMA cache_size = -\(Self.littleCacheKiB)") }
            return try body()
        }
        if orFails { return try run("FILE") }
        guard hasTemporaryFiles else { return try run("MEMORY") }
        do throws(StoreError) { return try run("FILE") } catch {
            // What a temporary file lacks is told as `busy`. Of which disk is full SQLite does not say.
            let mayBeOfFiles = if case .busy = error { true } else { error.isOutOfSpace }
            guard mayBeOfFiles else { throw error }
            return try run("MEMORY")
        }
    }

    /// Whether there is any place for temporary files: that beside the database counts, too.
    private var hasTemporaryFiles: Bool {
        guard let opened = TemporaryFiles.open() else {
            // Nobody asked for it.
            _ = TemporaryFiles.takeRefusal()
            return false
        }
        Glibc.close(opened.descriptor)
        return true
    }
}
