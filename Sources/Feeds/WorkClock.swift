import PatinaCore

/// Tells how long a query has worked, without the time for which the machine gave its thread no processor. A query that is taken for a long
/// one because of that would wait behind all those that are.
struct WorkClock {
    struct Start {
        let wall: Instant
        fileprivate let worked: Instant
    }

    /// Reading the thread's time is a system call: one reading serves for so long, and nothing shorter is looked into.
    private static let grain = Duration.milliseconds(1)

    private let now: @Sendable () -> Instant
    private let worked: (@Sendable () -> Instant)?
    private var reading: Start?

    /// - Parameter worked: how long the thread has worked; nil: all time is work.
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

    /// A millisecond too much at most.
    func work(since start: Start) -> Duration {
        let passed = now() - start.wall
        guard passed > Self.grain, let worked else { return passed }
        return min(passed, worked() - start.worked)
    }

    /// Cheap as long as less than that has passed.
    func hasWorked(longerThan limit: Duration, since start: Start) -> Bool {
        now() - start.wall > limit && worked.map { $0() - start.worked > limit } ?? true
    }
}
