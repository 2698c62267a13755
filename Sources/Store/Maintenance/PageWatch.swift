import CSQLite
import Glibc
import PatinaProtocol
import Synchronization

/// Notices when somebody writes into the open database's file past SQLite, as `cp` and `truncate` do. Its name still leads to it, and
/// SQLite goes on with whatever pages it finds.
///
/// Only checkpoints write that file, of whatever program, and they write what frames of the log say. So some pages are remembered: each
/// must be as it was, or as a frame has it that may have been moved since. Of a log that somebody else has begun anew nothing can be told;
/// then the pages are remembered as they are.
final class PageWatch: Sendable {
    private struct Note {
        /// Of the log, and how much of it had been moved.
        var salts: UInt64
        var moved: UInt32
        /// No checkpoint had failed half-way.
        var isSettled: Bool
        /// Of the file.
        var bytes: Int64
        var pages: [PageWitness.Page]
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
            state.isMoving = !state.isOverwritten && LogHeader.holds(connection)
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
        guard let index = LogIndex(connection), index.frames > 0, index.moved == index.frames else { return nil }
        _ = isOverwritten(connection)
        return index.position
    }

    /// To be called after that commit, or when that transaction was taken back but has begun the log anew.
    ///
    /// - Returns: what the log has found, if it has begun anew and that is known for certain.
    func hasWritten(_ connection: Connection, former: (salts: UInt64, frames: UInt32)) -> PageWitness? {
        guard let salts = LogIndex(connection)?.salts, LogIndex.isNext(salts, to: former.salts) else { return nil }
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
        guard !state.isOverwritten, !state.isMoving, let index = LogIndex(connection), let log = connection.logFile,
            let descriptor = connection.databaseDescriptor
        else { return }
        // Nobody moves pages meanwhile, in other processes either, so that none is seen half-written.
        connection.withoutCheckpoints {
            let (salts, frames) = index.position
            guard frames > 0 else { return }
            let file = DatabaseFile(descriptor: descriptor, pageBytes: index.pageBytes)
            let now = (moved: index.moved, isSettled: index.moved == index.attempted, bytes: file.bytes)
            if let note = state.note, note.salts == salts {
                let isUntouched = note.moved == now.moved && note.isSettled && now.isSettled
                let isForeign =
                    isUntouched
                    ? now.bytes < note.bytes || note.pages.contains { file.content(of: $0.number) != $0.content }
                    : hasForeignPage(note, file, log, index, frames: (note.moved <= now.moved ? min(note.moved, frames) : 0)..<frames)
                // The writer of another process may have begun the log anew meanwhile.
                if isForeign, index.position.salts == salts { state.isOverwritten = true }
                if isUntouched || isForeign { return }
            }
            let known = state.note?.pages.map(\.number) ?? state.numbers
            let pages = numbers(known, file, log, moved: now.moved).compactMap { number in
                file.content(of: number).map { PageWitness.Page(number: number, content: $0) }
            }
            guard index.position.salts == salts else { return }
            state.note = Note(salts: salts, moved: now.moved, isSettled: now.isSettled, bytes: now.bytes, pages: pages)
        }
    }

    /// True when a page is neither as it was nor as one of the frames has it.
    private static func hasForeignPage(
        _ note: Note, _ file: DatabaseFile, _ log: UnsafeMutablePointer<sqlite3_file>, _ index: LogIndex, frames: Range<UInt32>
    ) -> Bool {
        var changed: [UInt32: Fingerprint] = [:]
        let hole = file.hole
        for page in note.pages {
            let present = file.content(of: page.number)
            guard present != page.content else { continue }
            // What the database no longer needed may have been cut off, and may be there again as a hole. The first page is always there.
            guard let present, present != hole else {
                if page.number == 1 { return true }
                continue
            }
            changed[page.number] = present
        }
        func explain(by frame: UInt32) {
            guard let number = LogHeader.readPage(log, ofFrame: Int64(frame), pageBytes: file.pageBytes), let present = changed[number],
                let moved = LogHeader.readContent(log, ofFrame: Int64(frame), pageBytes: file.pageBytes)
            else { return }
            if PageWitness.fingerprint(moved) == present { changed[number] = nil }
        }
        // The newest frame of a page is the one that was moved, mostly. Each look at the log is a system call, so its index is asked
        // where to look; only what that does not explain has all frames read.
        let hints = index.frames(in: frames, holding: note.pages.map(\.number).filter { changed[$0] != nil })
        for hint in hints.reversed() where changed[hint.page] != nil { explain(by: hint.frame) }
        for frame in frames.reversed() where !changed.isEmpty { explain(by: frame) }
        return !changed.isEmpty
    }

    /// The first page and the last, some that were moved last, and some of those that were looked at before.
    private static func numbers(
        _ known: [UInt32], _ file: DatabaseFile, _ log: UnsafeMutablePointer<sqlite3_file>, moved: UInt32
    ) -> [UInt32] {
        let distance = max(1, Int(moved) / pageLimit)
        let newest = stride(from: Int64(moved) - 1, through: 0, by: -distance).prefix(pageLimit).compactMap {
            LogHeader.readPage(log, ofFrame: $0, pageBytes: file.pageBytes)
        }
        var numbers: [UInt32] = []
        for number in [1, UInt32(clamping: file.bytes / file.pageBytes)] + newest + known.prefix(pageLimit)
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
    var hole: Fingerprint { PageWitness.fingerprint([UInt8](repeating: 0, count: Int(pageBytes))) }

    /// Nil when the file does not have all of the page.
    func content(of page: UInt32) -> Fingerprint? {
        withUnsafeTemporaryAllocation(byteCount: Int(pageBytes), alignment: 8) { memory in
            let bytes = UnsafeRawBufferPointer(rebasing: memory[..<Int(pageBytes)])
            let count = pread(descriptor, memory.baseAddress, bytes.count, off_t(Int64(page) - 1) * off_t(pageBytes))
            return count == bytes.count ? PageWitness.fingerprint(bytes: bytes) : nil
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
