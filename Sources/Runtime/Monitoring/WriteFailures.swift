import PatinaProtocol

/// Whether the database takes what it is given: while it does not, this node looks well to whoever only reads.
struct WriteFailures {
    /// Peers' changes are tried again more often than this. When none has failed for so long, something small is written to find out.
    static let pause = Duration.seconds(20)

    private var last: (reason: String, at: Instant)?

    /// - Returns: true when all was well before.
    mutating func failed(_ reason: String, now: Instant) -> Bool {
        defer { last = (reason, now) }
        return last == nil
    }

    /// What somebody wanted to have written was written.
    mutating func succeeded() { last = nil }

    /// True when nobody has tried for long.
    func needsTrial(now: Instant) -> Bool { last.map { now - $0.at >= Self.pause } ?? false }

    /// It is another program that keeps this one from writing, and not the disk.
    var isLockedOut: Bool { last?.reason.contains("database is locked") == true }

    private var advice: String { isLockedOut ? " by another program, which has a transaction open: end that, or the program" : "" }

    /// For an operator; nil when all is well.
    var problem: String? {
        last.map {
            "the database cannot be written: \($0.reason)\(advice). What is written here is refused, and what others write "
                + "is missing"
        }
    }
}
