import Glibc
import PatinaIO
import Synchronization

/// Writes data to standard output and everything else to standard error.
enum Output {
    /// Data that waits until it is worth a system call.
    private static let buffer = Mutex<[UInt8]>([])
    private static let bufferBytes = 64 * 1_024
    /// Somebody looks at standard output.
    static let isTerminal = isatty(STDOUT_FILENO) == 1
    private static let hasErrorTerminal = isatty(STDERR_FILENO) == 1

    /// One line of data.
    static func line(_ text: String) {
        bytes(Array(text.utf8) + [UInt8(ascii: "\n")])
    }

    /// One line of a list, whatever is in its cells, which tabs separate.
    static func record(_ cells: String...) { line(cells.map { VisibleText.shown($0) }.joined(separator: "\t")) }

    /// Data as it is. A terminal shows it at once, and control characters in place of obeying them.
    static func bytes(_ data: [UInt8]) {
        append(isTerminal ? Array(shown(String(decoding: data, as: UTF8.self)).utf8) : data)
    }

    /// One line with codes for colours, which a terminal is to obey. Text of strangers in it must have been made visible.
    static func styled(_ line: String) { append(Array(line.utf8) + [UInt8(ascii: "\n")]) }

    private static func append(_ bytes: [UInt8]) {
        let isFull = buffer.withLock { buffer in
            buffer += bytes
            return buffer.count >= bufferBytes
        }
        if isFull || isTerminal { flush() }
    }

    /// Hands over everything that was written so far. When nobody reads any more (`patina query … | head`), the process ends quietly.
    static func flush() {
        let pending = buffer.withLock { buffer in
            defer { buffer.removeAll(keepingCapacity: true) }
            return buffer
        }
        if !write(pending, to: STDOUT_FILENO) { exit(1) }
    }

    private static func shown(_ text: String) -> String { VisibleText.shown(text, as: .json, keepsLines: true) }

    /// One line for people.
    static func error(_ text: String) {
        flush()
        progress((hasErrorTerminal ? shown(text) : text) + "\n")
    }

    /// Text for people as it is, without a line end of its own. When nobody reads it, it is lost.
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
