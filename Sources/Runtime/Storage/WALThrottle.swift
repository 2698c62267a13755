import PatinaStore

/// Diagnoses from a checkpoint's result why the WAL is long: either a reader pins it, or writes outpace the disk. Only the second can be
/// fixed by throttling the writer.
///
/// Without throttling, such a WAL never restarts, because as many pages are added during a checkpoint as it copies.
struct WALThrottle: Sendable {
    /// The diagnosis of one checkpoint.
    enum Verdict: Equatable, Sendable {
        /// So few pages are left that the writer checkpoints them.
        case nearlyMoved
        /// The WAL is below the warning threshold.
        case short
        /// No page could be checkpointed since the last time.
        case heldByReader
        /// Checkpoints progress too slowly. They catch up if the writer waits as long per page as checkpointing one takes.
        case outpaced(pause: Duration)
    }

    private let limitPages: Int
    /// The number of WAL pages that were in the database after the last checkpoint.
    private var movedPages = 0

    /// - Parameter limitPages: a shorter WAL needs no action, whatever the cause.
    init(limitPages: Int) { self.limitPages = limitPages }

    /// - Parameter took: how long the checkpoint took.
    mutating func diagnose(_ outcome: Checkpointer.Outcome, took: Duration) -> Verdict {
        let moved = outcome.logPages - outcome.waitingPages
        // A smaller number means that the WAL has restarted meanwhile.
        let progress = moved < movedPages ? moved : moved - movedPages
        movedPages = moved
        if outcome.isLeftToWriter { return .nearlyMoved }
        guard outcome.logPages >= limitPages else { return .short }
        return progress == 0 ? .heldByReader : .outpaced(pause: took / progress)
    }
}
