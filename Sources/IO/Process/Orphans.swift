import CLinux
import Glibc
import Synchronization

/// Processes whose parents have ended. The system gives them to process 1, which has to take note of their ends: else each keeps its number
/// for ever, and a container that may have few of them can start no program any more.
package enum Orphans {
    /// Taken note of at once.
    private static let limit = 1_000

    private struct Known: Sendable {
        /// Started by `spawnProcess`, and waited for by whoever did.
        var children: Set<pid_t> = []
        /// Children whose numbers are not known yet.
        var starting = 0
    }
    private static let known = Mutex(Known())

    /// Starts a child, which nobody takes for an orphan. Others may start theirs meanwhile: a program on a mount that hangs takes for ever.
    ///
    /// - Parameter start: gives its number; nil when there is none.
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

    /// Somebody has taken note of the end of a child.
    package static func forget(_ child: pid_t) { known.withLock { _ = $0.children.remove(child) } }

    /// From now on takes note of the ends of orphans, if this is process 1.
    package static func lookAfter() {
        guard getpid() == 1 else { return }
        startThread(named: "patina-orphans") {
            while true {
                sleep(1)
                reap()
            }
        }
    }

    /// - Returns: how many have ended since.
    @discardableResult
    package static func reap() -> Int {
        var count = 0
        while count < limit, reapOne() { count += 1 }
        return count
    }

    private static func reapOne() -> Bool {
        known.withLock { known in
            // Whoever has ended may be one of these.
            guard known.starting == 0 else { return false }
            var information = siginfo_t()
            guard waitid(P_ALL, 0, &information, WEXITED | CInt(WNOHANG) | CInt(WNOWAIT)) == 0 else { return false }
            let process = information._sifields._sigchld.si_pid
            // Behind one of our own there may be others: the next time.
            guard process > 0, !known.children.contains(process) else { return false }
            return waitpid(process, nil, WNOHANG) == process
        }
    }
}
