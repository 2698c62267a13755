import CLinux
import Glibc
import Synchronization

/// Reaps orphaned processes when the agent runs as PID 1, as in a container. Otherwise each zombie would keep its PID, and a container with
/// a PID limit could eventually start no process.
package enum OrphanReaper {
    /// The maximum number reaped in one pass.
    private static let limit = 1_000

    private struct Known: Sendable {
        /// Children of `spawnProcess`, which their callers reap.
        var children: Set<pid_t> = []
        /// Children whose PIDs are not known yet.
        var starting = 0
    }
    private static let known = Mutex(Known())

    /// Starts a child and records it, so that it is not reaped as an orphan. The lock is not held meanwhile, because starting a program
    /// from a hung mount may block indefinitely.
    ///
    /// - Parameter start: stores the child's PID, or leaves it 0 on failure.
    static func start<Result: ~Copyable>(_ start: (inout pid_t) -> Result) -> Result {
        known.withLock { $0.starting += 1 }
        var process: pid_t = 0
        let result = start(&process)
        known.withLock { [process] known in
            known.starting -= 1
            if process > 0 { known.children.insert(process) }
        }
        return result
    }

    /// Records that a child was reaped by its owner.
    package static func forget(_ child: pid_t) { known.withLock { _ = $0.children.remove(child) } }

    /// Starts the reaper thread if this process is PID 1.
    package static func startMonitoring() {
        guard getpid() == 1 else { return }
        startThread(named: "patina-orphans") {
            while true {
                sleep(1)
                reap()
            }
        }
    }

    /// - Returns: the number of orphans reaped.
    @discardableResult
    package static func reap() -> Int {
        var count = 0
        while count < limit, reapOne() { count += 1 }
        return count
    }

    private static func reapOne() -> Bool {
        known.withLock { known in
            // An exited process might be a child whose PID is not recorded yet.
            guard known.starting == 0 else { return false }
            var information = siginfo_t()
            guard waitid(P_ALL, 0, &information, WEXITED | CInt(WNOHANG) | CInt(WNOWAIT)) == 0 else { return false }
            let process = information._sifields._sigchld.si_pid
            // One of our own children may hide orphans from `waitid`. The next pass finds them.
            guard process > 0, !known.children.contains(process) else { return false }
            return waitpid(process, nil, WNOHANG) == process
        }
    }
}
