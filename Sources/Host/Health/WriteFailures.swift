import PatinaProtocol

/// Tracks whether writes to the database fail. Without this, such a node would look healthy to clients that only read.
struct WriteFailures {
    /// Merges are retried more often than this. If no write has failed for this long, a small probe write checks for recovery.
    static let pause = Duration.seconds(20)

    private var last: (reason: String, at: Instant)?

    /// - Returns: true for the first failure after a success.
    mutating func failed(_ reason: String, now: Instant) -> Bool {
        defer { last = (reason, now) }
        return last == nil
    }

    /// Records a successful write.
    mutating func succeeded() { last = nil }

    /// True if no write has been attempted for `pause` since the last failure.
    func needsProbe(now: Instant) -> Bool { last.map { now - $0.at >= Self.pause } ?? false }

    /// The cause is another process's lock, not the disk. The text is SQLite's.
    var isLockedOut: Bool { last?.reason.contains("database is locked") == true }

    private var advice: String {
        isLockedOut ? " by another program with an open transaction: end the transaction or stop the program" : ""
    }

    /// The problem text; nil if writes succeed.
    var problem: String? {
        last.map {
            "the database cannot be written: \($0.reason)\(advice). Local writes fail, and writes from other nodes are not applied"
        }
    }
}
