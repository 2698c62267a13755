import PatinaProtocol
import PatinaStore

/// What the node has the writer do: most of it is merging.
extension WriterThread {
    /// Runs an operation of the node; `completion` is called on the writer thread, or at once when the queue is full.
    func perform(_ task: StoreTask, completion: @escaping @Sendable (StoreReply) -> Void) {
        submit(job(task, completion), to: .operation)
    }

    private func job(_ task: StoreTask, _ completion: @escaping @Sendable (StoreReply) -> Void) -> WriterJob {
        WriterJob(
            id: .next(), timeout: nil,
            work: .alone { [self] store in
                store.courtesy.isAwaited = { [state] in state.withLock { $0.queue.hasCallers } }
                let result = store.execute(task)
                store.courtesy.isAwaited = nil
                guard store.courtesy.hasGivenWay else { return completion(result) }
                // Local transactions wait, and come first.
                let job = job(task, completion)
                if !putBack(job) { job.abandon(.closed) }
            },
            abandon: { completion(.failed(reason: $0.description)) })
    }

    // What of other nodes waits, as of the last turn (`State`).

    var waitingVersions: Int { state.withLock { $0.waitingVersions } }
    var waitingReason: String? { state.withLock { $0.waitingReason } }
    var missingTables: [String] { state.withLock { $0.missingTables } }
    var heldValues: Int { state.withLock { $0.heldValues } }
    var pauseProblems: [String] { state.withLock { $0.pauseProblems } }
}
