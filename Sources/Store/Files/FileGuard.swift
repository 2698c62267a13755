/// Detects whether the store's files have been replaced or overwritten, and whether another connection has committed.
struct FileGuard {
    /// What another process has done to the files without going through SQLite.
    enum Tampering {
        /// The database's path refers to another file, or to none.
        case replaced(log: LogWatch.Loss?)
        case overwritten(log: LogWatch.Loss?)
        /// The database file is intact, but the WAL is not.
        case log(LogWatch.Loss)
    }

    /// How many commits a connection has seen.
    struct Commits {
        /// SQLite's change counter, which includes this connection's commits.
        fileprivate var all: UInt32 = 0
        /// `PRAGMA data_version`, which changes only with other connections' commits but costs a statement.
        fileprivate var others: Int64
    }

    private var lock: DatabaseLock?
    private let fileLock: FileLock?
    private var file: FileWatch?
    private var log: LogWatch?
    /// Nil when no other program can reach the database.
    let pages: PageWatch?
    /// The WAL that the current transaction may reset, or that the last one may have reset before it was rolled back.
    private var previousLog: (salts: UInt64, frames: UInt32)?
    private var commits: Commits

    init(_ connection: Connection, lock: DatabaseLock?, fileLock: FileLock?, pages: PageWatch?) throws(StoreError) {
        self.lock = lock
        self.fileLock = fileLock
        self.pages = pages
        commits = Commits(others: try connection.dataVersion())
    }

    /// Closes the connection and releases the file locks.
    mutating func close(_ connection: Connection) {
        fileLock?.release()
        connection.close()
        lock = nil
    }

    // MARK: Changes that bypass SQLite

    /// True after the first call of `watch`.
    var isWatching: Bool { file != nil }

    /// Whether the WAL's path still refers to the open file; nil without a WAL.
    var isLogInPlace: Bool? { log?.isLogInPlace }

    /// Records the files' identities. It must follow the first write, because some file systems assign the inode number only then.
    mutating func watch(_ path: String, _ connection: Connection) {
        file = FileWatch(path)
        log = LogWatch(path)
        _ = pages?.isOverwritten(connection)
    }

    /// Returns nil when the files are intact.
    mutating func tampering(_ connection: Connection) -> Tampering? {
        let isReplaced = file?.isInPlace == false
        let loss = log?.loss(connection)
        if isReplaced { return .replaced(log: loss) }
        return pages?.isOverwritten(connection) == true ? .overwritten(log: loss) : loss.map { .log($0) }
    }

    // MARK: Local transactions

    /// Called once a transaction holds the write lock.
    mutating func willWrite(_ connection: Connection, _ reservation: ReservationFile?) {
        if previousLog != nil, connection.takeWALReset() { witnessNewLog(connection, reservation) }
        previousLog = pages?.willWrite(connection)
        if previousLog != nil { _ = connection.takeWALReset() }
    }

    mutating func hasCommitted(_ connection: Connection, _ reservation: ReservationFile?) {
        commits.all = connection.pagerVersion
        witnessNewLog(connection, reservation)
    }

    /// Stores a `PageWitness` if the transaction has reset the WAL.
    private mutating func witnessNewLog(_ connection: Connection, _ reservation: ReservationFile?) {
        guard let previous = previousLog else { return }
        previousLog = nil
        if let witness = pages?.hasWritten(connection, previous: previous) { reservation?.write(witness) }
    }

    // MARK: Other connections

    /// Returns nil unless another connection has committed. It must be called inside a transaction, and gives the same result until that is
    /// passed to `accept`.
    mutating func foreignCommits(_ connection: Connection) throws(StoreError) -> Commits? {
        let all = connection.pagerVersion
        guard all != commits.all else { return nil }
        let now = Commits(all: all, others: try connection.dataVersion())
        guard now.others == commits.others else { return now }
        commits = now
        return nil
    }

    /// The same check, for use between transactions.
    func hasForeignCommits(_ connection: Connection) -> Bool { (try? connection.dataVersion()).map { $0 != commits.others } ?? false }

    /// Called once the other connections' changes have been loaded.
    mutating func accept(_ seen: Commits) { commits = seen }

    /// Called before everything is reloaded from the database.
    mutating func acceptAll(_ connection: Connection) throws(StoreError) { commits.others = try connection.dataVersion() }
}
