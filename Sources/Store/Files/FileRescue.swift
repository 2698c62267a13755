import CSQLite

/// Saves as much as possible when another process has deleted, replaced or overwritten the files of an open database.
///
/// The store cannot continue afterwards. Each entry point returns the fatal error, which tells the operator where the data is.
struct FileRescue {
    let connection: Connection
    let files: FileGuard
    let reservation: ReservationFile?
    let synchronous: Synchronous
    let generation: UInt64

    /// Saves what can still be read to a new file beside the database.
    func rescueDatabase(_ path: String, isReplaced: Bool, _ loss: LogWatch.Loss?) -> StoreError {
        if loss == .content { connection.failWALReads() }
        let copy = KeptFiles.freeName(path, from: generation)
        let isWhole = isReplaced || loss != .content && logHasAllPages
        let fate: String
        do throws(StoreError) {
            // Reading mapped memory beyond the end of a truncated file would crash the process.
            if !isReplaced { try connection.execute("PRAGMA mmap_size = 0") }
            try save(to: copy)
            fate =
                isWhole
                ? "all of its data is saved in \(copy): move that file to \(path), remove \(path)-wal and \(path)-shm, and start "
                    + "the agent again"
                : "the data that could still be read is saved in \(copy) (check it with \"patina debug db check\"); the next start "
                    + "opens \(path) as it is now, and fetches missing data from the other nodes"
        } catch {
            fate = "its data could not be saved to \(copy): \(error)"
        }
        if !isReplaced { discardStaleLog(path) }
        if !isReplaced { connection.disableCheckpointOnClose() }
        let what = isReplaced ? "deleted or replaced" : "overwritten"
        return .corrupt(message: "\(path) was \(what) while the agent had it open; \(fate)")
    }

    /// Copies the whole open database, including its identity.
    private func save(to path: String) throws(StoreError) {
        DatabaseFiles.make(path, mode: connection.fileMode ?? 0o600)
        let copy = try Connection.beside(.file(path))
        do throws(StoreError) {
            defer { copy.close() }
            try PageCopy(from: connection, to: copy).run()
            copy.dropStatements()
            try copy.execute("PRAGMA journal_mode = DELETE")
        } catch {
            // A partial copy could be mistaken for a complete one.
            FileOperations.remove(path)
            throw error
        }
    }

    /// True when the WAL has every page, so that nothing is read from the database file.
    private var logHasAllPages: Bool {
        guard let index = WALIndex(connection), let log = connection.logFile, index.frames >= index.pages else { return false }
        var isThere = [Bool](repeating: false, count: Int(index.pages) + 1)
        for frame in 0..<Int64(index.frames) {
            guard let page = WALHeader.readPage(log, ofFrame: frame, pageBytes: index.pageBytes) else { return false }
            if page <= index.pages { isThere[Int(page)] = true }
        }
        return isThere.dropFirst().allSatisfy(\.self)
    }

    /// Discards the WAL, which would corrupt the file's new content if the two were read together.
    private func discardStaleLog(_ path: String) {
        guard let index = WALIndex(connection) else { return }
        let mark = LogMark(salts: index.salts, frames: index.frames, isWhole: true)
        if let reservation { _ = try? LogDamage.discardLog(connection, mark, reservation, of: path) }
        index.markBackfilled()
    }

    // MARK: The WAL

    /// Writes all data into the database file, so that the next start finds it without the WAL.
    func rescueLog(_ loss: LogWatch.Loss, _ path: String) -> StoreError {
        let what = loss == .name ? "was deleted or replaced" : "was truncated or overwritten"
        let fate: String
        do throws(StoreError) {
            // The newest pages may exist only in this connection's cache.
            if loss == .content { connection.failWALReads() }
            if loss == .name, try checkpointFully() {
                if files.isLogInPlace == false { try KeptFiles.moveLog(of: path) }
            } else {
                try replaceFile(path)
            }
            fate = "all data is saved in \(path): start the agent again"
        } catch {
            fate = "the latest writes cannot be saved (\(error)); the next start fetches those that other nodes have"
        }
        files.pages?.stopCheckpoints()
        connection.disableCheckpointOnClose()
        return .corrupt(message: "the write-ahead log of \(path) (\(path)-wal or -shm) \(what) while the agent had it open; \(fate)")
    }

    /// Returns false when a reader blocks a complete checkpoint.
    private func checkpointFully() throws(StoreError) -> Bool {
        _ = try connection.checkpoint(noting: reservation, index: WALIndex(connection), synchronous, files.pages)
        if let index = WALIndex(connection), index.backfilled < index.frames {
            // This waits for readers, up to the busy timeout.
            sqlite3_wal_checkpoint_v2(connection.handle, nil, SQLITE_CHECKPOINT_FULL, nil, nil)
        }
        guard let index = WALIndex(connection), index.backfilled == index.frames else { return false }
        try connection.sync(connection.databaseFile)
        return true
    }

    /// Replaces the database file with a complete copy. Processes that have it open keep reading the old file.
    private func replaceFile(_ path: String) throws(StoreError) {
        files.pages?.stopCheckpoints()
        let copy = KeptFiles.freeName(path, from: generation)
        try save(to: copy)
        // The copy must never be opened with the old WAL.
        if files.isLogInPlace == true { FileOperations.removeLog(of: path) } else { try KeptFiles.moveLog(of: path) }
        do { try FileOperations.rename(copy, to: path, replacing: true) } catch {
            throw .sqlite(code: SQLITE_CANTOPEN, message: "all data is in \(copy), but \(error)", sql: nil)
        }
    }
}
