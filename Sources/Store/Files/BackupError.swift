/// The reason why a backup could not be written or restored.
public enum BackupError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A file already exists at the backup's path.
    case exists(path: String)
    /// A file could not be made, renamed or synced.
    case file(path: String, reason: String)
    /// An agent has the database open.
    case running(database: String)
    /// The file is not a Patina database of a supported format.
    case unusable(path: String, reason: String)
    /// The backup is the database that it should be restored to.
    case sameFile(path: String)
    /// The database whose identity was to be kept is missing, or has none.
    case noIdentity(database: String)
    /// A streamed backup can only be installed into an empty database.
    case notEmpty(String)
    /// A streamed backup is truncated or corrupted.
    case damaged(reason: String)
    case store(StoreError)

    public var description: String {
        switch self {
        case .exists(let path): "\(path): the file already exists; remove it, or choose another path"
        case .file(let path, let reason): "\(path): \(reason)"
        case .running(let database): "\(database): patina is currently running, shut it down before restoring!"
        case .unusable(let path, let reason): "\(path): not a backup that can be restored: \(reason)"
        case .sameFile(let path): "\(path): the backup is the database itself"
        case .noIdentity(let database):
            "\(database): there is no database with an actor id to keep; pass --actor-id, or omit both options to get a new id"
        case .notEmpty(let what): "a snapshot can only be installed into an empty database, but \(what)"
        case .damaged(let reason): "the snapshot is damaged: \(reason)"
        case .store(let error): error.description
        }
    }
}
