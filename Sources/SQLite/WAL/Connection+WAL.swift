import CSQLite

extension Connection {
    /// Pages in the file of the database, whatever the log says; nil when it cannot be known.
    package var filePages: UInt32? {
        var bytes: sqlite3_int64 = 0
        guard let index = LogIndex(self), let file = databaseFile, file.pointee.pMethods.pointee.xFileSize(file, &bytes) == SQLITE_OK,
            index.pageBytes > 0
        else { return nil }
        return UInt32(clamping: bytes / index.pageBytes)
    }

    /// Closing the connection does not move the log into the database.
    package func leaveLog() { _ = patina_sqlite3_db_config_flag(handle, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1) }

    /// From now on nothing is read from the log's file, which does not hold what was written to it: whatever this connection still reads is
    /// as it was written, and what it does not have fails.
    package func forsakeLogFile() { logWriter?.isLost = true }

    /// Commits the open transaction. Its pages reach the log in one piece, which they don't by any other way to commit.
    ///
    /// - Throws: an error that is not fatal only when no later opening can find the transaction.
    package func commit() throws(StoreError) {
        let log = logWriter
        log?.commitFrame = nil
        log?.isCommitting = true
        defer { log?.isCommitting = false }
        do throws(StoreError) {
            try statement(.commit).run()
        } catch {
            if !isInTransaction { log?.forget() }
            guard let log, let frame = log.commitFrame, !error.isFatal, !withdraw(frame, from: log) else { throw error }
            throw .sqlite(code: SQLITE_IOERR, message: "disk I/O error: \(error), and the log may have the commit all the same", sql: nil)
        }
    }

    /// A commit can fail when all of it is in the log: some file systems find no room only at the sync, and the log's index grows after
    /// that. SQLite merely does not count those frames, and would find them after a crash. Without the last one they are nothing.
    private func withdraw(_ frame: Int64, from log: LogWriter) -> Bool {
        // With the lock, because another program may write there next.
        guard (try? statement(.begin).run()) != nil else { return false }
        defer { rollBack() }
        return LogIndex(self).map { log.cut(at: frame, committed: $0.frames) } ?? false
    }

    /// Runs a part of the open transaction whose pages outgrow the cache, and writes them in large pieces as those of a commit are: the
    /// system takes a third of the time for those. Nothing is held back afterwards.
    ///
    /// `body` must throw at the first error of SQLite, and the transaction must be taken back then: pages may be lost.
    package func spillingTogether(_ body: () throws(StoreError) -> Void) throws(StoreError) {
        guard let log = logWriter else { return try body() }
        log.isCommitting = true
        defer {
            log.isCommitting = false
            log.forget()
        }
        try body()
        let code = log.flush()
        guard code != SQLITE_OK else { return }
        // The connection has no words for it: no statement has failed.
        let told = error(code, sql: nil).isOutOfSpace ? SQLITE_FULL : code
        throw .sqlite(code: told, message: String(cString: sqlite3_errstr(told)), sql: nil)
    }

    /// True when this connection has begun the log anew since it was asked last, be it in a transaction that was taken back.
    package func takeLogBeginning() -> Bool {
        guard let log = logWriter, log.hasBegun else { return false }
        log.hasBegun = false
        return true
    }

    /// For a checkpoint: the log is durable up to `end`, so that SQLite need not sync it again unless it goes on. Nil ends that.
    package func noteDurableLog(_ durable: (index: LogIndex, end: (salts: UInt64, frames: UInt32))?) { logWriter?.durable = durable }

    /// Nil where the log is written as SQLite does it.
    private var logWriter: LogWriter? { logFile.flatMap { LogWriter.behind($0) } }
}

extension LogIndex {
    /// Nil when the connection has not read yet, or its database is not in WAL mode.
    package init?(_ connection: Connection) {
        guard let file = connection.databaseFile, connection.logFile != nil else { return nil }
        self.init(databaseFile: file)
    }
}
