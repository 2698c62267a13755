import CSQLite
import Glibc
import PatinaCore

/// Moves what the write-ahead log holds into the database, on a connection of its own: while it works, the writer and readers go on.
///
/// Not sendable: one thread owns it.
public final class Checkpointer {
    private let connection: Connection
    /// Holds a snapshot while a pass runs, so that the pass moves nothing that was written after it began: what it may move has to be
    /// noted before (`LogMark`).
    ///
    /// It also keeps a defect of SQLite out, which is in every version from 3.7.0 to 3.51.2, those of Debian 12 and 13 included: a second
    /// checkpoint that begins right after a complete one, while another connection begins the log anew, can damage the database
    /// (https://www.sqlite.org/wal.html#walresetbug). Passes here follow each other beside the writer. This reader either keeps the log
    /// from beginning anew, or has read lock 0, without which a checkpoint moves nothing. So it must be open before a pass begins, and stay
    /// so until the pass has ended.
    private let pin: Connection
    private let marks: ReservationFile?
    private let synchronous: Synchronous
    private let watch: PageWatch?
    private var isClosed = false

    /// What a checkpoint left.
    public struct Outcome: Hashable, Sendable {
        /// Pages in the log.
        public var logPages: Int
        /// Pages that are not in the database yet: written since, or held back because a reader still needs what they replace.
        public var waitingPages: Int

        /// Nothing was found in the log.
        public static let empty = Outcome(logPages: 0, waitingPages: 0)

        /// What is left is little enough for the writer, see `Store.ownCheckpointPages(logPages:)`.
        public var isLeftToWriter: Bool { waitingPages <= Checkpointer.writerPages(logPages: logPages) }
    }

    /// See `Store.checkpointPages`.
    package static var thresholdPages: Int { 1_024 }

    /// See `Store.ownCheckpointPages(logPages:)`.
    static func writerPages(logPages: Int) -> Int { min(512, max(128, logPages / 32)) }

    /// Passes of one `run`, at most.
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
                // The log is seen once something was read.
                _ = try each.integer("SELECT count(*) FROM sqlite_schema")
            }
        } catch {
            close()
            throw error
        }
    }

    deinit { close() }

    /// Moves all pages that no reader holds back, and what was written meanwhile, again and again until little is left or it does not get
    /// less. Waits for nobody; takes as long as the disk needs. What was moved is durable afterwards, so that the writer, who does the
    /// rest, does not have to wait until the disk has all of it.
    public func run() throws(StoreError) -> Outcome {
        guard !isClosed else { throw .closed }
        var outcome = try pass()
        for _ in 1..<Self.passLimit {
            // Some pages are always written meanwhile; another pass costs as much as they do.
            guard outcome.waitingPages > Self.fewPages else { break }
            let next = try pass()
            let isLess = next.waitingPages < outcome.waitingPages
            outcome = next
            if !isLess { break }
        }
        return outcome
    }

    /// Another number whenever the log has begun anew.
    package var log: UInt64 { isClosed ? 0 : WALIndex(pin)?.salts ?? 0 }

    /// So few pages are not worth a pass beside the writer.
    private static let fewPages = 16

    private func pass() throws(StoreError) -> Outcome {
        // Whoever reads a file that was overwritten finds it damaged. The store has more to say of it.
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
        // SQLite does so only when nothing waits.
        if moved.waitingPages > 0 { try connection.sync(connection.databaseFile) }
        guard let index = WALIndex(pin) else { return moved }
        // The writer has gone on.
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
    /// A passive checkpoint. When another one runs already, nothing is known and everything is said to wait.
    ///
    /// Where `index` says that the log is at present, nobody may be able to move more: either nobody else writes, or a reader holds that
    /// snapshot.
    ///
    /// Moves nothing into a file that somebody has overwritten: the store finds out by itself (`Store.lookAfterFile`).
    func checkpoint(
        noting marks: ReservationFile?, index: WALIndex?, _ synchronous: Synchronous, _ watch: PageWatch?
    ) throws(StoreError) -> Checkpointer.Outcome {
        guard watch?.willMove(self) ?? true else { return .empty }
        defer { watch?.hasMoved(self) }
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
        guard hasRoomForLog else {
            throw .sqlite(code: SQLITE_FULL, message: "the disk is full: the database has no room to grow by what is in its log", sql: nil)
        }
        // The mark vouches for frames that are durable. With `full` each commit has seen to that.
        if synchronous == .normal {
            try sync(logFile)
            noteDurableWAL((index, position))
        }
        defer { noteDurableWAL(nil) }
        // That the database can do without the log, or is as the last one left it, must not be believed any more, whatever happens.
        try marks.write(LogMark(salts: position.salts, frames: position.frames, isWhole: false), durably: mark?.isWhole ?? false)
        let outcome = try checkpoint()
        if outcome.logPages > 0, outcome.waitingPages == 0 {
            // A simulated disk has no watch, and is read all the same: its faults are drawn read by read.
            let witness = PageWitness(self, salts: position.salts, frames: position.frames, index: watch == nil ? nil : index)
            watch?.note(witness)
            try marks.write(LogMark(salts: position.salts, frames: position.frames, isWhole: true), durably: false)
        }
        return outcome
    }

    /// False when the disk cannot take what the log would add to the database. To begin with it would use up the last room, which the log
    /// and the next start need, and the log would be as long as before.
    var hasRoomForLog: Bool {
        var bytes: sqlite3_int64 = 0
        var room = statvfs()
        guard let index = WALIndex(self), let file = databaseFile, file.pointee.pMethods.pointee.xFileSize(file, &bytes) == SQLITE_OK,
            Int64(index.pages) * index.pageBytes > bytes, statvfs(name, &room) == 0
        else { return true }
        return Int64(clamping: room.f_bavail) * Int64(clamping: room.f_frsize) >= Int64(index.pages) * index.pageBytes - bytes
    }

    private func checkpoint() throws(StoreError) -> Checkpointer.Outcome {
        var (log, moved): (Int32, Int32) = (-1, -1)
        let code = sqlite3_wal_checkpoint_v2(handle, nil, SQLITE_CHECKPOINT_PASSIVE, &log, &moved)
        guard code == SQLITE_OK || code & 0xFF == SQLITE_BUSY else { throw error(code, sql: nil) }
        guard log > 0 else { return .empty }
        return Checkpointer.Outcome(logPages: Int(log), waitingPages: Int(log - max(0, moved)))
    }
}
