import PatinaProtocol

/// A token bucket that allows `burst` events at once and then `perSecond`. It limits the responses and log lines that unauthenticated hosts
/// can trigger.
struct RateLimit {
    private let burst: Int64
    private let perSecond: Int64
    private var credit: Int64
    private var last: Instant
    private var suppressed = 0

    init(burst: Int64, perSecond: Int64, now: Instant) {
        self.burst = burst
        self.perSecond = perSecond
        credit = burst * 1_000_000_000
        last = now
    }

    /// Takes a token. Returns the number of events suppressed since the last allowed one, or nil if this one is suppressed too.
    mutating func take(now: Instant) -> Int? {
        let passed = min(max(0, (now - last).nanoseconds), 60_000_000_000)
        last = now
        credit = min(burst * 1_000_000_000, credit + passed * perSecond)
        guard credit >= 1_000_000_000 else {
            suppressed += 1
            return nil
        }
        credit -= 1_000_000_000
        defer { suppressed = 0 }
        return suppressed
    }
}
