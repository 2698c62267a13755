/// Decides when a WAL needs a `ForcedWALReset`: it is too long and still growing.
///
/// One large transaction can make the WAL arbitrarily long without any reader being at fault. That WAL restarts by itself once it is
/// checkpointed.
struct WALResetThreshold: Sendable {
    private let limitPages: Int
    /// The WAL that was last seen near or above the limit, and the length at which it is reset.
    private var watched: (log: UInt64, pages: Int)?

    init(limitPages: Int) { self.limitPages = limitPages }

    /// - Parameter log: a number that changes whenever the WAL restarts.
    mutating func isReached(by log: UInt64, pages: Int) -> Bool {
        if let watched, watched.log == log { return pages >= watched.pages }
        watched = pages + limitPages / 4 >= limitPages ? (log, pages + limitPages / 4) : nil
        return false
    }

    /// Records the pages left after a forced reset. A reset cannot help against a reader in another process, so the threshold rises instead
    /// of cancelling our queries again immediately.
    mutating func didReset(leaving pages: Int) { watched?.pages = max(limitPages, pages + pages / 4) }
}
