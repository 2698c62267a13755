import CSQLite
import Glibc
import PatinaCore

/// Checkpoints the WAL on a connection of its own, so that the writer and the readers are not blocked.
///
/// It is not `Sendable`: one thread owns it.
public final class Checkpointer {
    private let connection: Connection
    /// Holds a read transaction during a pass, so that the pass copies no frame written after its start. The frames that it may copy have
    /// to be recorded beforehand (`LogMark`).
    ///
    /// This also avoids a bug in SQLite 3.7.0 to 3.51.2, which includes the versions in Debian 12 and 13. A checkpoint that starts right
    /// after a complete one, while another connection resets the WAL, can corrupt the database
    /// (https://www.sqlite.org/wal.html#walresetbug). This reader either prevents the reset or holds read lock 0, without which a
    /// checkpoint copies nothing. It must therefore stay open for the whole pass.
    private let pin: Connection
    private let marks: ReservationFile?
    private let synchronous: Synchronous
    private let watch: PageWatch?
    private var isClosed = false

    /// The state of the WAL after a checkpoint.
    public struct Outcome: Hashable, Sendable {
        /// The number of pages in the WAL.
        public var logPages: Int
        /// The pages that are not in the database yet, because they are newer than the checkpoint or a reader still needs the old content.
        public var waitingPages: Int

        /// The WAL was empty.
        public static let empty = Outcome(logPages: 0, waitingPages: 0)

        /// Few enough pages remain for the writer to finish; see `Store.ownCheckpointPages(logPages:)`.
        public var isLeftToWriter: Bool { waitingPages <= Checkpointer.writerPages(logPages: logPages) }
    }

    /// See `Store.checkpointPages`.
    package static var thresholdPages: Int { 1_024 }

    /// See `Store.ownCheckpointPages(logPages:)`.
    static func writerPages(logPages: Int) -> Int { min(512, max(128, logPages / 32)) }

    /// The most passes in one `run`.
    public static var passLimit: Int { 8 }

    init(_ location: StoreLocation, options: StoreOptions, watch: PageWatch?) throws(StoreError) {
        synchronous = options.synchronous
        self.watch = watch
        connection = try Connection(location, readOnly: false, userStatementLimit: 0)
        do throws(StoreError) {
            pin = try Connection(location, readOnly: true, userStatementLimit: 0)
            marks = options.reservesVersions ? try ReservationFile.open(beside: location) : nil
        } catch {
            connection.close()
            throw error
        }
        do throws(StoreError) {
            try connection.execute("PRAGMA synchronous = \(options.synchronous.rawValue)")
            for each in [connection, pin] {
                try each.execute("PRAGMA cache_size = -256")
                // A connection opens the WAL with its first read.
                _ = try each.integer("SELECT count(*) FROM sqlite_schema")
            }
        } catch {
            close()
            throw error
        }
    }

    deinit { close() }

    /// Runs checkpoint passes until few pages remain or their number stops falling. It waits for no lock, only for the disk. The copied
    /// pages are durable afterwards, so the writer's final checkpoint has little to sync.
    public func run() throws(StoreError) -> Outcome {
        guard !isClosed else { throw .closed }
        var outcome = try pass()
        for _ in 1..<Self.passLimit {
            // The writer always adds some pages meanwhile, and another pass would not be worth them.
            guard outcome.waitingPages > Self.fewPages else { break }
            let next = try pass()
            let isLess = next.waitingPages < outcome.waitingPages
            outcome = next
            if !isLess { break }
        }
        return outcome
    }

    /// A number that changes whenever the WAL is reset.
    package var log: UInt64 { isClosed ? 0 : WALIndex(pin)?.salts ?? 0 }

    /// Up to this many pages are not worth a checkpoint pass that runs concurrently with the writer.
    private static let fewPages = 16

    private func pass() throws(StoreError) -> Outcome {
        // An overwritten file would only cause a corruption error here. The store reports it in more detail.
        if watch?.isOverwritten(connection) == true { return .empty }
        do throws(StoreError) {
            return try move()
        } catch {
            if watch?.isOverwritten(connection) == true { return .empty }
            throw error
        }
    }

