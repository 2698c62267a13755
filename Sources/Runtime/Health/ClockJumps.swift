import Glibc
import PatinaProtocol

/// Whether the wall clock was set: it has then gone another way than the time since the machine was started.
struct ClockJumps {
    /// Both clocks at one moment, in nanoseconds.
    struct Reading {
        var wall: Int64
        /// Goes on while the machine sleeps, as the wall clock does.
        var boot: Int64
    }

    /// A clock that is drawn to the right time gains or loses up to a twelfth (chrony).
    private static let slew: Int64 = 10
    /// A process that was interrupted for longer between the two clocks has no reading, in nanoseconds.
    private static let interruption: Int64 = 50_000_000

    private var last: Reading?
    private var jump: (by: Duration, at: Instant)?

    static func read(_ wallClock: () -> Int64) -> Reading? {
        func boot() -> Int64 {
            var time = timespec()
            clock_gettime(CLOCK_BOOTTIME, &time)
            return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
        }
        let reading = (boot: boot(), wall: wallClock())
        return boot() - reading.boot < interruption ? Reading(wall: reading.wall, boot: reading.boot) : nil
    }

    mutating func look(at reading: Reading?, _ settings: HealthSettings, now: Instant) -> Symptom? {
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
            .clock, "the clock of this host jumped \(way): see that it is right now, and that one service keeps it so (`timedatectl`)",
            about: "jump")
    }
}
