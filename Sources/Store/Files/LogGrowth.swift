/// When the writer asks for a checkpoint: when the log has become long, and again each time that it has grown by a part of that, because a
/// reader or a slow disk held the last one back.
package struct LogGrowth: Sendable {
    private let enough: Int
    private var next: Int
    private var last = 0

    /// - Parameter enough: pages that make a log long.
    package init(enough: Int = Checkpointer.thresholdPages) {
        self.enough = enough
        next = enough
    }

    /// - Parameter pages: of the log, after the last commit.
    package mutating func needsCheckpoint(pages: Int) -> Bool {
        // A log that has begun anew is long at once when its first commit is.
        if pages < enough || pages < last { next = enough }
        last = pages
        guard pages >= next else { return false }
        next = pages + enough / 4
        return true
    }
}
