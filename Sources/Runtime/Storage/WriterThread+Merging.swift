import PatinaProtocol
import PatinaStore

/// What the node has the writer do: most of it is merging.
extension WriterThread {
    /// Runs an operation of the node; `completion` is called on the writer thread, or at once when the queue is full.
    func perform(_ operation: StoreOperation, completion: @escaping @Sendable (StoreResult) -> Void) {
        submit(job(operation, completion), to: .operation)
    }

    private func job(_ operation: StoreOperation, _ completion: @escaping @Sendable (StoreResult) -> Void) -> WriterJob {
        WriterJob(
            id: .next(), timeout: nil,
            work: .alone { [self] store in
                store.courtesy.isAwaited = { [state] in state.withLock { $0.queue.hasCallers } }
                let result = store.perform(operation)
                store.courtesy.isAwaited = nil
                guard store.courtesy.hasGivenWay else { return completion(result) }
                // Local transactions wait, and come first.
                let job = job(operation, completion)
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
