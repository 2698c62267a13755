import Glibc
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// Lets a write-ahead log begin anew that readers keep from it for good.
///
/// SQLite begins a log anew only at a moment at which nobody reads in it. Where one query begins before the other has ended there is no
/// such moment, however short each of them is, and the log grows until the disk is full. So the moment is made: those who read end, nobody
/// begins to, the writer waits, and all pages are moved. Whoever begins after that reads the database alone, and lets it begin anew.
struct LogRelief: Sendable {
    /// For so long queries may go on by themselves.
    private static let grace = Duration.milliseconds(300)
    /// How long each of readers and writer is waited for, and the writer waits, at most.
    private static let patience = Duration.seconds(10)

    private enum Hold: Sendable { case wanted, held, released }

    private var bound: ReliefBound
    private let writer: WriterThread
    private let readers: ReaderPool
    private let subscriptions: SubscriptionThread

    /// - Parameter warningBytes: of a log that is warned of. Nothing is done about one of less than four times that.
    init(warningBytes: Int64, writer: WriterThread, readers: ReaderPool, subscriptions: SubscriptionThread) {
        bound = ReliefBound(limitPages: 4 * Int(warningBytes / CheckpointThread.pageBytes))
        self.writer = writer
        self.readers = readers
        self.subscriptions = subscriptions
    }

    /// Does it if the log is long enough, and returns what is left then. On the thread that has the checkpointer.
    mutating func relieve(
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
        // Most pages are moved beside the writer and new queries. Those would share the old snapshots, were any left.
        var ended = endQueries().count
        guard !isEnding else { return outcome }
        readers.pause(false)
        _ = try checkpointer.run()
        let last = endQueries()
        ended += last.count
        guard !isEnding else { return outcome }
        // What the new ones have held back, still beside the writer.
        var left = try checkpointer.run()
        if last.areGone, holdWriter(hold) {
            // Reads for peers and turns of followed queries go on, and some began before the last page was moved.
            for _ in 0..<3 {
                left = try checkpointer.run()
                let turn = subscriptions.presentTurn
                usleep(useconds_t(Self.grace.nanoseconds / 1_000))
                _ = wait(atMost: Self.patience / 5) { turn == nil || subscriptions.presentTurn != turn }
                if left.waitingPages == 0 { break }
            }
        }
        bound.relieved(leaving: left.logPages)
        logger.warning(
            "the write-ahead log is too long to wait for queries: those that held it back were ended (perf.wal_threshold_mb)",
            metadata: ["pages": "\(outcome.logPages)", "queries": "\(ended)", "waiting": "\(left.waitingPages)"])
        return left
    }

    private static let reason = StoreError.busy(
        message: "the query kept a very long write-ahead log from beginning anew (perf.wal_threshold_mb): ask again")

    /// Lets no query begin, and ends those that do not end by themselves.
    private func endQueries() -> (count: Int, areGone: Bool) {
        readers.pause(true)
        _ = wait(atMost: Self.grace) { readers.isIdle }
        let count = readers.endOpenQueries(because: Self.reason)
        return (count, wait(atMost: Self.patience) { readers.isIdle && subscriptions.longQueries?.isIdle != false })
    }

    /// False when the writer has something else to do for too long.
    private func holdWriter(_ hold: Monitor<Hold>) -> Bool {
        Task { [self] in
            try? await writer.request(lane: .control, timeout: nil) { _ in
                hold.withLock { if $0 == .wanted { $0 = .held } }
                _ = wait(atMost: Self.patience) { hold.withLock { $0 == .released } }
            }
        }
        return wait(atMost: Self.patience) { hold.withLock { $0 == .held } }
    }

    private var isEnding: Bool { writer.state.withLock { $0.isEnding } }

    /// False when it has not come true, or the node ends. Looking now and then will do for what happens once in a gigabyte.
    private func wait(atMost duration: Duration, until isTrue: () -> Bool) -> Bool {
        let deadline = Instant.now + duration
        while !isTrue() {
            guard Instant.now < deadline, !isEnding else { return false }
            usleep(5_000)
        }
        return true
    }
}
