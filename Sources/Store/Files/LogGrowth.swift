/// Decides when the writer requests a checkpoint: when the WAL reaches a threshold, and again whenever it has grown by a fraction of that
/// because a reader or a slow disk delayed the last checkpoint.
package struct LogGrowth: Sendable {
    private let enough: Int
    private var next: Int
    private var last = 0

    /// - Parameter enough: the threshold in pages.
    package init(enough: Int = Checkpointer.thresholdPages) {
        self.enough = enough
        next = enough
    }

    /// - Parameter pages: the size of the WAL after the last commit.
    package mutating func needsCheckpoint(pages: Int) -> Bool {
        // After a reset, one large commit may already exceed the threshold.
        if pages < enough || pages < last { next = enough }
        last = pages
        guard pages >= next else { return false }
        next = pages + enough / 4
        return true
    }
}
