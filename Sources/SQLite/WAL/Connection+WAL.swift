import CSQLite

/// Controls how a connection writes and checkpoints its WAL.
extension Connection {
    /// The size of the database file in pages, ignoring the WAL; nil if it is unknown.
    package var filePages: UInt32? {
        var bytes: sqlite3_int64 = 0
        guard let index = WALIndex(self), let file = databaseFile, file.pointee.pMethods.pointee.xFileSize(file, &bytes) == SQLITE_OK,
            index.pageBytes > 0
        else { return nil }
        return UInt32(clamping: bytes / index.pageBytes)
    }

    /// Keeps SQLite from checkpointing when the connection closes.
    package func disableCheckpointOnClose() { _ = patina_sqlite3_db_config_flag(handle, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1) }

    /// Makes all further reads of the WAL file fail, after it was damaged externally. The connection then returns correct data or an error.
    package func failWALReads() { walWriter?.isLost = true }

    /// Commits the open transaction with coalesced WAL writes. A COMMIT that is run any other way is not coalesced.
    ///
    /// - Throws: a non-fatal error only if the transaction cannot reappear when the database is next opened.
    package func commit() throws(StoreError) {
        let log = walWriter
        log?.commitFrame = nil
        log?.isCommitting = true
        defer { log?.isCommitting = false }
        do throws(StoreError) {
            try statement(.commit).run()
        } catch {
            if !isInTransaction { log?.forget() }
            guard let log, let frame = log.commitFrame, !error.isFatal, !withdraw(frame, from: log) else { throw error }
            throw .sqlite(
                code: SQLITE_IOERR, message: "disk I/O error: \(error); the transaction may still be committed in the WAL", sql: nil)
        }
    }

    /// Removes a failed commit from the WAL. A commit can fail after all its frames are written: some file systems report ENOSPC only at
    /// the sync, and the WAL index grows afterwards. SQLite ignores those frames, but would recover them after a crash unless the commit
    /// frame is gone.
    private func withdraw(_ frame: Int64, from log: WALWriter) -> Bool {
        // The write lock is needed because another process may write at that offset next.
        guard (try? statement(.begin).run()) != nil else { return false }
        defer { rollBack() }
        return WALIndex(self).map { log.cut(at: frame, committed: $0.frames) } ?? false
    }

    /// Runs a part of the open transaction that overflows the page cache, and coalesces the spilled pages like those of a commit. That
    /// takes a third of the system time. Nothing stays buffered afterwards.
    ///
    /// `body` must throw at SQLite's first error, and the caller must then roll back, because pages may have been lost.
    package func coalescingSpills(_ body: () throws(StoreError) -> Void) throws(StoreError) {
        guard let log = walWriter else { return try body() }
        log.isCommitting = true
        defer {
            log.isCommitting = false
            log.forget()
        }
        try body()
        let code = log.flush()
        guard code != SQLITE_OK else { return }
        // No statement failed, so the connection has no error message.
        let reported = error(code, sql: nil).isOutOfSpace ? SQLITE_FULL : code
        throw .sqlite(code: reported, message: String(cString: sqlite3_errstr(reported)), sql: nil)
    }

    /// True if this connection has reset the WAL since the last call, even in a transaction that was rolled back.
    package func takeWALReset() -> Bool {
        guard let log = walWriter, log.wasReset else { return false }
        log.wasReset = false
        return true
    }

    /// For a checkpoint: records that the WAL is durable up to `end`, so that it is not synced again unless it has grown. Nil clears this.
    package func noteDurableWAL(_ durable: (index: WALIndex, end: (salts: UInt64, frames: UInt32))?) { walWriter?.durable = durable }

    /// Nil if the connection does not use `WALWriterVFS`.
    private var walWriter: WALWriter? { logFile.flatMap { WALWriter.behind($0) } }
}

extension WALIndex {
    /// Nil when the connection has not read yet, or its database is not in WAL mode.
    package init?(_ connection: Connection) {
        guard let file = connection.databaseFile, connection.logFile != nil else { return nil }
        self.init(databaseFile: file)
    }
}
