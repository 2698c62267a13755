import Glibc
import PatinaIO
import PatinaProtocol

/// What the relay and the agents ask of the kernel's scheduler, so that they run when they are due although the machine has other work.
/// None of it needs a privilege. What a kernel refuses or ignores makes a run later, and that is measured.
package enum Scheduling {
    /// In the environment of a process that is an agent of a live run.
    static let agentVariable = "PATINA_LIVE_AGENT"

    /// Agents give way to the relay, which stands for a network that nobody has to wait for.
    private static let agentNiceness: Int32 = 5
    /// Since Linux 6.12 a thread that wakes goes before those with a longer slice, and gets no larger a share for it. The relay has the
    /// shortest that there is; that of an agent is enough for a datagram.
    private static let relaySlice: Duration = .microseconds(100)
    private static let agentSlice: Duration = .microseconds(300)

    /// For the calling thread.
    static func becomeRelay() {
        // Otherwise the kernel may put off each wakeup by 50 µs, to save others.
        control(.timerSlack, 1)
        ThreadID.current.ask(forSlice: relaySlice)
    }

    /// Does nothing unless this process is an agent of a live run. For the main thread, before there are others: they inherit from it.
    package static func prepareIfLiveAgent() {
        guard getenv(agentVariable) != nil else { return }
        unsetenv(agentVariable)
        let threads = __priority_which_t(PRIO_PROCESS.rawValue)
        setpriority(threads, 0, getpriority(threads, 0) + agentNiceness)
        ThreadID.current.ask(forSlice: agentSlice)
        // An agent that stands still when the run is killed must go on, to see its input end. The kernel does that in one session only.
        guard control(.signalWhenParentEnds, Int(SIGCONT)) else { return }
        // Most systems share the processors among sessions first (sched(7), "autogroup"). In one session, all agents and the relay would
        // wait together for what a few of them have used. Who leads a process group cannot begin a session.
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

    /// prctl(2).
    @discardableResult
    private static func control(_ what: Control, _ value: Int) -> Bool { call(controlCall, what.rawValue, value, 0) }

    /// syscall(2), whose variable arguments are passed as fixed ones are on both architectures. True when it succeeded.
    private static func call(_ number: Int?, _ first: Int, _ second: Int, _ third: Int) -> Bool {
        guard let number, let symbol = dlsym(nil, "syscall") else { return false }
        return unsafeBitCast(symbol, to: (@convention(c) (Int, Int, Int, Int, Int, Int) -> Int).self)(number, first, second, third, 0, 0)
            == 0
    }
}
