import PatinaHost
import PatinaProtocol
import PatinaStore

/// Runs the node's store tasks, most of which are merges.
extension WriterThread {
    /// Queues a store task. `completion` is called on the writer thread, or immediately if the queue is full.
    func perform(_ task: StoreTask, completion: @escaping @Sendable (StoreReply) -> Void) {
        var job = job(task, completion)
        job.isMerge = task.kind != .saveMembers
        submit(job, to: .operation)
    }

    private func job(_ task: StoreTask, _ completion: @escaping @Sendable (StoreReply) -> Void) -> WriterJob {
        WriterJob(
            id: .next(), timeout: nil,
            work: .alone { [self] store in
                store.courtesy.isAwaited = { [state] in state.withLock { $0.queue.preemptsOperation } }
                let result = store.execute(task)
                store.courtesy.isAwaited = nil
                if case .failed = result, case .apply(let chunks, _) = task { recordObservers.mergeFailed(chunks, store) }
                recordObservers.publish(store)
                noteWaitingUpdates(store)
                guard store.courtesy.hasGivenWay else { return completion(result) }
                // The merge yielded to waiting local transactions, and runs again after them.
                let job = job(task, completion)
                if !putBack(job) { job.abandon(.closed) }
            },
            abandon: { completion(.failed(reason: $0.description)) })
    }

    // Deferred versions and held values, as of the writer's last turn.

    var backlog: StoreBacklog { state.withLock { $0.backlog } }
    var missingTables: [String] { state.withLock { $0.missingTables } }
}
