import CSQLite
import PatinaCore

/// Backups of a database file, and databases from backups. `docs/guides/backup.md` says what is promised.
public enum Backup {
    /// What `write` did.
    public struct Report: Hashable, Sendable {
        /// Bytes of the backup.
        public var bytes: Int64
        /// The actor of the database; in the backup it is one among others. Nil when the database was a copy itself.
        public var actor: ActorID?
    }

    /// Who writes in a database that is restored.
    public enum Identity: Hashable, Sendable {
        /// An actor that nobody was before; drawn when the database is opened.
        case fresh
        /// The actor of the database that is replaced.
        case ofDatabase
        case actor(ActorID)
    }

    /// What `restore` did.
    public struct Restoration: Hashable, Sendable {
        /// Bytes of the database before; nil when there was none.
        public var bytesBefore: Int64?
        public var bytes: Int64
        /// The actor of the restored database; nil: it takes a new one when it is opened.
        public var actor: ActorID?
    }

    /// Writes a consistent copy without an identity to `path`: one file, no log beside it.
    ///
    /// The database may be in use; its writer goes on and never waits. Changes committed after the beginning are not in the copy. While
    /// the copy is made the database's log cannot be cut. The file appears under its name when it is whole and durable.
    public static func write(
        _ database: StoreLocation, to path: String, progressed: (CopyProgress) -> Void = { _ in }
    ) throws(BackupError) -> Report {
        guard CopyFile.size(path) == nil else { throw .exists(path: path) }
        let partial = path + ".partial"
        CopyFile.remove(partial)
        do throws(BackupError) {
            let actor = try copy(database, to: partial, progressed)
            try CopyFile.rename(partial, to: path, replacing: false)
            return Report(bytes: CopyFile.size(path) ?? 0, actor: actor)
        } catch {
            CopyFile.remove(partial)
            throw error
        }
    }

    /// Copies a database to a new file, takes its identity out and its free pages, and leaves no log. Returns the identity.
    @discardableResult
    static func copy(
        _ database: StoreLocation, to path: String, _ progressed: (CopyProgress) -> Void
    ) throws(BackupError) -> ActorID? {
        try inStore { () throws(StoreError) in
            let source = try Connection(database, readOnly: true, userStatementLimit: 0)
            defer { source.close() }
            sqlite3_busy_timeout(source.handle, busyMilliseconds)
            try source.checkLogPageSize()
            if case .file(let original) = database { DatabaseFiles.make(path, like: original) }
            let destination = try Connection(.file(path), readOnly: false, userStatementLimit: 0)
            defer { destination.close() }
            let actor = try CopyIdentity.read(source)?.actor
            // Until it has its name nobody needs the copy.
            try destination.execute("PRAGMA synchronous = OFF")
            try PageCopy(from: source, to: destination).run(progressed)
            try finish(destination)
            return actor
        }
    }

    private static func finish(_ copy: Connection) throws(StoreError) {
        try CopyIdentity(connection: copy).remove()
        try copy.execute("PRAGMA incremental_vacuum")
        copy.dropStatements()
        // The pages say that the database keeps a log; a single file has none. Opening it as a database brings the log back.
        try copy.execute("PRAGMA journal_mode = DELETE")
    }

    /// How long another program's lock is waited for.
    static let busyMilliseconds: Int32 = 30_000

    static func inStore<Result>(_ body: () throws(StoreError) -> Result) throws(BackupError) -> Result {
        do { return try body() } catch { throw .store(error) }
    }
}

extension Backup {
    /// Gives a backup the table `__corro_state`. Who seeds a new cluster from a backup of Corrosion writes its `cluster_id` there, and a
    /// node that is restored from this one follows that too.
    package static func addCorrosionState(to backup: String) throws(BackupError) {
        do throws(StoreError) {
            let connection = try Connection(.file(backup), readOnly: false, userStatementLimit: 0)
            defer { connection.close() }
            try connection.execute("BEGIN IMMEDIATE")
            try ClusterChoice.makeCorrosionTable(connection)
            try connection.execute("COMMIT")
        } catch {
            throw .store(error)
        }
    }
}
