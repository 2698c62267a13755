import CSQLite
import Glibc
import PatinaCore
import Synchronization

/// Detects writes to the open database file that bypass SQLite, such as those of `cp` or `truncate`. The inode stays the same, and SQLite
/// would continue with whatever pages it finds.
///
/// Only checkpoints may write that file, and they only copy WAL frames. The watch remembers a sample of pages. Each must be unchanged, or
/// equal to a frame that may have been checkpointed since. If another process has reset the WAL, that cannot be verified, and the sample is
/// taken again.
final class PageWatch: Sendable {
    private struct Page {
        /// Counts from 1.
        var number: UInt32
        var content: Fingerprint
    }

    private struct Note {
        /// The WAL's salts, and how much of it had been checkpointed.
        var salts: UInt64
        var moved: UInt32
        /// No checkpoint had failed midway.
        var isSettled: Bool
        /// The size of the database file.
        var bytes: Int64
        var pages: [Page]
    }

    private struct State {
        var note: Note?
        var isOverwritten = false
        /// A checkpoint of this process is under way.
        var isCheckpointing = false
        /// The pages to sample first.
        var numbers: [UInt32]
        /// The witness of the last complete checkpoint.
        var witness: PageWitness?
    }

    private let state: Mutex<State>

    /// The number of pages that are sampled from the newest checkpoint, and from earlier ones.
    private static let pageLimit = 24

    /// - Parameter witness: the recently changed pages that the previous run recorded.
    init(_ witness: PageWitness?) { state = Mutex(State(numbers: witness?.pages.map(\.number) ?? [])) }

    /// True once the file was overwritten. While another thread is checking or checkpointing, it returns the last result.
    func isOverwritten(_ connection: Connection) -> Bool {
        state.withLockIfAvailable { state in
            Self.look(connection, &state)
            return state.isOverwritten
        } ?? false
    }

    /// Called before a checkpoint. Returns false when the file was overwritten, since a checkpoint would mix old and new pages.
    func willCheckpoint(_ connection: Connection) -> Bool {
        state.withLock { state in
            Self.look(connection, &state)
            state.isCheckpointing = !state.isOverwritten && WALHeader.holds(connection)
            return state.isCheckpointing
        }
    }

    /// Called after each checkpoint, whether or not it succeeded.
    func didCheckpoint(_ connection: Connection) {
        state.withLock { state in
            state.isCheckpointing = false
            Self.look(connection, &state)
        }
    }

    // MARK: WAL resets

    /// Called when a transaction holds the write lock. If its commit may reset the WAL, the pages are checked now, while the frames still
    /// exist.
    ///
    /// - Returns: that WAL's salts and length; nil when it will not be reset.
    func willWrite(_ connection: Connection) -> (salts: UInt64, frames: UInt32)? {
        guard let index = WALIndex(connection), index.frames > 0, index.backfilled == index.frames else { return nil }
        state.withLockIfAvailable { state in
            // Usually the checkpoint has done this check. A later change cannot come from a frame, so the next check will still find it.
            if let note = state.note, note.isSettled, (note.salts, note.moved) == index.position { return }
            Self.look(connection, &state)
        }
        return index.position
    }

    /// Called after that commit, or after a rollback if the transaction has reset the WAL.
    ///
    /// - Returns: the witness for the new WAL, if the WAL was reset and the pages are known for certain.
    func hasWritten(_ connection: Connection, previous: (salts: UInt64, frames: UInt32)) -> PageWitness? {
        guard let salts = WALIndex(connection)?.salts, WALIndex.isNext(salts, to: previous.salts) else { return nil }
        return state.withLock { state in
            if let note = state.note, note.salts == previous.salts, note.moved == previous.frames, note.isSettled {
                state.note?.salts = salts
                state.note?.moved = 0
            }
            return state.isOverwritten ? nil : state.witness?.found(by: salts, after: previous)
        }
    }

    /// Called after a complete checkpoint.
    func note(_ witness: PageWitness?) { state.withLock { $0.witness = witness } }

    /// Stops all checkpoints, because the WAL file has lost frames.
    func stopCheckpoints() { state.withLock { $0.isOverwritten = true } }

    // MARK: Checking

    private static func look(_ connection: Connection, _ state: inout State) {
        guard !state.isOverwritten, !state.isCheckpointing, let index = WALIndex(connection), let log = connection.logFile,
            let descriptor = connection.databaseDescriptor
        else { return }
        // The checkpoint lock excludes other processes too, so no page is seen half-written.
        connection.withoutCheckpoints {
            let (salts, frames) = index.position
            guard frames > 0 else { return }
            let file = DatabaseFile(descriptor: descriptor, pageBytes: index.pageBytes)
            let now = (moved: index.backfilled, isSettled: index.backfilled == index.attempted, bytes: file.bytes)
            // Each page is read once.
            var present: [(number: UInt32, content: Fingerprint?)] = []
            if let note = state.note, note.salts == salts {
                present = note.pages.map { ($0.number, file.content(of: $0.number)) }
                let changed = zip(note.pages, present).filter { $0.content != $1.content }.map(\.1)
                let isUntouched = note.moved == now.moved && note.isSettled && now.isSettled
                let isForeign =
                    isUntouched
                    ? now.bytes < note.bytes || !changed.isEmpty
                    : hasForeignPage(changed, file, log, index, frames: (note.moved <= now.moved ? min(note.moved, frames) : 0)..<frames)
                // Another process's writer may have reset the WAL meanwhile.
                if isForeign, index.position.salts == salts { state.isOverwritten = true }
                if isUntouched || isForeign { return }
            }
            let known = state.note?.pages.map(\.number) ?? state.numbers
            let pages = numbers(known, file, index, moved: now.moved, bytes: now.bytes).compactMap { number in
                (present.first { $0.number == number }?.content ?? file.content(of: number)).map { Page(number: number, content: $0) }
            }
            guard index.position.salts == salts else { return }
            state.note = Note(salts: salts, moved: now.moved, isSettled: now.isSettled, bytes: now.bytes, pages: pages)
        }
    }

