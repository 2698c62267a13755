import Glibc

/// Nanoseconds since the machine booted. This clock cannot be set, and advances during suspend, as the wall clock does.
func bootTime() -> Int64 {
    var time = timespec()
    clock_gettime(CLOCK_BOOTTIME, &time)
    return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
}
