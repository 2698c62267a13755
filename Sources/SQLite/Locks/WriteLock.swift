import CSQLite
import Glibc

/// Keeps everybody from changing a database's files, an agent included, by SQLite's own locks. Readers go on.
///
/// A writer that has waited for five seconds fails as it does behind any other writer. The system gives the locks back however the
/// process ends.
package final class WriteLock {
    private let connection: Connection
    /// False for a database without a write-ahead log, such as a backup.
    private var holdsCheckpoints = false

    /// WAL_CKPT_LOCK of SQLite's format: whoever moves pages of the log into the database holds it.
    private static let checkpointLock: CInt = 1
    private static let busyMilliseconds: Int32 = 30_000
    private static let pauseMilliseconds: UInt32 = 10

    /// Waits up to 30 seconds for a transaction that is under way, and as long for a checkpoint. Throws when there is no such database, it
    /// may not be written, or the time is over.
    package init(path: String) throws(StoreError) {
        if let reason = DatabaseFiles.absence(of: path) { throw .sqlite(code: SQLITE_CANTOPEN, message: reason, sql: nil) }
        connection = try Connection(.file(DatabaseFiles.resolved(path)), readOnly: false, userStatementLimit: 0)
        // The files are to be the same afterwards, also where nobody else has them open.
        connection.leaveLog()
        guard sqlite3_db_readonly(connection.handle, "main") == 0 else {
            throw .sqlite(code: SQLITE_READONLY, message: "only who may write the file can lock it", sql: nil)
        }
        sqlite3_busy_timeout(connection.handle, Self.busyMilliseconds)
        try connection.execute("BEGIN IMMEDIATE")
        guard try connection.integer("SELECT journal_mode = 'wal' FROM pragma_journal_mode") == 1 else { return }
        for _ in 0..<UInt32(Self.busyMilliseconds) / Self.pauseMilliseconds {
            holdsCheckpoints = setCheckpointLock(SQLITE_SHM_LOCK)
            if holdsCheckpoints { return }
            usleep(Self.pauseMilliseconds * 1_000)
        }
        throw .busy(message: "another program moves the write-ahead log into the database, and does not come to an end")
    }

    deinit { release() }

    /// May be called twice.
    package func release() {
        if holdsCheckpoints { _ = setCheckpointLock(SQLITE_SHM_UNLOCK) }
        holdsCheckpoints = false
        connection.close()
    }

    private func setCheckpointLock(_ action: CInt) -> Bool {
        guard let file = connection.databaseFile else { return false }
        return file.pointee.pMethods.pointee.xShmLock(file, Self.checkpointLock, 1, action | SQLITE_SHM_EXCLUSIVE) == SQLITE_OK
    }
}
