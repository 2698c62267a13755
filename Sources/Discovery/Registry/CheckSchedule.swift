import PatinaCore

/// Schedules the runs of a health check. The first run comes soon, and jitter keeps checks that started together from staying in step.
struct CheckSchedule {
    private let interval: Duration
    /// All checks of this host have their first run within this time.
    private let beginning: Duration
    private var runs = 0
    private var random: Random

    /// About a thousand checks start per second, so that resolvers and services keep up.
    static func beginning(among count: Int) -> Duration { .milliseconds(max(200, count)) }

    /// - Parameter count: the number of checks on this host.
    init(every interval: Duration, among count: Int, seed: UInt64) {
        random = Random(seed: seed)
        self.interval = interval
        beginning = min(interval, Self.beginning(among: count))
    }

    /// The delay before the next run.
    mutating func pause() -> Duration {
        runs += 1
        switch runs {
        case 1: return random.duration(in: .zero...beginning)
        case 2: return random.duration(in: interval / 2...interval)
        default: return interval
        }
    }
}
