import CLinux
import Glibc
import Synchronization

/// The limit on this process's open file descriptors (`RLIMIT_NOFILE`).
public enum OpenFiles {
    /// The limit at startup, once it has been raised.
    private static let previous = Atomic<Int>(0)

    /// The current soft limit.
    public static var limit: Int {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return 1_024 }
        return Int(clamping: limit.rlim_cur)
    }

    /// Raises the soft limit to the hard limit. The usual 1,024 protects programs that call `select()`. Patina never does, but its child
    /// processes may, so they get the original limit.
    ///
    /// - Returns: the new limit.
    @discardableResult
    public static func raiseLimit() -> Int {
        var limit = rlimit()
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        guard getrlimit(resource, &limit) == 0, limit.rlim_cur < limit.rlim_max else { return self.limit }
        let before = Int(clamping: limit.rlim_cur)
        limit.rlim_cur = limit.rlim_max
        guard setrlimit(resource, &limit) == 0 else { return self.limit }
        _ = previous.compareExchange(expected: 0, desired: before, ordering: .relaxed)
        return self.limit
    }

    /// Descriptors that client connections may not use. They are reserved for files, the admin socket, and database readers with their
    /// temporary files. With a low limit this is half of all descriptors.
    public static var spared: Int { min(256, limit / 2) }

    /// The limit to set in a child process; nil if the inherited one is right.
    static var limitOfChildren: rlim_t? {
        let before = previous.load(ordering: .relaxed)
        return before > 0 ? rlim_t(before) : nil
    }
}
