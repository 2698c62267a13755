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

    /// Saves what can be read beside the database, and fails.
    func rescueDatabase(_ path: String, isReplaced: Bool, _ loss: LogWatch.Loss?) -> StoreError {
        if loss == .content { connection.failWALReads() }
        let copy = KeptFiles.freeName(path, from: generation)
        let isWhole = isReplaced || loss != .content && logHasAllPages
        let fate: String
        do throws(StoreError) {
            // Reading behind the end of a file that was cut off would end the process.
            if !isReplaced { try connection.execute("PRAGMA mmap_size = 0") }
            try save(to: copy)
            fate =
                isWhole
                ? "all that it had is in \(copy): put that in its place, without files \(path)-wal and \(path)-shm, and start the agent "
                    + "again"
                : "what could still be read of it is in \(copy), whole if \"patina db check\" says so; the next start opens \(path) as "
                    + "it is now, and what that lacks comes back from the other nodes"
        } catch {
            fate = "and could not be saved to \(copy): \(error)"
        }
        if !isReplaced { forsakeLog(path) }
        if !isReplaced { connection.disableCheckpointOnClose() }
        let what = isReplaced ? "deleted or replaced" : "overwritten"
        return .corrupt(message: "\(path) was \(what) while the agent had it open; \(fate)")
    }

    /// The whole database with its identity, from the file that is open.
    private func save(to path: String) throws(StoreError) {
        DatabaseFiles.make(path, mode: connection.fileMode ?? 0o600)
        let copy = try Connection.beside(.file(path))
        do throws(StoreError) {
            defer { copy.close() }
            try PageCopy(from: connection, to: copy).run()
            copy.dropStatements()
            try copy.execute("PRAGMA journal_mode = DELETE")
        } catch {
            // A part of it is worth less than what it looks like.
            CopyFile.remove(path)
            throw error
        }
    }

    /// True when nothing is read from the database's file.
    private var logHasAllPages: Bool {
        guard let index = WALIndex(connection), let log = connection.logFile, index.frames >= index.pages else { return false }
        var isThere = [Bool](repeating: false, count: Int(index.pages) + 1)
        for frame in 0..<Int64(index.frames) {
            guard let page = WALHeader.readPage(log, ofFrame: frame, pageBytes: index.pageBytes) else { return false }
            if page <= index.pages { isThere[Int(page)] = true }
        }
        return isThere.dropFirst().allSatisfy(\.self)
    }

    /// Keeps the log from what is in the file now: read together, the two would be neither.
    private func forsakeLog(_ path: String) {
        guard let index = WALIndex(connection) else { return }
        let mark = LogMark(salts: index.salts, frames: index.frames, isWhole: true)
        if let reservation { _ = try? LogDamage.discardLog(connection, mark, reservation, of: path) }
        index.markBackfilled()
    }

    // MARK: The log

    /// Brings everything into the database's file, which needs no log then, and fails: opening the database again finds all of it.
    func rescueLog(_ loss: LogWatch.Loss, _ path: String) -> StoreError {
        let what = loss == .name ? "was deleted or replaced" : "was cut short or overwritten"
        let fate: String
        do throws(StoreError) {
            // The newest pages may be in this connection's memory, and nowhere else.
            if loss == .content { connection.failWALReads() }
            if loss == .name, try moveWholeLog() {
                if files.isLogInPlace == false { try KeptFiles.moveLog(of: path) }
            } else {
                try replaceFile(path)
            }
            fate = "all that was written is in \(path): start the agent again"
        } catch {
            fate = "what was written last cannot be saved (\(error)), and comes back from the other nodes as far as they have it"
        }
        files.pages?.stopMoving()
        connection.disableCheckpointOnClose()
        return .corrupt(message: "the write-ahead log of \(path) (\(path)-wal or -shm) \(what) while the agent had it open; \(fate)")
    }

    /// False when a reader needs pages as they were.
    private func moveWholeLog() throws(StoreError) -> Bool {
        _ = try connection.checkpoint(noting: reservation, index: WALIndex(connection), synchronous, files.pages)
        if let index = WALIndex(connection), index.backfilled < index.frames {
            // Waits for readers as long as a transaction waits for a lock.
            sqlite3_wal_checkpoint_v2(connection.handle, nil, SQLITE_CHECKPOINT_FULL, nil, nil)
        }
        guard let index = WALIndex(connection), index.backfilled == index.frames else { return false }
        try connection.sync(connection.databaseFile)
        return true
    }

    /// Puts a whole copy in the place of the database's file. Whoever has that open goes on reading the old one.
    private func replaceFile(_ path: String) throws(StoreError) {
        files.pages?.stopMoving()
        let copy = KeptFiles.freeName(path, from: generation)
        try save(to: copy)
        // The copy must never be read with a log that is not its own.
        if files.isLogInPlace == true { CopyFile.removeLog(of: path) } else { try KeptFiles.moveLog(of: path) }
        do { try CopyFile.rename(copy, to: path, replacing: true) } catch {
            throw .sqlite(code: SQLITE_CANTOPEN, message: "all of it is in \(copy), but \(error)", sql: nil)
        }
    }
}
