/// Answers two questions for a store: are these still our files, and has anybody else written them?
struct FileGuard {
    /// What somebody has done to the files, past SQLite.
    enum Harm {
        /// The database's name leads to another file, or to none.
        case replaced(log: LogWatch.Loss?)
        case overwritten(log: LogWatch.Loss?)
        /// The database's file is as it should be.
        case log(LogWatch.Loss)
    }

    /// How many commits a connection has seen.
    struct Commits {
        /// SQLite's count of changes, ours included.
        fileprivate var all: UInt32 = 0
        /// `PRAGMA data_version`: moves with those of others alone, and costs a statement.
        fileprivate var others: Int64
    }

    private var lock: DatabaseLock?
    private let fileLock: FileLock?
    private var file: FileWatch?
    private var log: LogWatch?
    /// Nil where no other program can get at the database.
    let pages: PageWatch?
    /// The log that the transaction at hand may begin anew, or that the last one might have: that one was taken back then.
    private var formerLog: (salts: UInt64, frames: UInt32)?
    private var commits: Commits

    init(_ connection: Connection, lock: DatabaseLock?, fileLock: FileLock?, pages: PageWatch?) throws(StoreError) {
        self.lock = lock
        self.fileLock = fileLock
        self.pages = pages
        commits = Commits(others: try connection.dataVersion())
    }

    /// Closes the connection, and lets another store have the files.
    mutating func close(_ connection: Connection) {
        fileLock?.release()
        connection.close()
        lock = nil
    }

    // MARK: Past SQLite

    /// The files have been looked at.
    var isWatching: Bool { file != nil }

    /// The name leads to the log that is open; nil without one.
    var isLogInPlace: Bool? { log?.isLogInPlace }

    /// Remembers the files. Not before they were written to: some file systems give a file its number only then.
    mutating func watch(_ path: String, _ connection: Connection) {
        file = FileWatch(path)
        log = LogWatch(path)
        _ = pages?.isOverwritten(connection)
    }

    /// Nil when all is well.
    mutating func harm(_ connection: Connection) -> Harm? {
        let isReplaced = file?.isInPlace == false
        let loss = log?.loss(connection)
        if isReplaced { return .replaced(log: loss) }
        return pages?.isOverwritten(connection) == true ? .overwritten(log: loss) : loss.map { .log($0) }
    }

    // MARK: Our transactions

    /// One holds the write lock.
    mutating func willWrite(_ connection: Connection, _ reservation: ReservationFile?) {
        if formerLog != nil, connection.takeWALReset() { witnessNewLog(connection, reservation) }
        formerLog = pages?.willWrite(connection)
        if formerLog != nil { _ = connection.takeWALReset() }
    }

    mutating func hasCommitted(_ connection: Connection, _ reservation: ReservationFile?) {
        commits.all = connection.pagerVersion
        witnessNewLog(connection, reservation)
    }

    /// Notes what a log has found that our transaction has begun anew.
    private mutating func witnessNewLog(_ connection: Connection, _ reservation: ReservationFile?) {
        guard let former = formerLog else { return }
        formerLog = nil
        if let witness = pages?.hasWritten(connection, former: former) { reservation?.write(witness) }
    }

    // MARK: Those of others

    /// Within a transaction: nil when nobody else has committed. The answer stays the same until it is given to `accept`.
    mutating func commitsOfOthers(_ connection: Connection) throws(StoreError) -> Commits? {
        let all = connection.pagerVersion
        guard all != commits.all else { return nil }
        let now = Commits(all: all, others: try connection.dataVersion())
        guard now.others == commits.others else { return now }
        commits = now
        return nil
    }

    /// Between transactions.
    func haveOthersCommitted(_ connection: Connection) -> Bool { (try? connection.dataVersion()).map { $0 != commits.others } ?? false }

    /// What they wrote has been read.
    mutating func accept(_ seen: Commits) { commits = seen }

    /// All that is in the database will be read.
    mutating func acceptAll(_ connection: Connection) throws(StoreError) { commits.others = try connection.dataVersion() }
}
