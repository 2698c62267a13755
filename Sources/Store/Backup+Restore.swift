import CSQLite
import PatinaCore

/// Restores a database file from a backup.
extension Backup {
    /// Replaces a database with a backup, which is left unchanged. No agent may have the database open. A damaged backup is refused with
    /// `BackupError.unusable` before anything is replaced.
    ///
    /// The database's idempotency keys are kept. Programs that are reading it see the old rows until the restored ones are committed
    /// atomically. If the restore is interrupted, the database is either unchanged or fully restored.
    public static func restore(
        _ backup: String, to database: String, as identity: Identity, progressed: (CopyProgress) -> Void = { _ in }
    ) throws(BackupError) -> Restoration {
        guard FileOperations.size(backup) != nil else { throw FileOperations.failure(backup) }
        guard !FileOperations.isSame(backup, database) else { throw .sameFile(path: backup) }
        let lock: DatabaseLock?
        let database = DatabaseFiles.resolved(database)
        do { lock = try DatabaseLock(path: database) } catch { throw .running(database: database) }
        return try withExtendedLifetime(lock) { () throws(BackupError) in
            let before = FileOperations.size(database)
            let given = try chosen(identity, before ?? 0 > 0 ? .file(database) : nil, named: database)
            let partial = database + ".restoring"
            guard !["", importedSuffix, BackupValidation.suffix].contains(where: { FileOperations.isSame(backup, partial + $0) }) else {
                throw .unusable(
                    path: backup,
                    reason: "this path is used for a restore's temporary copy, and an interrupted restore may have left the file: "
                        + "rename it first")
            }
            FileOperations.remove(partial)
            var keyFailure: StoreError?
            do throws(BackupError) {
                do throws(BackupError) {
                    try copy(backup: backup, to: partial, progressed)
                    try inStore { () throws(StoreError) in try BackupValidation.run(partial) }
                } catch {
                    if case .store(.corrupt(let reason)) = error { throw .unusable(path: backup, reason: reason) }
                    throw error
                }
                if let given { try give(given, to: .file(partial)) }
                if before ?? 0 > 0 {
                    keyFailure = try keepKeys(of: .file(database), in: .file(partial))
                    try replacePages(of: .file(database), by: .file(partial), progressed)
                    FileOperations.remove(partial)
                } else {
                    // A leftover WAL belongs to another database.
                    try inStore { () throws(StoreError) in _ = try KeptFiles.moveLog(of: database) }
                    FileOperations.remove(database)
                    try FileOperations.rename(partial, to: database, replacing: true)
                    DatabaseFiles.inheritDirectoryOwner(database)
                }
            } catch {
                FileOperations.remove(partial)
                throw error
            }
            return Restoration(
                bytesBefore: before, bytes: FileOperations.size(database) ?? 0, actor: given?.actor, keyFailure: keyFailure?.description)
        }
    }

    /// The steps of `restore` that need no file system, for a database on a simulated disk. They change the backup.
    package static func restore(consuming backup: StoreLocation, to database: StoreLocation, as identity: Identity) throws(BackupError) {
        if let given = try chosen(identity, database, named: "\(database)") { try give(given, to: backup) }
        _ = try keepKeys(of: database, in: backup)
        try replacePages(of: database, by: backup) { _ in }
    }

    /// Whether a query finds a row in a restored database. False also when the database lacks the table.
    package static func hasRows(in database: String, of query: String) -> Bool {
        guard let connection = try? Connection.beside(.file(database)) else { return false }
        defer { connection.close() }
        return (try? connection.integer("SELECT EXISTS (\(query))")) == 1
    }

    private static let importedSuffix = "-imported"

