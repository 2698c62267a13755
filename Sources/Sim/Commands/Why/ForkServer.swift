import PatinaSimEngine

#if canImport(Darwin)
    import Darwin
#elseif canImport(Musl)
    import Musl
#else
    import Glibc
#endif

/// Keeps the run that `patina sim why` explains suspended at its latest fork point. Many forked runs start at the same step, and each runs
/// in a child created by fork(2), so the common prefix is simulated only once. Use it only in a dedicated process, because a child inherits
/// no other threads.
struct ForkServer {
    private let run: FailingRun
    private var simulation: Simulation?
    private var steps = 0

    init(_ run: FailingRun) {
        self.run = run
        // If SIGCHLD is inherited as ignored, the exit status of a child is lost.
        signal(SIGCHLD, SIG_DFL)
    }

    /// Returns false if the forked run crashed before it responded.
    mutating func branch(_ forked: ForkedRun, answer: (ForkedRun.Outcome) -> Void) -> Bool {
        if forked.steps < steps { (simulation, steps) = (nil, 0) }
        let trunk = simulation ?? run.begin()
        trunk.advance(steps: forked.steps - steps)
        (simulation, steps) = (trunk, forked.steps)
        let copy = fork()
        guard copy > 0 else {
            answer(forked.outcome(from: trunk))
            if copy == 0 { _exit(0) }
            // fork(2) failed, so the run was executed in this process and cannot be reused.
            (simulation, steps) = (nil, 0)
            return true
        }
        var status: CInt = 0
        while waitpid(copy, &status, 0) < 0 { guard errno == EINTR else { return false } }
        return status == 0
    }
}
