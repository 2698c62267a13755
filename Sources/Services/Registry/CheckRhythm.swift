import PatinaCore

/// When a check looks: soon for the first time, and from then on so that those which began together do not go on together.
struct CheckRhythm {
    private let interval: Duration
    /// Within it all of this host look for the first time.
    private let beginning: Duration
    private var looks = 0

    /// - Parameter count: of checks on this host: a thousand a second begin, so that names are resolved and programs answer in time.
    init(every interval: Duration, among count: Int) {
        self.interval = interval
        beginning = min(interval, .milliseconds(max(200, count)))
    }

    /// Until the next look.
    mutating func pause(_ random: inout some RandomNumberGenerator) -> Duration {
        looks += 1
        switch looks {
        case 1: return .nanoseconds(.random(in: 0...beginning.nanoseconds, using: &random))
        case 2: return .nanoseconds(.random(in: interval.nanoseconds / 2...interval.nanoseconds, using: &random))
        default: return interval
        }
    }
}
