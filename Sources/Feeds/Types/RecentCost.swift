import PatinaCore

/// The time that a query has used in the current and the previous minute.
struct RecentCost {
    private static let window = Duration.seconds(60)

    /// The start of the current window. Nil before the first run.
    private var start: Instant?
    private var present = Duration.zero
    /// Nil in the first window.
    private var previous: Duration?
    /// The total time since the query first ran.
    private(set) var total = Duration.zero

    mutating func add(_ work: Duration, now: Instant) {
        advance(to: now)
        present += work
        total += work
    }

    /// The cost per elapsed second, assuming at least one second.
    func perSecond(now: Instant) -> Duration {
        var cost = self
        cost.advance(to: now)
        let passed = now - (cost.start ?? now) + (cost.previous == nil ? .zero : Self.window)
        return (cost.present + (cost.previous ?? .zero)) * 1_000 / max(passed.milliseconds, 1_000)
    }

    private mutating func advance(to now: Instant) {
        guard let start else {
            self.start = now
            return
        }
        guard now - start >= Self.window else { return }
        let windows = (now - start).nanoseconds / Self.window.nanoseconds
        (self.start, previous, present) = (start + Self.window * windows, windows == 1 ? present : .zero, .zero)
    }
}
