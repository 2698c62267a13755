import Glibc
import PatinaIO
import PatinaProtocol

/// The machine-wide monotonic clock, which the relay, the agents and their recordings all use.
enum Monotonic {
    /// Nanoseconds of `CLOCK_MONOTONIC`, the clock that the agents' instants come from.
    static var now: Instant { .now }

    /// How far the wall clock is ahead of the monotonic one at present, in nanoseconds: to translate the kernel's time stamps.
    static var wallOffset: Int64 { nanoseconds(CLOCK_REALTIME) - nanoseconds(CLOCK_MONOTONIC) }

    private static func nanoseconds(_ clock: clockid_t) -> Int64 {
        var time = timespec()
        clock_gettime(clock, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}

extension Monotonic {
    /// Sleeps until then; returns at once when it is past.
    ///
    /// - Throws: `CancellationError`.
    static func sleep(until due: Instant) async throws {
        let left = due - now
        if left > .zero { try await Task.sleep(for: left, tolerance: .zero) } else { try Task.checkCancellation() }
    }
}
