/// An executor whose jobs run only in `drain`, on the caller's thread and in the order of their arrival. Tasks that use nothing else are
/// deterministic.
///
/// `Sendable` is unchecked because everything happens on that one thread.
final class TaskQueue: SerialExecutor, TaskExecutor, @unchecked Sendable {
    /// Called when a job arrives outside `drain`.
    var needsDraining: () -> Void = {}
    private var jobs: [UnownedJob] = []
    private var isDraining = false

    func enqueue(_ job: consuming ExecutorJob) {
        jobs.append(UnownedJob(job))
        if !isDraining { needsDraining() }
    }

    func asUnownedSerialExecutor() -> UnownedSerialExecutor { UnownedSerialExecutor(ordinary: self) }

    /// Runs until every task waits for something else.
    ///
    /// - Parameter first: resumes tasks.
    func drain(after first: () -> Void = {}) {
        guard !isDraining else { return first() }
        isDraining = true
        defer { isDraining = false }
        first()
        while !jobs.isEmpty {
            let batch = jobs
            jobs = []
            for job in batch { runUntilItWaits(job) }
        }
    }

    /// A task that enters or leaves an actor enqueues itself again. The optimiser removes some of these hops, so the order of tasks would
    /// depend on the build if another task could run during one. As a result, `Task.yield` lets no other task run.
    private func runUntilItWaits(_ job: UnownedJob) {
        // `UnownedJob` is not `Equatable`. It holds the address of its task.
        func address(of job: UnownedJob) -> UInt { unsafeBitCast(job, to: UInt.self) }
        while true {
            job.runSynchronously(isolatedTo: asUnownedSerialExecutor(), taskExecutor: asUnownedTaskExecutor())
            guard let last = jobs.last, address(of: last) == address(of: job) else { return }
            jobs.removeLast()
        }
    }
}
