import Glibc

/// Prints a message and exits on SIGBUS, which the kernel sends when a block of a memory-mapped file cannot be read. SQLite cannot report
/// this as an error.
public enum BusErrorHandler {
    /// Written once, before the handler can run.
    private nonisolated(unsafe) static var words: UnsafeBufferPointer<UInt8>?

    /// Installs the handler, which writes `sentence` to standard error and exits with status 1.
    public static func install(_ sentence: String) {
        let bytes = Array((sentence + "\n").utf8)
        let memory = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: bytes.count)
        _ = memory.initialize(from: bytes)
        words = UnsafeBufferPointer(memory)
        signal(SIGBUS) { _ in
            // Only async-signal-safe calls are allowed here.
            if let words = BusErrorHandler.words { _ = write(STDERR_FILENO, words.baseAddress, words.count) }
            _exit(1)
        }
    }
}
