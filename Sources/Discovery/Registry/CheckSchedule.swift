import PatinaCore

/// Schedules the runs of a health check. The first run comes soon, and jitter keeps checks that started together from staying in step.
struct CheckSchedule {
    private let interval: Duration
    /// All checks of this host have their first run within this time.
    private let beginning: Duration
    private var runs = 0

    /// - Parameter count: the number of checks on this host. About a thousand start per second, so that resolvers and services keep up.
    init(every interval: Duration, among count: Int) {
        self.interval = interval
        beginning = min(interval, .milliseconds(max(200, count)))
    }

    /// The delay before the next run.
    mutating func pause(_ random: inout some RandomNumberGenerator) -> Duration {
        runs += 1
        switch runs {
        case 1: return .nanoseconds(.random(in: 0...beginning.nanoseconds, using: &random))
        case 2: return .nanoseconds(.random(in: interval.nanoseconds / 2...interval.nanoseconds, using: &random))
        default: return interval
        }
    }
}
