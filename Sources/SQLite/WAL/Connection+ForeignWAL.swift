import CSQLite

/// Validates the WAL of a database that another program wrote.
extension Connection {
    /// Refuses a database whose write-ahead log has another page size. Call this before anything else is read from a file that Patina may
    /// not have written.
    ///
    /// SQLite before 3.54 fills only the start of a page from such a log, and returns whatever was in its memory as the rest
    /// (CVE-2026-119375). The page size is the one that SQLite has settled on, because a first page in the log overrides the file's header.
    package func checkLogPageSize() throws(StoreError) {
        func mismatch() throws(StoreError) -> StoreError? {
            guard let log = logFile, let logBytes = WALHeader.readPageBytes(log, nil) else { return nil }
            let pageBytes = try integer("PRAGMA page_size")
            guard logBytes != pageBytes else { return nil }
            disableCheckpointOnClose()
            return .corrupt(
                message: "\(name): its write-ahead log has pages of \(logBytes) bytes and the database of \(pageBytes) bytes, so the "
                    + "log belongs to another database. Move \(name)-wal away to use the database without it")
        }
        // Opens the log and reads the database header, but not the schema.
        do throws(StoreError) { _ = try integer("PRAGMA schema_version") } catch { throw (try? mismatch()) ?? error }
        if let error = try mismatch() { throw error }
    }
}
