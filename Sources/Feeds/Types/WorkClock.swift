import PatinaCore

/// Measures a query's CPU time. Wall time would mark a query as slow when its thread was merely descheduled, and it would then queue behind
/// the really slow ones.
struct WorkClock {
    struct Start {
        let wall: Instant
        fileprivate let worked: Instant
    }

    /// Reading the thread's CPU time is a system call, so a reading is reused for this long, and shorter runs use wall time.
    private static let grain = Duration.milliseconds(1)

    private let now: @Sendable () -> Instant
    private let worked: (@Sendable () -> Instant)?
    private var reading: Start?

    /// - Parameter worked: the thread's CPU time. Nil uses wall time.
    init(now: @escaping @Sendable () -> Instant, worked: (@Sendable () -> Instant)?) {
        self.now = now
        self.worked = worked
    }

    mutating func start() -> Start {
        let wall = now()
        guard let worked else { return Start(wall: wall, worked: .zero) }
        if let reading, wall - reading.wall < Self.grain { return Start(wall: wall, worked: reading.worked) }
        let start = Start(wall: wall, worked: worked())
        reading = start
        return start
    }

    /// Overestimates by at most a millisecond.
    func work(since start: Start) -> Duration {
        let passed = now() - start.wall
        guard passed > Self.grain, let worked else { return passed }
        return min(passed, worked() - start.worked)
    }

    /// Makes no system call until `limit` has passed on the wall clock.
    func hasWorked(longerThan limit: Duration, since start: Start) -> Bool {
        now() - start.wall > limit && worked.map { $0() - start.worked > limit } ?? true
    }
}
