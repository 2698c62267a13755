import Glibc
import PatinaCore
import PatinaIO
import Synchronization

/// Writes log lines to a descriptor on a dedicated thread, so that a blocked output, such as the pipe to a hung journal, never blocks a
/// caller. The buffer is bounded. Lines that do not fit are dropped, and their count is logged when the output resumes.
final class LineWriter: Sendable {
    /// The size of the buffer, and the flush timeout at exit.
    struct Limits: Hashable, Sendable {
        /// The maximum size of the buffered lines in bytes.
        var waitingBytes = 1 << 20
        /// Extra space for critical lines, which are the last output of a failing agent.
        var criticalBytes = 64 << 10
        /// How long process exit waits for the buffer to be written.
        var exitGrace = Duration.seconds(1)
    }

    private struct State {
        /// The complete lines that wait to be written.
        var waiting: [UInt8] = []
        /// Lines dropped since the thread last took the buffer.
        var lost = 0
        var hasThread = false
        var isWriting = false

        var isIdle: Bool { waiting.isEmpty && lost == 0 && !isWriting }
    }

    /// The writers to flush at exit.
    private static let writers = Mutex<[LineWriter]>([])

    private let descriptor: CInt
    private let limits: Limits
    private let lossLine: @Sendable (Int) -> [UInt8]
    private let state = Monitor(State())

    /// - Parameter lossLine: returns the line, with its line feed, that reports a number of dropped lines.
    init(descriptor: CInt, limits: Limits = Limits(), lossLine: @escaping @Sendable (Int) -> [UInt8]) {
        self.descriptor = descriptor
        self.limits = limits
        self.lossLine = lossLine
    }

    /// Buffers a line with its line feed. Never blocks on the descriptor.
    func write(_ line: [UInt8], isCritical: Bool = false) {
        let mustStart = state.withLockBroadcasting { state in
            let capacity = limits.waitingBytes + (isCritical ? limits.criticalBytes : 0)
            if state.waiting.count + line.count <= capacity { state.waiting += line } else { state.lost += 1 }
            defer { state.hasThread = true }
            return !state.hasThread
        }
        if mustStart { start() }
    }

    /// Waits until all lines are written. False when that took longer than `duration`.
    @discardableResult
    func flush(atMost duration: Duration) -> Bool {
        let deadline = Instant.now + duration
        return state.waitWithDeadline { $0.isIdle ? .done(true) : .waiting(until: deadline) } ?? false
    }

    // MARK: The thread

    private func start() {
        let isFirst = Self.writers.withLock { writers in
            writers.append(self)
            return writers.count == 1
        }
        if isFirst {
            atexit {
                for writer in LineWriter.writers.withLock({ $0 }) { writer.flush(atMost: writer.limits.exitGrace) }
            }
        }
        startThread(named: "patina-log") { [self] in
            while true { writeAll(next()) }
        }
    }

    /// Waits for buffered lines and returns them, followed by the report of any dropped lines.
    private func next() -> [UInt8] {
        let (lines, lost) = state.wait { state -> ([UInt8], Int)? in
            guard !state.waiting.isEmpty || state.lost > 0 else { return nil }
            defer {
                state.waiting = []
                state.lost = 0
                state.isWriting = true
            }
            return (state.waiting, state.lost)
        }
        return lost > 0 ? lines + lossLine(lost) : lines
    }

    private func writeAll(_ lines: [UInt8]) {
        defer { state.withLockBroadcasting { $0.isWriting = false } }
        var rest = lines[...]
        while !rest.isEmpty {
            let piece = rest.prefix(Self.pieceLength(rest))
            let count = piece.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count >= 0 {
                rest = rest.dropFirst(count)
            } else if errno == EAGAIN {
                // Another process that shares the descriptor made it non-blocking.
                var wanted = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                poll(&wanted, 1, -1)
            } else if errno != EINTR {
                // The output is broken, so the lines are discarded.
                return
            }
        }
    }

    /// The length of the whole lines that fit one atomic write. Other processes may write to the same pipe.
    private static func pieceLength(_ lines: ArraySlice<UInt8>) -> Int {
        let feed = UInt8(ascii: "\n")
        let end = lines.prefix(Int(PIPE_BUF)).lastIndex(of: feed) ?? lines.firstIndex(of: feed)
        return end.map { $0 + 1 - lines.startIndex } ?? lines.count
    }
}
