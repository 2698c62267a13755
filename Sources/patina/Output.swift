import Glibc
import PatinaIO
import Synchronization

/// Buffers data for standard output, and writes messages to standard error. On a terminal it escapes control characters, so that stored
/// data cannot control the terminal.
enum Output {
    /// Output is buffered to save system calls.
    private static let buffer = Mutex<[UInt8]>([])
    private static let bufferBytes = 64 * 1_024
    /// Whether standard output is a terminal.
    static let isTerminal = isatty(STDOUT_FILENO) == 1
    private static let hasErrorTerminal = isatty(STDERR_FILENO) == 1

    /// One line of data.
    static func line(_ text: String) {
        bytes(Array(text.utf8) + [UInt8(ascii: "\n")])
    }

    /// Prints tab-separated cells on one line, escaping any tabs and newlines in them.
    static func record(_ cells: String...) { line(cells.map { VisibleText.escaped($0) }.joined(separator: "\t")) }

    /// Prints raw data. On a terminal it is flushed immediately, with control characters escaped.
    static func bytes(_ data: [UInt8]) {
        append(isTerminal ? Array(escaped(String(decoding: data, as: UTF8.self)).utf8) : data)
    }

    /// Prints a line with colour codes. The caller must escape untrusted text in it.
    static func styled(_ line: String) { append(Array(line.utf8) + [UInt8(ascii: "\n")]) }

    private static func append(_ bytes: [UInt8]) {
        let isFull = buffer.withLock { buffer in
            buffer += bytes
            return buffer.count >= bufferBytes
        }
        if isFull || isTerminal { flush() }
    }

    /// Writes the buffer. If the pipe is closed (`patina query … | head`), the process exits quietly.
    static func flush() {
        let pending = buffer.withLock { buffer in
            defer { buffer.removeAll(keepingCapacity: true) }
            return buffer
        }
        if write(pending, to: STDOUT_FILENO) { return }
        let code = errno
        if code != EPIPE { progress("error: cannot write to standard output: \(String(cString: strerror(code)))\n") }
        exit(1)
    }

    private static func escaped(_ text: String) -> String { VisibleText.escaped(text, as: .json, keepsLines: true) }

    /// Prints a message on standard error.
    static func error(_ text: String) {
        flush()
        progress((hasErrorTerminal ? escaped(text) : text) + "\n")
    }

    /// Prints text on standard error without a newline, ignoring write errors.
    static func progress(_ text: String) {
        write(Array(text.utf8), to: STDERR_FILENO)
    }

    /// False when not all could be written.
    @discardableResult
    private static func write(_ bytes: [UInt8], to descriptor: CInt) -> Bool {
        var written = 0
        while written < bytes.count {
            let count = bytes[written...].withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return false }
            written += count
        }
        return true
    }
}
