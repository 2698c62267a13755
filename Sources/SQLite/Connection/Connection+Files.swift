import CSQLite

/// Direct access to the database and WAL files that SQLite has open.
extension Connection {
    /// The file of the database, as its VFS opened it.
    package var databaseFile: UnsafeMutablePointer<sqlite3_file>? { file(SQLITE_FCNTL_FILE_POINTER) }

    /// The WAL file; nil if there is none or the connection has not read yet.
    package var logFile: UnsafeMutablePointer<sqlite3_file>? { file(SQLITE_FCNTL_JOURNAL_POINTER) }

    private func file(_ which: Int32) -> UnsafeMutablePointer<sqlite3_file>? {
        var found: UnsafeMutablePointer<sqlite3_file>?
        // A nil name selects the main database without a string comparison.
        guard sqlite3_file_control(handle, nil, which, &found) == SQLITE_OK, found?.pointee.pMethods != nil else { return nil }
        return found
    }

    /// Syncs one of this connection's files to disk.
    package func sync(_ file: UnsafeMutablePointer<sqlite3_file>?) throws(StoreError) {
        guard let file else { return }
        let code = file.pointee.pMethods.pointee.xSync(file, SQLITE_SYNC_NORMAL)
        guard code == SQLITE_OK else {
            let reason = sqlite3_errstr(code).map { String(cString: $0) } ?? "error \(code)"
            throw .sqlite(code: code, message: "\(name): fsync failed: \(reason)", sql: nil)
        }
    }
}
