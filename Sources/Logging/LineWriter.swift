import Glibc
import PatinaCore
import PatinaIO
import Synchronization

/// Writes finished lines to a descriptor on a thread of its own: one that takes nothing, like the pipe to a journal that hangs, holds up
/// nobody who logs. What waits is bounded; what finds no room is counted, and said in one line as soon as there is room again.
final class LineWriter: Sendable {
    /// How much may wait, and for how long at the end.
    struct Limits: Hashable, Sendable {
        /// Bytes of lines that wait at most.
        var waitingBytes = 1 << 20
        /// So many more for critical lines, which are the last that a broken agent has to say.
        var criticalBytes = 64 << 10
        /// How long the end of the process waits for the descriptor.
        var exitGrace = Duration.seconds(1)
    }

    private struct State {
        /// Whole lines.
        var waiting: [UInt8] = []
        /// Lines that found no room since the thread last looked.
        var lost = 0
        var hasThread = false
        var isWriting = false

        var isIdle: Bool { waiting.isEmpty && lost == 0 && !isWriting }
    }

    /// Those that the end of the process waits for.
    private static let writers = Mutex<[LineWriter]>([])

    private let descriptor: CInt
    private let limits: Limits
    private let lossLine: @Sendable (Int) -> [UInt8]
    private let state = Monitor(State())

    /// - Parameter lossLine: the line, with its line feed, that says that so many are missing.
    init(descriptor: CInt, limits: Limits = Limits(), lossLine: @escaping @Sendable (Int) -> [UInt8]) {
        self.descriptor = descriptor
        self.limits = limits
        self.lossLine = lossLine
    }

    /// Takes a line with its line feed. Never waits for the descriptor.
    func write(_ line: [UInt8], isCritical: Bool = false) {
        let mustStart = state.withLockBroadcasting { state in
            let room = limits.waitingBytes + (isCritical ? limits.criticalBytes : 0)
            if state.waiting.count + line.count <= room { state.waiting += line } else { state.lost += 1 }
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

    /// What waits, and behind it what is missing.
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
                // Whoever shares the descriptor made it non-blocking.
                var wanted = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                poll(&wanted, 1, -1)
            } else if errno != EINTR {
                // Nobody will ever read it.
                return
            }
        }
    }

    /// Whole lines that the system writes in one go: other processes may write to the same pipe.
    private static func pieceLength(_ lines: ArraySlice<UInt8>) -> Int {
        let feed = UInt8(ascii: "\n")
        let end = lines.prefix(Int(PIPE_BUF)).lastIndex(of: feed) ?? lines.firstIndex(of: feed)
        return end.map { $0 + 1 - lines.startIndex } ?? lines.count
    }
}
