import CSQLite
import Glibc
import PatinaCore
import Synchronization

/// Notices when somebody writes into the open database's file past SQLite, as `cp` and `truncate` do. Its name still leads to it, and
/// SQLite goes on with whatever pages it finds.
///
/// Only checkpoints write that file, of whatever program, and they write what frames of the log say. So some pages are remembered: each
/// must be as it was, or as a frame has it that may have been moved since. Of a log that somebody else has begun anew nothing can be told;
/// then the pages are remembered as they are.
final class PageWatch: Sendable {
    private struct Page {
        /// Counts from 1.
        var number: UInt32
        var content: Fingerprint
    }

    private struct Note {
        /// Of the log, and how much of it had been moved.
        var salts: UInt64
        var moved: UInt32
        /// No checkpoint had failed half-way.
        var isSettled: Bool
        /// Of the file.
        var bytes: Int64
        var pages: [Page]
    }

    private struct State {
        var note: Note?
        var isOverwritten = false
        /// A checkpoint of this process is under way.
        var isMoving = false
        /// The pages to look at first.
        var numbers: [UInt32]
        /// Of the last complete checkpoint.
        var witness: PageWitness?
    }

    private let state: Mutex<State>

    /// Pages that are remembered of the newest checkpoint, and of those before it.
    private static let pageLimit = 24

    /// - Parameter witness: what the last run of the database wrote down: pages that changed last.
    init(_ witness: PageWitness?) { state = Mutex(State(numbers: witness?.pages.map(\.number) ?? [])) }

    /// True once the file was overwritten. Says so without a look when somebody else looks, or moves pages.
    func isOverwritten(_ connection: Connection) -> Bool {
        state.withLockIfAvailable { state in
            Self.look(connection, &state)
            return state.isOverwritten
        } ?? false
    }

    /// To be called before a checkpoint. False when there must be none: it would mix what is left of both.
    func willMove(_ connection: Connection) -> Bool {
        state.withLock { state in
            Self.look(connection, &state)
            state.isMoving = !state.isOverwritten && WALHeader.holds(connection)
            return state.isMoving
        }
    }

    /// To be called after each checkpoint, well or not.
    func hasMoved(_ connection: Connection) {
        state.withLock { state in
            state.isMoving = false
            Self.look(connection, &state)
        }
    }

    // MARK: A log that begins anew

    /// To be called when a transaction holds the write lock. Looks at the pages if its commit may begin the log anew: what they may be
    /// changed to is known until then.
    ///
    /// - Returns: that log and its length; nil when the log goes on.
    func willWrite(_ connection: Connection) -> (salts: UInt64, frames: UInt32)? {
        guard let index = WALIndex(connection), index.frames > 0, index.backfilled == index.frames else { return nil }
        state.withLockIfAvailable { state in
            // Mostly the checkpoint has seen to it. What has changed since is no frame's doing, and the next look finds it as well.
            if let note = state.note, note.isSettled, (note.salts, note.moved) == index.position { return }
            Self.look(connection, &state)
        }
        return index.position
    }

    /// To be called after that commit, or when that transaction was taken back but has begun the log anew.
    ///
    /// - Returns: what the log has found, if it has begun anew and that is known for certain.
    func hasWritten(_ connection: Connection, former: (salts: UInt64, frames: UInt32)) -> PageWitness? {
        guard let salts = WALIndex(connection)?.salts, WALIndex.isNext(salts, to: former.salts) else { return nil }
        return state.withLock { state in
            if let note = state.note, note.salts == former.salts, note.moved == former.frames, note.isSettled {
                state.note?.salts = salts
                state.note?.moved = 0
            }
            return state.isOverwritten ? nil : state.witness?.found(by: salts, after: former)
        }
    }

    /// To be called when a checkpoint has moved all of the log.
    func note(_ witness: PageWitness?) { state.withLock { $0.witness = witness } }

    /// To be called when the log's file does not hold what was written to it: nothing is moved any more.
    func stopMoving() { state.withLock { $0.isOverwritten = true } }

