import PatinaSimEngine

#if canImport(Darwin)
    import Darwin
#elseif canImport(Musl)
    import Musl
#else
    import Glibc
#endif

/// The run as far as it was repeated last. Many futures begin at one step, and each is run in a copy of the process, so that the steps
/// before it are taken once for all. For a process that does nothing else: a copy has none of the other threads.
struct Trunk {
    private let run: FailingRun
    private var simulation: Simulation?
    private var steps = 0

    init(_ run: FailingRun) {
        self.run = run
        // Where this is inherited as ignored, nobody is told how a copy has ended.
        signal(SIGCHLD, SIG_DFL)
    }

    /// False when the future has ended its process before it had answered.
    mutating func branch(_ future: Future, answer: (Future.Outcome) -> Void) -> Bool {
        if future.steps < steps { (simulation, steps) = (nil, 0) }
        let trunk = simulation ?? run.begin()
        trunk.advance(steps: future.steps - steps)
        (simulation, steps) = (trunk, future.steps)
        let copy = fork()
        guard copy > 0 else {
            answer(future.outcome(from: trunk))
            if copy == 0 { _exit(0) }
            // The system had no room for a copy, and the trunk is used up.
            (simulation, steps) = (nil, 0)
            return true
        }
        var status: CInt = 0
        while waitpid(copy, &status, 0) < 0 { guard errno == EINTR else { return false } }
        return status == 0
    }
}
