import PatinaIO
import PatinaProtocol
import PatinaStore

/// The thread that creates and reads the snapshot that this node sends to peers (`docs/internals/anti-entropy.md`), so that neither
/// the writer nor queries wait for it. It runs only while there is a task or a snapshot.
final class SnapshotThread: Sendable {
    private struct Job: Sendable {
        let task: SnapshotTask
        let answer: @Sendable (SnapshotResult) -> Void
    }

    private struct State: Sendable {
        /// The node has only one task outstanding at a time.
        var jobs = Queue<Job>()
        var isRunning = false
        var isStopped = false
    }

    private let readers: ReaderSource
    private let state = Monitor(State())

    init(_ readers: ReaderSource) { self.readers = readers }

    /// - Parameter answer: called on the thread, unless it is stopped first.
    func perform(_ task: SnapshotTask, answer: @escaping @Sendable (SnapshotResult) -> Void) {
        let isRunning = state.withLockSignalling { state in
            state.jobs.append(Job(task: task, answer: answer))
            defer { state.isRunning = true }
            return state.isRunning
        }
        if !isRunning { startThread(named: "patina-copy") { [self] in run() } }
    }

    /// Releases the snapshot and its connection after the current task, which is one block.
    func stop() { state.withLockSignalling { $0.isStopped = true } }

    private func run() {
        let source = SnapshotExporter(readers)
        while let job = next(isIdle: source.isIdle) { job.answer(source.perform(job.task)) }
    }

    /// Nil if the thread must exit.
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