    /// Copies the backup. One that Corrosion wrote is imported first, beside the copy.
    private static func copy(backup: String, to path: String, _ progressed: (CopyProgress) -> Void) throws(BackupError) {
        let imported = path + importedSuffix
        func clear() {
            FileOperations.remove(imported)
            FileOperations.remove(imported + ".lock")
        }
        clear()
        defer { clear() }
        let source = try inStore { () throws(StoreError) in
            let connection = try Connection(.file(backup), readOnly: true, userStatementLimit: 0)
            defer { connection.close() }
            sqlite3_busy_timeout(connection.handle, busyMilliseconds)
            try connection.checkLogPageSize()
            guard try DatabaseOrigin(connection) == .corrosion else { return backup }
            connection.close()
            _ = try CorrosionImport.run(backup, to: imported, ImportSettings())
            return imported
        }
        try copy(.file(source), to: .file(path), progressed)
    }

    private static func chosen(
        _ identity: Identity, _ database: StoreLocation?, named name: String
    ) throws(BackupError) -> (actor: ActorID, generation: UInt64)? {
        func current() throws(BackupError) -> (actor: ActorID, generation: UInt64)? {
            guard let database else { return nil }
            return try inStore { () throws(StoreError) in
                let connection = try Connection(database, readOnly: true, userStatementLimit: 0)
                defer { connection.close() }
                return try BackupIdentity.read(connection)
            }
        }
        switch identity {
        case .fresh: return nil
        case .ofDatabase:
            guard let found = try current() else { throw .noIdentity(database: name) }
            return found
        case .actor(let actor):
            // The actor must not return to a generation that its peers have seen. An unreadable database provides none.
            let found = try? current()
            return (actor, found.map { $0.actor == actor ? $0.generation : 0 } ?? 0)
        }
    }

    private static func give(_ identity: (actor: ActorID, generation: UInt64), to backup: StoreLocation) throws(BackupError) {
        try inStore { () throws(StoreError) in
            let copy = try Connection(backup, readOnly: false, userStatementLimit: 0)
            defer { copy.close() }
            try BackupIdentity(connection: copy).give(identity.actor, generation: identity.generation, isRestored: true)
            // On a new disk, nothing else shows that the backup's mark is outdated.
            try SyncMark.restored.write(copy)
        }
    }

    /// Copies the idempotency keys of the database into the backup that replaces it, because their writes come back from the peers.
    ///
    /// - Returns: the error that kept some of them from being read.
    private static func keepKeys(of database: StoreLocation, in backup: StoreLocation) throws(BackupError) -> StoreError? {
        let replaced: Connection
        do throws(StoreError) { replaced = try Connection(database, readOnly: true, userStatementLimit: 0) } catch { return error }
        defer { replaced.close() }
        sqlite3_busy_timeout(replaced.handle, busyMilliseconds)
        let actor: ActorID
        do throws(StoreError) {
            guard try DatabaseOrigin(replaced) == .patina else { return nil }
            // A restored database that was never opened has no actor, but each of its entries names one.
            actor = try BackupIdentity.read(replaced)?.actor ?? ActorID(high: 0, low: 0)
        } catch {
            return error
        }
        return try inStore { () throws(StoreError) in
            let copy = try Connection(backup, readOnly: false, userStatementLimit: 0)
            defer { copy.close() }
            try copy.execute("BEGIN IMMEDIATE")
            let failure = try RequestLog(connection: copy).takeEntries(of: RequestLog(connection: replaced), writtenBy: actor)
            try copy.execute("COMMIT")
            return failure
        }
    }

    private static func replacePages(
        of database: StoreLocation, by backup: StoreLocation, _ progressed: (CopyProgress) -> Void
    ) throws(BackupError) {
        try inStore { () throws(StoreError) in
            let source = try Connection(backup, readOnly: true, userStatementLimit: 0)
            defer { source.close() }
            let destination = try Connection(database, readOnly: false, userStatementLimit: 0)
            defer { destination.close() }
            let lock = try FileLock(destination)
            defer { lock?.release() }
            sqlite3_busy_timeout(destination.handle, busyMilliseconds)
            try destination.execute("PRAGMA journal_mode = WAL")
            try destination.execute("PRAGMA synchronous = FULL")
            try PageCopy(from: source, to: destination).run(progressed)
            // Readers of the old rows may block the truncation. The agent then does it later.
            sqlite3_busy_timeout(destination.handle, 0)
            try? destination.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        }
    }
}
