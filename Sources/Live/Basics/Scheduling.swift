import Glibc
import PatinaIO
import PatinaProtocol

/// Tunes the kernel scheduler for the agents of a live run and the `Relay` that forwards their traffic, so that they run on time on a busy
/// machine. None of this needs privileges. If the kernel ignores a setting, the resulting delay is measured.
package enum Scheduling {
    /// Agents yield to the relay, because a real network does not wait for a CPU.
    private static let agentNiceness: Int32 = 5
    /// Since Linux 6.12, a waking thread runs before those with a longer time slice, without getting a larger share. The relay uses the
    /// shortest possible slice, and an agent's is long enough for one datagram.
    private static let relaySlice: Duration = .microseconds(100)
    private static let agentSlice: Duration = .microseconds(300)

    /// Applies the relay's scheduler settings to the calling thread.
    static func becomeRelay() {
        // Otherwise the kernel may delay each wakeup by 50 µs to coalesce timers.
        control(.timerSlack, 1)
        ThreadID.current.ask(forSlice: relaySlice)
    }

    /// Does nothing unless this process is a child of a live run. For the main thread, before there are others: they inherit from it.
    package static func prepareIfLiveChild() {
        if getenv(LiveChild.command.variable) != nil {
            // A command does not watch its input, which has already ended if the run was killed before this point.
            control(.signalWhenParentEnds, Int(SIGKILL))
            var input = pollfd(fd: STDIN_FILENO, events: 0, revents: 0)
            if poll(&input, 1, 0) > 0 { raise(SIGKILL) }
        }
        guard getenv(LiveChild.agent.variable) != nil else { return }
        unsetenv(LiveChild.agent.variable)
        let threads = __priority_which_t(PRIO_PROCESS.rawValue)
        setpriority(threads, 0, getpriority(threads, 0) + agentNiceness)
        ThreadID.current.ask(forSlice: agentSlice)
        // An agent that is paused when the run is killed must resume to notice the end of its input. The kernel does this automatically
        // only within one session.
        guard control(.signalWhenParentEnds, Int(SIGCONT)) else { return }
        // Most systems divide CPU time between sessions first (see "autogroup" in sched(7)). In a shared session, all agents and the relay
        // would be throttled for what a few of them used. A process group leader cannot start a session.
        if setpgid(0, getpgid(getppid())) == 0, setsid() < 0 { setpgid(0, 0) }
    }

    // MARK: What the C library has no function for that Swift can call

    private enum Control: Int {
        case signalWhenParentEnds = 1
        case timerSlack = 29
    }

    #if arch(x86_64)
        private static let controlCall: Int? = 157
    #elseif arch(arm64)
        private static let controlCall: Int? = 167
    #else
        private static let controlCall: Int? = nil
    #endif

    /// Calls prctl(2).
    @discardableResult
    private static func control(_ what: Control, _ value: Int) -> Bool { call(controlCall, what.rawValue, value, 0) }

    /// syscall(2), whose variable arguments are passed as fixed ones are on both architectures. True when it succeeded.
    private static func call(_ number: Int?, _ first: Int, _ second: Int, _ third: Int) -> Bool {
        guard let number, let symbol = dlsym(nil, "syscall") else { return false }
        return unsafeBitCast(symbol, to: (@convention(c) (Int, Int, Int, Int, Int, Int) -> Int).self)(number, first, second, third, 0, 0)
            == 0
    }
}
