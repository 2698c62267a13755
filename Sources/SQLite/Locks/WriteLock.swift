import CSQLite
import Glibc

/// Blocks all changes to a database's files, including an agent's, by holding SQLite's write and checkpoint locks. Readers continue.
///
/// A blocked writer fails after five seconds, as it would behind any other writer. The kernel releases the locks when the process exits.
package final class WriteLock {
    private let connection: Connection
    /// False for a database without a write-ahead log, such as a backup.
    private var holdsCheckpoints = false

    /// SQLite's WAL_CKPT_LOCK, which a checkpoint holds.
    private static let checkpointLock: CInt = 1
    private static let busyMilliseconds: Int32 = 30_000
    private static let pauseMilliseconds: UInt32 = 10

    /// Waits up to 30 seconds for a running transaction, and as long for a checkpoint. Throws if the database is missing or read-only, or
    /// on timeout.
    package init(path: String) throws(StoreError) {
        if let reason = DatabaseFiles.absence(of: path) { throw .sqlite(code: SQLITE_CANTOPEN, message: reason, sql: nil) }
        connection = try Connection(.file(DatabaseFiles.resolved(path)), readOnly: false, userStatementLimit: 0)
        // Closing must not change the files, even if this is the last connection.
        connection.disableCheckpointOnClose()
        guard sqlite3_db_readonly(connection.handle, "main") == 0 else {
            throw .sqlite(code: SQLITE_READONLY, message: "locking the file requires write permission", sql: nil)
        }
        sqlite3_busy_timeout(connection.handle, Self.busyMilliseconds)
        try connection.execute("BEGIN IMMEDIATE")
        guard try connection.integer("SELECT journal_mode = 'wal' FROM pragma_journal_mode") == 1 else { return }
        for _ in 0..<UInt32(Self.busyMilliseconds) / Self.pauseMilliseconds {
            holdsCheckpoints = setCheckpointLock(SQLITE_SHM_LOCK)
            if holdsCheckpoints { return }
            usleep(Self.pauseMilliseconds * 1_000)
        }
        throw .busy(message: "timed out waiting for another process to finish a WAL checkpoint")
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
