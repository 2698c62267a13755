import PatinaLogging
import PatinaProtocol

/// Rate-limits log lines about recurring failures. The first occurrence of each cause is logged, and then a count at intervals.
struct RepeatedFailureLog {
    /// The minimum interval between two lines about one cause.
    static let pause = Duration.seconds(600)
    /// The number of distinct causes tracked. Further causes share one entry.
    static let causeLimit = 64

    private struct Cause {
        var loggedAt: Instant
        /// Occurrences since the last line.
        var count = 0
    }

    private var causes: [String: Cause] = [:]

    /// Records an occurrence, and returns the metadata to log; nil if the line is suppressed.
    ///
    /// - Parameters:
    ///   - subject: the peer or object concerned. Each subject has its own causes.
    ///   - details: extra metadata that does not distinguish causes.
    mutating func line(_ reason: String, of subject: String = "", _ details: Logger.Metadata = [:], now: Instant) -> Logger.Metadata? {
        // Occurrences of one cause differ in their numbers, so ignore digits.
        var key = subject + " " + reason.filter { !$0.isNumber }
        if causes[key] == nil, causes.count >= Self.causeLimit { key = "" }
        var line = details
        line["reason"] = "\(reason)"
        guard let known = causes[key] else {
            causes[key] = Cause(loggedAt: now)
            return line
        }
        causes[key]?.count += 1
        guard now - known.loggedAt >= Self.pause else { return nil }
        causes[key] = Cause(loggedAt: now)
        line["times since the last such line"] = "\(known.count + 1)"
        return line
    }
}