    // MARK: Looking

    private static func look(_ connection: Connection, _ state: inout State) {
        guard !state.isOverwritten, !state.isMoving, let index = WALIndex(connection), let log = connection.logFile,
            let descriptor = connection.databaseDescriptor
        else { return }
        // Nobody moves pages meanwhile, in other processes either, so that none is seen half-written.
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
                // The writer of another process may have begun the log anew meanwhile.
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

    /// True when one of the pages, which are not as they were, is not as one of the frames has it either.
    private static func hasForeignPage(
        _ pages: [(number: UInt32, content: Fingerprint?)], _ file: DatabaseFile, _ log: UnsafeMutablePointer<sqlite3_file>,
        _ index: WALIndex, frames: Range<UInt32>
    ) -> Bool {
        var changed: [Page] = []
        let hole = file.hole
        for page in pages {
            // What the database no longer needed may have been cut off, and may be there again as a hole. The first page is always there.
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
        // The newest frame of a page is the one that was moved, mostly. Each look at the log is a system call, so its index is asked
        // where to look; only what that does not explain has all frames read.
        for hint in index.frames(in: frames, holding: changed.map(\.number)).reversed() { explain(hint.page, by: hint.frame) }
        for frame in frames.reversed() {
            if changed.isEmpty { break }
            explain(WALHeader.readPage(log, ofFrame: Int64(frame), pageBytes: file.pageBytes), by: frame)
        }
        return !changed.isEmpty
    }

    /// The first page and the last, some that were moved last, and some of those that were looked at before.
    private static func numbers(_ known: [UInt32], _ file: DatabaseFile, _ index: WALIndex, moved: UInt32, bytes: Int64) -> [UInt32] {
        let distance = max(1, Int(moved) / pageLimit)
        let newest = stride(from: Int(moved) - 1, through: 0, by: -distance).prefix(pageLimit).compactMap { index.page(ofFrame: $0) }
        var numbers: [UInt32] = []
        for number in [1, UInt32(clamping: bytes / file.pageBytes)] + newest + known.prefix(pageLimit)
        where number > 0 && !numbers.contains(number) { numbers.append(number) }
        return numbers
    }
}

/// A database's file, read past SQLite and past its memory mapping: that would end the process behind the end of a file that was cut off.
private struct DatabaseFile {
    let descriptor: CInt
    let pageBytes: Int64

    var bytes: Int64 {
        var facts = stat()
        return fstat(descriptor, &facts) == 0 ? Int64(facts.st_size) : 0
    }

    /// What a page of zeros has.
    var hole: Fingerprint? {
        content { page in
            page.initializeMemory(as: UInt8.self, repeating: 0)
            return true
        }
    }

    /// Nil when the file does not have all of the page.
    func content(of page: UInt32) -> Fingerprint? {
        content { pread(descriptor, $0.baseAddress, $0.count, off_t(Int64(page) - 1) * off_t(pageBytes)) == $0.count }
    }

    /// Of the page in a frame of the database's log.
    func content(ofFrame frame: UInt32, in log: UnsafeMutablePointer<sqlite3_file>) -> Fingerprint? {
        let offset = WALHeader.offset(ofPageIn: Int64(frame), pageBytes: pageBytes)
        return content { log.pointee.pMethods.pointee.xRead(log, $0.baseAddress, Int32($0.count), offset) == SQLITE_OK }
    }

    /// In four lanes that do not wait for each other. No step loses what its lane had. The result is never stored.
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
    /// Runs `body` while nobody can move pages of the log, in no process; not at all when somebody does.
    fileprivate func withoutCheckpoints(_ body: () -> Void) {
        guard let file = databaseFile, let lock = file.pointee.pMethods.pointee.xShmLock else { return }
        // WAL_CKPT_LOCK of https://www.sqlite.org/walformat.html.
        guard lock(file, 1, 1, SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE) == SQLITE_OK else { return }
        body()
        _ = lock(file, 1, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE)
    }
}
