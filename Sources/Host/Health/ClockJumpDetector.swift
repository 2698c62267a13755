import PatinaProtocol

/// Detects steps of the wall clock by comparing it with the time since boot.
package struct ClockJumpDetector {
    /// Both clocks at one moment, in nanoseconds.
    package struct Reading: Sendable {
        var wall: Int64
        var boot: Int64
    }

    /// Tolerates slewing of a tenth of the elapsed time. chrony slews by up to a twelfth.
    private static let slew: Int64 = 10
    /// A reading is discarded if more than this many nanoseconds passed between the two clock reads.
    private static let interruption: Int64 = 50_000_000

    private var last: Reading?
    private var jump: (by: Duration, at: Instant)?

    package static func read(_ wallClock: () -> Int64, against bootTime: () -> Int64) -> Reading? {
        let reading = (boot: bootTime(), wall: wallClock())
        return bootTime() - reading.boot < interruption ? Reading(wall: reading.wall, boot: reading.boot) : nil
    }

    mutating func update(with reading: Reading?, _ settings: HealthSettings, now: Instant) -> Symptom? {
        if let reading {
            if let last {
                let passed = reading.boot - last.boot
                let by = Duration.nanoseconds(reading.wall) - .nanoseconds(last.wall) - .nanoseconds(passed)
                if max(by, .zero - by) > settings.clock + .nanoseconds(passed / Self.slew) { jump = (by, now) }
            }
            last = reading
        }
        guard let jump, now - jump.at < settings.memory else { return nil }
        let way = jump.by > .zero ? "forward by \(Symptom.words(jump.by))" : "back by \(Symptom.words(.zero - jump.by))"
        return Symptom(
            .clock,
            "the clock of this host jumped \(way); check that it is correct now, and that exactly one service synchronises it "
                + "(`timedatectl`)",
            about: "jump")
    }
}
