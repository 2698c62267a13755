import Glibc
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// Forces the WAL to restart when overlapping readers would prevent that indefinitely (checkpoint starvation).
///
/// SQLite restarts the WAL only when no reader uses it. If queries always overlap, however short they are, the WAL grows until the disk is
/// full. This type creates a gap: it cancels running queries, holds back new ones, pauses the writer and checkpoints all pages. Later
/// queries read only the database file, so the WAL can restart.
struct ForcedWALReset: Sendable {
    /// How long running queries get to finish before they are cancelled.
    private static let grace = Duration.milliseconds(300)
    /// The timeout for waiting on the readers or the writer, and for pausing the writer.
    private static let timeout = Duration.seconds(10)

    private enum Hold: Sendable { case wanted, held, released }

    private var bound: WALResetThreshold
    private let writer: WriterThread
    private let readers: ReaderPool
    private let subscriptions: SubscriptionThread

    /// - Parameter warningBytes: the WAL size that is logged as a warning. A reset is forced at four times this size.
    init(warningBytes: Int64, writer: WriterThread, readers: ReaderPool, subscriptions: SubscriptionThread) {
        bound = WALResetThreshold(limitPages: 4 * Int(warningBytes / CheckpointThread.pageBytes))
        self.writer = writer
        self.readers = readers
        self.subscriptions = subscriptions
    }

    /// Forces a reset if the WAL is long enough, and returns the state afterwards. Call it on the checkpoint thread.
    mutating func resetIfNeeded(
        after outcome: Checkpointer.Outcome, _ checkpointer: Checkpointer, _ logger: Logger
    ) throws(StoreError) -> Checkpointer.Outcome {
        guard bound.isReached(by: checkpointer.log, pages: outcome.logPages), !isEnding else { return outcome }
        let hold = Monitor(Hold.wanted)
        subscriptions.longQueries?.pause(true)
        defer {
            hold.withLock { $0 = .released }
            subscriptions.longQueries?.pause(false)
            readers.pause(false)
        }
        // Checkpoint most pages while the writer and new queries run. Old queries go first, because new ones could share their snapshots.
        var ended = endQueries().count
        guard !isEnding else { return outcome }
        readers.pause(false)
        _ = try checkpointer.run()
        let last = endQueries()
        ended += last.count
        guard !isEnding else { return outcome }
        // Checkpoint the pages that the new queries pinned, still while the writer runs.
        var left = try checkpointer.run()
        if last.areGone, holdWriter(hold) {
            // Sync reads and subscription turns continue, and some started before the last page was checkpointed.
            for _ in 0..<3 {
                left = try checkpointer.run()
                let turn = subscriptions.presentTurn
                usleep(useconds_t(Self.grace.nanoseconds / 1_000))
                _ = wait(atMost: Self.timeout / 5) { turn == nil || subscriptions.presentTurn != turn }
                if left.waitingPages == 0 { break }
            }
        }
        bound.didReset(leaving: left.logPages)
        logger.warning(
            "the WAL exceeded its size limit; cancelled the queries that prevented checkpoints (perf.wal_threshold_mb)",
            metadata: ["pages": "\(outcome.logPages)", "queries": "\(ended)", "waiting": "\(left.waitingPages)"])
        return left
    }

    private static let reason = StoreError.busy(
        message: "the query was cancelled because it prevented the checkpoint of an oversized WAL (perf.wal_threshold_mb); retry it")

    /// Holds back new queries, and cancels those that do not finish within the grace period.
    private func endQueries() -> (count: Int, areGone: Bool) {
        readers.pause(true)
        _ = wait(atMost: Self.grace) { readers.isIdle }
        let count = readers.endOpenQueries(because: Self.reason)
        return (count, wait(atMost: Self.timeout) { readers.isIdle && subscriptions.longQueries?.isIdle != false })
    }

    /// Pauses the writer. Returns false if it stays busy for too long.
    private func holdWriter(_ hold: Monitor<Hold>) -> Bool {
        Task { [self] in
            try? await writer.request(lane: .control, timeout: nil) { _ in
                hold.withLock { if $0 == .wanted { $0 = .held } }
                _ = wait(atMost: Self.timeout) { hold.withLock { $0 == .released } }
            }
        }
        return wait(atMost: Self.timeout) { hold.withLock { $0 == .held } }
    }

    private var isEnding: Bool { writer.state.withLock { $0.isEnding } }

    /// Returns false on timeout or shutdown. Polling is good enough for something that happens once per gigabyte.
    private func wait(atMost duration: Duration, until isTrue: () -> Bool) -> Bool {
        let deadline = Instant.now + duration
        while !isTrue() {
            guard Instant.now < deadline, !isEnding else { return false }
            usleep(5_000)
        }
        return true
    }
}
