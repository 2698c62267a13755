import Glibc
import PatinaCore

extension Instant {
    /// The monotonic system clock, used for event loop deadlines and timed waits.
    public static var now: Instant { read(CLOCK_MONOTONIC) }

    /// The same clock, a few milliseconds stale at most and much cheaper to read.
    public static var coarseNow: Instant { read(CLOCK_MONOTONIC_COARSE) }

    /// How long the calling thread has worked: its CPU time, plus an estimate for each wait on the disk or a lock. Time during which it was
    /// preempted does not count. Costs a system call.
    public static var ofThread: Instant {
        var usage = rusage()
        // 1 is RUSAGE_THREAD, which Swift does not import from the headers.
        getrusage(1, &usage)
        let microseconds = [usage.ru_utime, usage.ru_stime].reduce(0) { $0 + $1.tv_sec * 1_000_000 + $1.tv_usec } + 500 * usage.ru_nvcsw
        return Instant(nanoseconds: Int64(microseconds) * 1_000)
    }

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
