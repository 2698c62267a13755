import CSQLite
import Glibc
import PatinaCore

/// Imports a Corrosion database with its replication history. `docs/guides/existing-databases.md` lists the guarantees.
///
/// The conversion runs on a working copy, `PATH.importing`. Once complete, the copy is renamed, or replaces the content of the database in
/// one transaction. A failure or crash before that leaves Corrosion's database unchanged, and the next attempt starts over.
package enum CorrosionImport {
    /// The path at which an in-place import keeps Corrosion's original database.
    package static func keptPath(of database: String) -> String { DatabaseFiles.resolved(database) + ".corrosion" }

    /// Whether `run` would import the file in place.
    package static func isInPlace(_ source: String, _ database: String) -> Bool { FileOperations.isSame(source, database) }

    /// A dry run: reports what an import would do, and throws the errors that it would throw. It changes neither the file nor its WAL.
    ///
    /// This process must not have the file open.
    /// - Parameter database: the destination, if known.
    package static func survey(_ source: String, to database: String?, _ settings: ImportSettings) throws(StoreError) -> CorrosionSurvey {
        let source = DatabaseFiles.resolved(source)
        let connection = try openUntouched(source)
        defer { connection.close() }
        if let database, !isInPlace(source, database) { try checkFree(database) }
        let survey = try CorrosionSurvey(connection, path: source, settings, ImportProgress(settings.log))
        try checkFreeSpace(for: survey, beside: database ?? source)
        return survey
    }

    /// Imports `source` into `database` and leaves `source` unchanged. If both are the same file, the original is kept at `keptPath(of:)`.
    ///
    /// This process must not have either file open.
    package static func run(_ source: String, to database: String, _ settings: ImportSettings) throws(StoreError) -> CorrosionSurvey {
        let (source, database) = (DatabaseFiles.resolved(source), DatabaseFiles.resolved(database))
        let original = try openUntouched(source)
        defer { original.close() }
        let isInPlace = isInPlace(source, database)
        if !isInPlace { try checkFree(database) }
        let lock = try DatabaseLock(path: database)
        defer {
            DatabaseFiles.inheritDirectoryOwner(isInPlace ? database + ".lock" : database)
            withExtendedLifetime(lock) {}
        }
        if isInPlace {
            original.close()
            let connection = try Connection.beside(.file(source))
            defer { connection.close() }
            connection.disableCheckpointOnClose()
            return try takeOver(connection, path: source, settings)
        }
        removeWork(of: database)
        let progress = ImportProgress(settings.log)
        let survey = try CorrosionSurvey(original, path: source, settings, progress)
        try announce(survey, to: database, settings)
        let copy = workingPath(of: database)
        defer { removeWork(of: database) }
        try convert(original, survey, into: copy, progress)
        try checkFree(database)
        // A WAL at the destination belongs to some other database.
        try KeptFiles.moveLog(of: database)
        try rename(copy, to: database)
        return survey
    }

    /// The reason why an agent cannot import the history and adopts only the rows; nil if no reason is known.
    static func reasonToSkipHistory(_ connection: Connection, path: String) throws(StoreError) -> String? {
        try checkStopped(connection, path)
        if try CorrosionLayout.isTooOld(connection) { return "its cr-sqlite is older than 0.16" }
        removeWork(of: path)
        // An import with history was started earlier, so the operator expects the history to be kept.
        guard FileOperations.size(keptPath(of: path)) == nil else { return nil }
        let bytes = try connection.integer("PRAGMA page_count") * connection.integer("PRAGMA page_size")
        let (needed, free) = (CorrosionSurvey.bytesNeeded(for: bytes), try freeBytes(beside: path))
        return free < needed ? "that needs \(needed) bytes of disk space, and \(free) are free" : nil
    }

    /// Imports a connection's database in place, which preserves the file's owner, permissions and links.
    static func takeOver(_ connection: Connection, path: String, _ settings: ImportSettings) throws(StoreError) -> CorrosionSurvey {
        let progress = ImportProgress(settings.log)
        try checkStopped(connection, path)
        removeWork(of: path)
        let state = try connection.integer("PRAGMA data_version")
        let survey = try CorrosionSurvey(connection, path: path, settings, progress)
        try announce(survey, to: path, settings)
        let (copy, kept) = (workingPath(of: path), keptPath(of: path))
        settings.log("Corrosion cannot open the file after the import; the original is kept as \(kept)")
        let partial = partialPath(of: path)
        defer { removeWork(of: path) }
        try convert(connection, survey, into: copy, progress)
        try copyPages(of: connection, to: partial, like: path, progress)
        try checkStopped(connection, path)
        guard try connection.integer("PRAGMA data_version") == state else {
            throw .busy(
                message: "\(path): another process wrote to this Corrosion database during the import; nothing was changed. Stop "
                    + "Corrosion and any other writer, then try again")
        }
        // An existing file comes from an earlier import, or from one interrupted at this point. Only the operator can tell which, so it is
        // kept.
        if FileOperations.size(kept) != nil { try rename(kept, to: KeptFiles.freeName(kept)) }
        try rename(partial, to: kept)
        DatabaseFiles.inheritDirectoryOwner(kept)
        let converted = try Connection(.file(copy), readOnly: true, userStatementLimit: 0)
        defer { converted.close() }
        try connection.execute("PRAGMA synchronous = FULL")
        try PageCopy(from: converted, to: connection).run { progress.report("replacing the database: \($0.done) of \($0.total) pages") }
        // Optional: the next checkpoint would do the same.
        try? connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        return survey
    }

    // MARK: Steps

    private static func announce(_ survey: CorrosionSurvey, to database: String, _ settings: ImportSettings) throws(StoreError) {
        try checkFreeSpace(for: survey, beside: database)
        for sentence in survey.sentences { settings.log(sentence) }
    }

    private static func freeBytes(beside database: String) throws(StoreError) -> Int64 {
        var status = statvfs()
        let folder = FileOperations.directory(of: database)
        guard statvfs(folder, &status) == 0 else {
            throw .sqlite(code: SQLITE_CANTOPEN, message: FileOperations.failure(folder).description, sql: nil)
        }
        return Int64(clamping: status.f_bavail) * Int64(clamping: status.f_frsize)
    }

    private static func checkFreeSpace(for survey: CorrosionSurvey, beside database: String) throws(StoreError) {
        let (free, folder) = (try freeBytes(beside: database), FileOperations.directory(of: database))
        guard free >= survey.bytesNeeded else {
            throw .tooLarge(
                message: "\(survey.path): importing this Corrosion database with its history needs \(survey.bytesNeeded) bytes in "
                    + "\(folder), where \(free) are free; nothing was changed. Free up space, or import it to another disk with "
                    + "patina import corrosion. An agent that finds too little space imports only the rows, and keeps no original to "
                    + "roll back to")
        }
    }

    private static func convert(
        _ source: Connection, _ survey: CorrosionSurvey, into copy: String, _ progress: ImportProgress
    ) throws(StoreError) {
        try copyPages(of: source, to: copy, like: survey.path, progress)
        try CorrosionConversion(path: copy, survey: survey, progress: progress).run()
    }

    /// Copies pages instead of using VACUUM, which may renumber the rowids by which cr-sqlite finds its clocks.
    private static func copyPages(of source: Connection, to path: String, like original: String, _ progress: ImportProgress)
        throws(StoreError)
    {
        FileOperations.remove(path)
        DatabaseFiles.make(path, like: original)
        let copy = try Connection.beside(.file(path))
        defer { copy.close() }
        // The copy needs no durability until it is renamed.
        try copy.execute("PRAGMA synchronous = OFF")
        try PageCopy(from: source, to: copy).run { progress.report("copying to \(path): \($0.done) of \($0.total) pages") }
    }

    // MARK: Files

    private static func workingPath(of database: String) -> String { database + ".importing" }

    private static func partialPath(of database: String) -> String { keptPath(of: database) + ".partial" }

    /// Removes the working files. This also runs before measuring free space, which an interrupted attempt may still occupy.
    private static func removeWork(of database: String) {
        let copy = workingPath(of: database)
        FileOperations.remove(copy)
        unlink(copy + ".lock")
        FileOperations.remove(partialPath(of: database))
    }

    private static func rename(_ path: String, to name: String) throws(StoreError) {
        do { try FileOperations.rename(path, to: name, replacing: true) } catch {
            throw .sqlite(code: SQLITE_CANTOPEN, message: error.description, sql: nil)
        }
    }

    private static func checkFree(_ database: String) throws(StoreError) {
        guard FileOperations.size(database) ?? 0 > 0 else { return }
        throw .busy(message: "\(database): a database already exists; move it away, or choose another path with --db-path")
    }

    /// Refuses while Corrosion has the database open, because it would lose its tables. Readers may stay.
    private static func checkStopped(_ connection: Connection, _ path: String) throws(StoreError) {
        guard let process = connection.databaseDescriptor.flatMap(OtherProcesses.corrosion(of:)) else { return }
        throw .busy(
            message: "\(path): this database cannot be imported while Corrosion has it open (pid \(process)); nothing was changed. Stop "
                + "Corrosion")
    }

    /// Opens a Corrosion database without creating or writing any file. An ordinary reader would create the WAL and rebuild its index.
    private static func openUntouched(_ path: String) throws(StoreError) -> Connection {
        var facts = stat()
        guard stat(path, &facts) != 0 || facts.st_mode & S_IFMT == S_IFREG else {
            throw .sqlite(code: SQLITE_CANTOPEN, message: "\(path): this is not a file; pass the path from Corrosion's db.path", sql: nil)
        }
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .sqlite(code: SQLITE_CANTOPEN, message: FileOperations.failure(path).description, sql: nil) }
        let isInUse = OtherProcesses.first(of: descriptor) != nil
        close(descriptor)
        let connection: Connection
        if isInUse || FileOperations.size(path + "-journal") ?? 0 > 0 {
            connection = try Connection(.file(path), readOnly: true, userStatementLimit: 0)
            sqlite3_busy_timeout(connection.handle, Backup.busyMilliseconds)
        } else if FileOperations.size(path + "-wal") ?? 0 > 0, FileOperations.size(path) ?? 0 > 0 {
            // Without locks and in exclusive mode, SQLite keeps the WAL index in memory.
            connection = try Connection(.virtual(vfs: "unix-none", path: path), readOnly: true, userStatementLimit: 0)
            connection.disableCheckpointOnClose()
            try connection.execute("PRAGMA locking_mode = EXCLUSIVE")
        } else {
            connection = try Connection(.immutable(path), readOnly: true, userStatementLimit: 0)
        }
        try connection.checkLogPageSize()
        switch try DatabaseOrigin(connection) {
        case .corrosion: return connection
        case .patina: throw .corrupt(message: "\(path): this is already a Patina database; there is nothing to import")
        case .new, .other:
            throw .corrupt(
                message: "\(path): this is not a Corrosion database: it lacks the table crsql_master or crsql_site_id. To adopt the "
                    + "tables of a plain SQLite database, set db.path to it and declare them in the schema")
        }
    }
}
