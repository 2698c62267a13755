import CLinux
import Glibc

/// Records in a file what a thread was doing when it killed the process, for the next start to read.
///
/// A thread describes its work in a *note*: four words of memory, of which the first is 0 while it has no work. Keeping a note costs no
/// system call. The handler of fatal signals writes the crashing thread's note, and then lets the signal take its previous course.
///
/// The functions that call C are never inlined, because the C state is private to this file.
package enum CrashRecorder {
    /// What the handler wrote.
    package struct Record: Hashable, Sendable {
        package var build: UInt64
        /// Milliseconds since 1970.
        package var time: Int64
        /// 0 for `recordFatalError`.
        package var signal: Int32
        package var note: [UInt64]
    }

    private static let recordBytes = 8 * Int(PATINA_RECORD_WORDS)

    /// Records crashes in `path` from now on. The file's space is allocated now, so that a full disk takes the record too.
    ///
    /// - Returns: the record that an earlier process left. It stays in the file until `clear`.
    @inline(never)
    package static func install(at path: String, build: UInt64) throws(SystemError) -> Record? {
        let descriptor = try open(path)
        var words = [UInt64](repeating: 0, count: Int(PATINA_RECORD_WORDS))
        let isWhole = pread(descriptor, &words, recordBytes, 0) == recordBytes
        if !isWhole { erase(descriptor) }
        patina_crash_install(descriptor, build)
        guard isWhole, words[3] != 0 else { return nil }
        return Record(build: words[0], time: Int64(clamping: words[1]), signal: Int32(clamping: words[2]), note: Array(words[3...]))
    }

    /// Erases the record of an earlier process.
    package static func clear(at path: String) {
        guard let descriptor = try? open(path) else { return }
        erase(descriptor)
        close(descriptor)
    }

    /// The calling thread's own note, valid until the thread ends.
    @inline(never)
    package static func watchThread() -> UnsafeMutablePointer<UInt64> { patina_crash_watch_thread(0) }

    /// Makes `sharedNote` the note of the calling thread, which runs queries for other threads.
    @inline(never)
    package static func watchQueryThread() { _ = patina_crash_watch_thread(1) }

    /// The note of all threads that run queries.
    @inline(never)
    package static func sharedNote() -> UnsafeMutablePointer<UInt64> { patina_crash_shared_note() }

    /// Records the calling thread's note, because the process is about to exit on an error of that work.
    @inline(never)
    package static func recordFatalError() { patina_crash_record(0) }

    private static func open(_ path: String) throws(SystemError) -> CInt {
        let descriptor = Glibc.open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0o600)
        guard descriptor >= 0 else { throw SystemError("open \(path)") }
        return descriptor
    }

    private static func erase(_ descriptor: CInt) { _ = pwrite(descriptor, [UInt8](repeating: 0, count: recordBytes), recordBytes, 0) }
}