    /// True when one of the changed pages matches none of the frames.
    private static func hasForeignPage(
        _ pages: [(number: UInt32, content: Fingerprint?)], _ file: DatabaseFile, _ log: UnsafeMutablePointer<sqlite3_file>,
        _ index: WALIndex, frames: Range<UInt32>
    ) -> Bool {
        var changed: [Page] = []
        let hole = file.hole
        for page in pages {
            // Free pages may have been truncated, and may have reappeared as a hole. The first page always exists.
            guard let present = page.content, present != hole else {
                if page.number == 1 { return true }
                continue
            }
            changed.append(Page(number: page.number, content: present))
        }
        func explain(_ number: UInt32?, by frame: UInt32) {
            guard let place = changed.firstIndex(where: { $0.number == number }) else { return }
            if file.content(ofFrame: frame, in: log) == changed[place].content { changed.remove(at: place) }
        }
        // Usually the newest frame of a page is the checkpointed one. Each read is a system call, so the WAL index is consulted first. All
        // frames are read only for pages that remain unexplained.
        for hint in index.frames(in: frames, holding: changed.map(\.number)).reversed() { explain(hint.page, by: hint.frame) }
        for frame in frames.reversed() {
            if changed.isEmpty { break }
            explain(WALHeader.readPage(log, ofFrame: Int64(frame), pageBytes: file.pageBytes), by: frame)
        }
        return !changed.isEmpty
    }

    /// Chooses the sample: the first and last page, some recently checkpointed pages, and some of the previous sample.
    private static func numbers(_ known: [UInt32], _ file: DatabaseFile, _ index: WALIndex, moved: UInt32, bytes: Int64) -> [UInt32] {
        let distance = max(1, Int(moved) / pageLimit)
        let newest = stride(from: Int(moved) - 1, through: 0, by: -distance).prefix(pageLimit).compactMap { index.page(ofFrame: $0) }
        var numbers: [UInt32] = []
        for number in [1, UInt32(clamping: bytes / file.pageBytes)] + newest + known.prefix(pageLimit)
        where number > 0 && !numbers.contains(number) { numbers.append(number) }
        return numbers
    }
}

/// Reads the database file without SQLite's cache and memory mapping. A mapped read beyond the end of a truncated file would crash the
/// process.
private struct DatabaseFile {
    let descriptor: CInt
    let pageBytes: Int64

    var bytes: Int64 {
        var facts = stat()
        return fstat(descriptor, &facts) == 0 ? Int64(facts.st_size) : 0
    }

    /// The checksum of a page of zeros.
    var hole: Fingerprint? {
        content { page in
            page.initializeMemory(as: UInt8.self, repeating: 0)
            return true
        }
    }

    /// The checksum of a page; nil when the file does not contain all of it.
    func content(of page: UInt32) -> Fingerprint? {
        content { pread(descriptor, $0.baseAddress, $0.count, off_t(Int64(page) - 1) * off_t(pageBytes)) == $0.count }
    }

    /// The checksum of the page in a WAL frame.
    func content(ofFrame frame: UInt32, in log: UnsafeMutablePointer<sqlite3_file>) -> Fingerprint? {
        let offset = WALHeader.offset(ofPageIn: Int64(frame), pageBytes: pageBytes)
        return content { log.pointee.pMethods.pointee.xRead(log, $0.baseAddress, Int32($0.count), offset) == SQLITE_OK }
    }

    /// A checksum in four independent lanes, for speed. No step loses information of its lane. The result is never stored.
    private func content(_ fill: (UnsafeMutableRawBufferPointer) -> Bool) -> Fingerprint? {
        func mix(_ lane: inout UInt64, _ word: UInt64) {
            let product = (lane ^ word) &* 0x9E37_79B9_7F4A_7C15
            lane = product << 29 | product >> 35
        }
        return withUnsafeTemporaryAllocation(of: UInt64.self, capacity: Int(pageBytes) / 8) { words in
            guard fill(UnsafeMutableRawBufferPointer(words)) else { return nil }
            var (first, second, third, fourth): (UInt64, UInt64, UInt64, UInt64) = (1, 2, 3, 4)
            for place in 0..<words.count / 4 {
                mix(&first, words[4 &* place])
                mix(&second, words[4 &* place &+ 1])
                mix(&third, words[4 &* place &+ 2])
                mix(&fourth, words[4 &* place &+ 3])
            }
            var hasher = Fingerprint.Hasher(seed: first)
            hasher.combine(second)
            hasher.combine(third)
            hasher.combine(fourth)
            return hasher.finish()
        }
    }
}

extension Connection {
    /// Runs `body` under the WAL's checkpoint lock. If a checkpoint is running, `body` is skipped.
    fileprivate func withoutCheckpoints(_ body: () -> Void) {
        guard let file = databaseFile, let lock = file.pointee.pMethods.pointee.xShmLock else { return }
        // WAL_CKPT_LOCK of https://www.sqlite.org/walformat.html.
        guard lock(file, 1, 1, SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE) == SQLITE_OK else { return }
        body()
        _ = lock(file, 1, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE)
    }
}
