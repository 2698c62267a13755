import PatinaLogging
import PatinaProtocol

/// What goes wrong again and again, thousands of times maybe, mostly has one cause: the log has the first case of each cause, and then
/// their number now and then.
struct CauseLog {
    /// Between two lines about one cause.
    static let pause = Duration.seconds(600)
    /// Causes that are told apart; more are taken for one.
    static let causeLimit = 64

    private struct Cause {
        var toldAt: Instant
        /// Cases since then.
        var count = 0
    }

    private var causes: [String: Cause] = [:]

    /// What to log of a case; nil when nothing is to be logged now.
    ///
    /// - Parameters:
    ///   - subject: whom it is about; each has causes of its own.
    ///   - details: of this case; they do not tell causes apart.
    mutating func line(_ reason: String, of subject: String = "", _ details: Logger.Metadata = [:], now: Instant) -> Logger.Metadata? {
        // Numbers tell the cases of one cause apart.
        var key = subject + " " + reason.filter { !$0.isNumber }
        if causes[key] == nil, causes.count >= Self.causeLimit { key = "" }
        var line = details
        line["reason"] = "\(reason)"
        guard let known = causes[key] else {
            causes[key] = Cause(toldAt: now)
            return line
        }
        causes[key]?.count += 1
        guard now - known.toldAt >= Self.pause else { return nil }
        causes[key] = Cause(toldAt: now)
        line["times since the last such line"] = "\(known.count + 1)"
        return line
    }
}
