import Glibc

/// What a process says when the system ends it because a block of a mapped file cannot be read. SQLite has no way to notice that: the
/// signal comes in the place of an error.
public enum LastWords {
    /// Written once, before the handler can run.
    private nonisolated(unsafe) static var words: UnsafeBufferPointer<UInt8>?

    /// Makes `sentence` the last line on standard error when the process meets such a block; it exits with 1 then.
    public static func atBusError(_ sentence: String) {
        let bytes = Array((sentence + "\n").utf8)
        let memory = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: bytes.count)
        _ = memory.initialize(from: bytes)
        words = UnsafeBufferPointer(memory)
        signal(SIGBUS) { _ in
            // Nothing else is safe here.
            if let words = LastWords.words { _ = write(STDERR_FILENO, words.baseAddress, words.count) }
            _exit(1)
        }
    }
}
