import Glibc
import PatinaProtocol

extension Instant {
    /// The machine's monotonic clock: deadlines of event loops and of threads that wait.
    public static var now: Instant { read(CLOCK_MONOTONIC) }

    /// The same clock as of some milliseconds ago at most, for a fraction of the price.
    public static var coarseNow: Instant { read(CLOCK_MONOTONIC_COARSE) }

    /// The processor time that the calling thread has had. A system call.
    public static var ofThread: Instant { read(CLOCK_THREAD_CPUTIME_ID) }

    private static func read(_ clock: clockid_t) -> Instant {
        var time = timespec()
        clock_gettime(clock, &time)
        return Instant(nanoseconds: Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec))
    }
}

/// The wall clock, in milliseconds since 1970.
public func unixMilliseconds() -> Int64 {
    var time = timespec()
    clock_gettime(CLOCK_REALTIME, &time)
    return Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000
}
