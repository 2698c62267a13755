import Glibc

/// The default environment of scripts.
extension ScriptEnvironment {
    /// An environment with the system clock and no other access to the host.
    public static var system: ScriptEnvironment {
        var environment = ScriptEnvironment()
        environment.now = {
            var time = timespec()
            clock_gettime(CLOCK_MONOTONIC, &time)
            return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
        }
        environment.sleep = { duration in
            let (seconds, attoseconds) = duration.components
            var time = timespec(tv_sec: Int(seconds), tv_nsec: Int(attoseconds / 1_000_000_000))
            var rest = timespec()
            while nanosleep(&time, &rest) != 0, errno == EINTR { time = rest }
        }
        return environment
    }
}
