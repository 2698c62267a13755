import CSQLite

/// The locks of the connection that writes a database file: its write lock stands in for the read lock.
///
/// SQLite begins a transaction that writes as one that reads. It locks a read mark, moves it to the end of the log, unlocks it and locks it
/// again, shared; then it takes the write lock. That makes six system calls with the two at the end, a fifth of the time of a small
/// transaction, and two are enough. A read lock keeps checkpoints from moving newer frames than the reader sees, and writers from
/// beginning the log anew; while the write lock is held, there are neither such frames nor such writers
/// (`docs/reference/storage-format.md`, "One lock for a transaction").
///
/// Whenever SQLite asks for something else than is expected here, it gets the locks that it asks for.
struct WriterLocks {
    private enum State {
        /// Nothing stands in.
        case plain
        /// BEGIN IMMEDIATE runs, and has no read lock yet.
        case beginning(refusals: Int32)
        /// The write lock is held. SQLite takes it that it has the read lock of this number, unless nil, and the write lock, if it writes.
        case standing(reads: Int32?, writes: Bool)
    }

    private let front: FileFront<State>

    /// WAL_WRITE_LOCK of https://www.sqlite.org/walformat.html.
    private static let writeLock: Int32 = 0
    /// WAL_READ_LOCK(1) to (4). Number 0 is for who finds all of the log in the database, and will begin it anew: that is left to SQLite.
    private static var readLocks: ClosedRange<Int32> { 4...7 }
    private static var share: Int32 { SQLITE_SHM_LOCK | SQLITE_SHM_SHARED }
    private static var unshare: Int32 { SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED }
    private static var take: Int32 { SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE }
    private static var give: Int32 { SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE }

    /// Valid as long as the file is open. Nil for one that can have no log.
    init?(_ file: UnsafeMutablePointer<sqlite3_file>) {
        guard file.pointee.pMethods.pointee.iVersion >= 2, file.pointee.pMethods.pointee.xShmLock != nil else { return nil }
        front = FileFront(before: file, State.plain) { methods in
            methods.xClose = { FileFront<State>.close($0) }
            methods.xShmLock = { WriterLocks.lock($0, $1, count: $2, $3) }
        }
    }

    /// - Parameter body: runs BEGIN IMMEDIATE.
    func beginning(_ body: () throws(StoreError) -> Void) throws(StoreError) {
        if case .plain = front.state { front.state = .beginning(refusals: 0) }
        defer { if case .beginning = front.state { front.state = .plain } }
        try body()
    }

    private static func lock(_ file: UnsafeMutablePointer<sqlite3_file>?, _ number: Int32, count: Int32, _ action: Int32) -> Int32 {
        let front = FileFront<State>(of: file)
        switch front.state {
        case .plain: break
        case .beginning(let refusals):
            front.state = .plain
            guard count == 1, readLocks.contains(number) else { break }
            // As if readers had all marks: SQLite then shares one as it is. Should none be in use, it comes again.
            if action == take, refusals < readLocks.count {
                front.state = .beginning(refusals: refusals + 1)
                return SQLITE_BUSY
            }
            // With its read lock SQLite looks again whether the log is as it has found it.
            if action == share, front.below.pointee.xShmLock(file, writeLock, 1, take) == SQLITE_OK {
                front.state = .standing(reads: number, writes: false)
                return SQLITE_OK
            }
        case .standing(var reads, var writes):
            if count == 1, number == writeLock, action == take || action == give {
                writes = action == take
            } else if number == reads, action == unshare {
                reads = nil
            } else {
                break
            }
            // A statement that reads on behind the commit keeps the write lock until it ends.
            guard reads == nil, !writes else {
                front.state = .standing(reads: reads, writes: writes)
                return SQLITE_OK
            }
            front.state = .plain
            return front.below.pointee.xShmLock(file, writeLock, 1, give)
        }
        return front.below.pointee.xShmLock(file, number, count, action)
    }
}

extension Connection {
    /// Begins a transaction that holds the write lock from the start.
    func beginWriting() throws(StoreError) {
        let begin = try statement(.begin)
        guard let writerLocks else { return try begin.run() }
        try writerLocks.beginning { () throws(StoreError) in try begin.run() }
    }
}
