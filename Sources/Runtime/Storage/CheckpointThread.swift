import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// The thread that checkpoints the WAL concurrently with the writer, whenever the writer reports that the WAL is long.
///
/// A reader with an old snapshot prevents the WAL from restarting. The WAL then grows and reads get slower, but nothing blocks. This is
/// logged, and the file is truncated once the reader has finished. If writes outpace the disk, the writer is throttled (`WALThrottle`). If
/// readers overlap indefinitely, they are cancelled (`ForcedWALReset`).
final class CheckpointThread: Sendable {
    private enum Request: Sendable {
        case idle, wanted, stop
        /// The writer checkpoints the rest. This thread waits meanwhile, or the two would conflict.
        case leftToWriter
    }

    private let request = Monitor(Request.idle)
    private let stopped = OneShot<Void>()

    /// - Parameters:
    ///   - warningBytes: the WAL size above which a warning is logged, and writes that outpace the disk are throttled.
    ///   - pace: receives the time that the writer should wait per page written; zero for no throttling.
    ///   - finish: called when few enough pages are left for the writer to checkpoint them itself.
    ///   - fatal: completed on a fatal storage error.
    init(
        _ checkpointer: Handover<Checkpointer>, warningBytes: Int64, walReset: ForcedWALReset, logger: Logger, fatal: OneShot<StoreError>,
        pace: @escaping @Sendable (Duration) -> Void, finish: @escaping @Sendable () -> Void
    ) {
        startThread(named: "patina-checkpoint") { [self] in
            let checkpointer = checkpointer.take()
            let warningPages = Int(warningBytes / Self.pageBytes)
            var throttle = WALThrottle(limitPages: warningPages)
            var warnedPages = warningPages
            var failures = RepeatedFailureLog()
            var walReset = walReset
            while true {
                let isWanted = request.wait { request -> Bool? in
                    switch request {
                    case .idle, .leftToWriter: return nil
                    case .wanted:
                        request = .idle
                        return true
                    case .stop: return false
                    }
                }
                guard isWanted else { break }
                do throws(StoreError) {
                    let began = Instant.now
                    let found = try checkpointer.run()
                    let took = Instant.now - began
                    let outcome = try walReset.resetIfNeeded(after: found, checkpointer, logger)
                    let verdict = throttle.diagnose(outcome, took: took)
                    let reason: Logger.Message
                    switch verdict {
                    case .nearlyMoved:
                        warnedPages = warningPages
                        pace(.zero)
                        if outcome.waitingPages > 0, leaveToWriter() { finish() }
                        continue
                    case .short:
                        pace(.zero)
                        continue
                    case .heldByReader:
                        pace(.zero)
                        reason = "the WAL is growing because a long-running reader prevents checkpoints"
                    case .outpaced(let pause):
                        pace(pause)
                        reason = "the WAL is growing because writes outpace the disk; throttling transactions"
                    }
                    guard outcome.logPages >= warnedPages else { continue }
                    logger.warning(reason, metadata: ["pages": "\(outcome.logPages)", "waiting": "\(outcome.waitingPages)"])
                    // Warn again when it has doubled.
                    warnedPages = outcome.logPages * 2
                } catch {
                    if error.isFatal { fatal.complete(error) }
                    if let line = failures.line(error.description, now: .now) {
                        logger.error("WAL checkpoint failed", metadata: line)
                    }
                }
            }
            checkpointer.close()
            stopped.complete(())
        }
    }

    static let pageBytes: Int64 = 4_096

    /// Requests a checkpoint without waiting for it.
    func want() {
        request.withLockSignalling { request in
            if request == .idle { request = .wanted }
        }
    }

    /// Signals that the writer has finished or abandoned its part of a checkpoint.
    func finished() {
        request.withLock { request in
            if request == .leftToWriter { request = .idle }
        }
    }

    /// Returns false if this thread must exit.
    private func leaveToWriter() -> Bool {
        request.withLock { request in
            if request == .stop { return false }
            request = .leftToWriter
            return true
        }
    }

    /// Stops the thread. Returns false if a checkpoint is still running after `duration`; the thread then exits later.
    func close(atMost duration: Duration) async -> Bool {
        request.withLockBroadcasting { $0 = .stop }
        return await stopped.wait(atMost: duration) != nil
    }
}
