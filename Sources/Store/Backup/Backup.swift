import CSQLite
import PatinaCore

/// Writes and restores backups of a database file. `docs/guides/backup.md` describes the guarantees.
public enum Backup {
    /// The result of `write`.
    public struct Report: Hashable, Sendable {
        /// The size of the backup.
        public var bytes: Int64
        /// The database's actor, which the backup treats like any other. Nil when the source was itself a backup.
        public var actor: ActorID?
    }

    /// The actor that writes in a restored database.
    public enum Identity: Hashable, Sendable {
        /// A new random actor, generated when the database is opened.
        case fresh
        /// The actor of the database that is replaced.
        case ofDatabase
        case actor(ActorID)
    }

    /// The result of `restore`.
    public struct Restoration: Hashable, Sendable {
        /// The size of the replaced database; nil when there was none.
        public var bytesBefore: Int64?
        public var bytes: Int64
        /// The actor of the restored database. Nil means that a new one is generated when it is opened.
        public var actor: ActorID?
        /// Why some idempotency keys of the replaced database could not be read; nil if all were kept.
        package var keyFailure: String?
    }

    /// Writes a consistent copy without an identity to `path`, as a single file without a WAL.
    ///
    /// The database may be in use, and its writer is never blocked. Changes committed after the start are not included. The WAL cannot be
    /// truncated while the backup runs. The file appears under its name only once it is complete and durable.
    public static func write(
        _ database: StoreLocation, to path: String, progressed: (CopyProgress) -> Void = { _ in }
    ) throws(BackupError) -> Report {
        guard FileOperations.size(path) == nil else { throw .exists(path: path) }
        let partial = try ClaimedPath(path + ".partial")
        defer { withExtendedLifetime(partial) {} }
        let actor = try copy(database, to: .file(partial.path), progressed)
        try FileOperations.rename(partial.path, to: path, replacing: false)
        return Report(bytes: FileOperations.size(path) ?? 0, actor: actor)
    }

    /// Copies a database to a new file without its identity, its free pages and its WAL. Returns the identity.
    @discardableResult
    package static func copy(
        _ database: StoreLocation, to backup: StoreLocation, _ progressed: (CopyProgress) -> Void = { _ in }
    ) throws(BackupError) -> ActorID? {
        try inStore { () throws(StoreError) in
            let source = try Connection(database, readOnly: true, userStatementLimit: 0)
            defer { source.close() }
            sqlite3_busy_timeout(source.handle, busyMilliseconds)
            try source.checkLogPageSize()
            if case .file(let original) = database, case .file(let path) = backup { DatabaseFiles.make(path, like: original) }
            let destination = try Connection(backup, readOnly: false, userStatementLimit: 0)
            defer { destination.close() }
            let actor = try BackupIdentity.read(source)?.actor
            // The file need not be durable until it is renamed.
            try destination.execute("PRAGMA synchronous = OFF")
            try PageCopy(from: source, to: destination).run(progressed)
            try finish(destination)
            return actor
        }
    }

    private static func finish(_ copy: Connection) throws(StoreError) {
        try BackupIdentity(connection: copy).remove()
        try copy.execute("PRAGMA incremental_vacuum")
        copy.dropStatements()
        // The copied header says WAL mode, but a backup is a single file. Opening it as a store switches WAL mode back on.
        try copy.execute("PRAGMA journal_mode = DELETE")
    }

    /// How long to wait for another process's lock.
    static let busyMilliseconds: Int32 = 30_000

    static func inStore<Result>(_ body: () throws(StoreError) -> Result) throws(BackupError) -> Result {
        do { return try body() } catch { throw .store(error) }
    }
}

extension Backup {
    /// Adds the table `__corro_state` to a backup. Operators of Corrosion seed a new cluster by setting `cluster_id` there, and a node
    /// restored from this backup honours that setting too.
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
