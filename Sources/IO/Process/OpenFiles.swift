import CLinux
import Glibc
import Synchronization

/// How many files and connections this process may have open at once.
public enum OpenFiles {
    /// The limit that this process was started with, once it has another one.
    private static let former = Atomic<Int>(0)

    /// The present limit.
    public static var limit: Int {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return 1_024 }
        return Int(clamping: limit.rlim_cur)
    }

    /// Takes as many as the system allows. The usual limit, 1,024, is there for programs that call `select()`, which none of ours does;
    /// those that we start get it back.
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
        _ = former.compareExchange(expected: 0, desired: before, ordering: .relaxed)
        return self.limit
    }

    /// Descriptors that connections of clients do not take: files, operators, and reading connections to the database with their sorts need
    /// them. Half of all where there are few.
    public static var spared: Int { min(256, limit / 2) }

    /// What a child has to be given; nil: it inherits the right one.
    static var limitOfChildren: rlim_t? {
        let before = former.load(ordering: .relaxed)
        return before > 0 ? rlim_t(before) : nil
    }
}