    private func move() throws(StoreError) -> Outcome {
        try pin.execute("BEGIN")
        let moved: Checkpointer.Outcome
        do throws(StoreError) {
            _ = try pin.integer("SELECT count(*) FROM sqlite_schema")
            moved = try connection.checkpoint(noting: marks, index: WALIndex(pin), synchronous, watch)
            try pin.execute("COMMIT")
        } catch {
            pin.rollBack()
            throw error
        }
        // SQLite syncs the database only after a complete checkpoint.
        if moved.waitingPages > 0 { try connection.sync(connection.databaseFile) }
        guard let index = WALIndex(pin) else { return moved }
        // The writer may have appended frames meanwhile.
        let now = index.position
        return Outcome(logPages: Int(now.frames), waitingPages: max(0, Int(now.frames) - Int(index.backfilled)))
    }

    /// Closes the connections. May be called twice.
    public func close() {
        guard !isClosed else { return }
        isClosed = true
        pin.close()
        if watch?.isOverwritten(connection) == true { connection.disableCheckpointOnClose() }
        connection.close()
        marks?.close()
    }
}

extension Connection {
    /// Runs a passive checkpoint. If another one is running, all pages are reported as remaining.
    ///
    /// The checkpoint must be unable to go beyond the position in `index`: either no other connection writes, or a reader holds that
    /// snapshot.
    ///
    /// It copies nothing into a file that has been overwritten, which the store detects by itself (`Store.lookAfterFile`).
    func checkpoint(
        noting marks: ReservationFile?, index: WALIndex?, _ synchronous: Synchronous, _ watch: PageWatch?
    ) throws(StoreError) -> Checkpointer.Outcome {
        guard watch?.willCheckpoint(self) ?? true else { return .empty }
        defer { watch?.didCheckpoint(self) }
        return try checkpoint(noting: marks, index: index, synchronous, watch: watch)
    }

    private func checkpoint(
        noting marks: ReservationFile?, index: WALIndex?, _ synchronous: Synchronous, watch: PageWatch?
    ) throws(StoreError) -> Checkpointer.Outcome {
        guard let marks, let index else { return try checkpoint() }
        let position = index.position
        guard position.frames > 0 else { return .empty }
        let mark = try marks.readMark()
        let wasWhole = mark.flatMap { $0.salts == position.salts && $0.isWhole ? $0.frames : nil }
        if let wasWhole, wasWhole >= position.frames { return try checkpoint() }
        guard hasSpaceForCheckpoint else {
            throw .sqlite(
                code: SQLITE_FULL, message: "the disk is full: there is no space to checkpoint the write-ahead log into the database",
                sql: nil)
        }
        // The mark may only cover durable frames. With `full`, each commit has already synced them.
        if synchronous == .normal {
            try sync(logFile)
            noteDurableWAL((index, position))
        }
        defer { noteDurableWAL(nil) }
        // The previous mark may say that the database is complete without the WAL. That must be revoked durably before any page changes.
        try marks.write(LogMark(salts: position.salts, frames: position.frames, isWhole: false), durably: mark?.isWhole ?? false)
        let outcome = try checkpoint()
        if outcome.logPages > 0, outcome.waitingPages == 0 {
            // A simulated disk has no watch, but it is read anyway, because its injected faults depend on the sequence of reads.
            let witness = PageWitness(self, salts: position.salts, frames: position.frames, index: watch == nil ? nil : index)
            watch?.note(witness)
            try marks.write(LogMark(salts: position.salts, frames: position.frames, isWhole: true), durably: false)
        }
        return outcome
    }

    /// False when the disk has no space for the pages that a checkpoint would add to the database. Trying anyway would use up the space
    /// that the WAL and the next start need, without shortening the WAL.
    var hasSpaceForCheckpoint: Bool {
        var bytes: sqlite3_int64 = 0
        var fileSystem = statvfs()
        guard let index = WALIndex(self), let file = databaseFile, file.pointee.pMethods.pointee.xFileSize(file, &bytes) == SQLITE_OK,
            Int64(index.pages) * index.pageBytes > bytes, statvfs(name, &fileSystem) == 0
        else { return true }
        return Int64(clamping: fileSystem.f_bavail) * Int64(clamping: fileSystem.f_frsize) >= Int64(index.pages) * index.pageBytes - bytes
    }

    private func checkpoint() throws(StoreError) -> Checkpointer.Outcome {
        var (log, moved): (Int32, Int32) = (-1, -1)
        let code = sqlite3_wal_checkpoint_v2(handle, nil, SQLITE_CHECKPOINT_PASSIVE, &log, &moved)
        guard code == SQLITE_OK || code & 0xFF == SQLITE_BUSY else { throw error(code, sql: nil) }
        guard log > 0 else { return .empty }
        return Checkpointer.Outcome(logPages: Int(log), waitingPages: Int(log - max(0, moved)))
    }
}
