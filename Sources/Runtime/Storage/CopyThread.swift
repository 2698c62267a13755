import PatinaIO
import PatinaProtocol
import PatinaStore

/// The thread that makes and reads the copy which this node gives to others (`docs/internals/snapshot-transfer.md`), so that neither the
/// writer nor queries wait for that. It is there while there is a task or a copy.
final class CopyThread: Sendable {
    private struct Job: Sendable {
        let task: SnapshotTask
        let answer: @Sendable (SnapshotResult) -> Void
    }

    private struct State: Sendable {
        /// The node has one task out at a time.
        var jobs = Queue<Job>()
        var isRunning = false
        var isStopped = false
    }

    private let readers: ReaderSource
    private let state = Monitor(State())

    init(_ readers: ReaderSource) { self.readers = readers }

    /// - Parameter answer: called on the thread, unless it is stopped before.
    func perform(_ task: SnapshotTask, answer: @escaping @Sendable (SnapshotResult) -> Void) {
        let isRunning = state.withLockSignalling { state in
            state.jobs.append(Job(task: task, answer: answer))
            defer { state.isRunning = true }
            return state.isRunning
        }
        if !isRunning { startThread(named: "patina-copy") { [self] in run() } }
    }

    /// Lets go of the copy and of its connection, behind the task at hand: one block.
    func stop() { state.withLockSignalling { $0.isStopped = true } }

    private func run() {
        let source = CopySource(readers)
        while let job = next(isIdle: source.isIdle) { job.answer(source.perform(job.task)) }
    }

    /// Nil when the thread is to end.
    private func next(isIdle: Bool) -> Job? {
        state.wait { state -> Job?? in
            if state.isStopped { return .some(nil) }
            if let job = state.jobs.popFirst() { return job }
            guard isIdle else { return nil }
            state.isRunning = false
            return .some(nil)
        }
    }
}
