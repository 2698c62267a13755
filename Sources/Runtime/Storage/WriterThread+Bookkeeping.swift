import PatinaProtocol
import PatinaStore

/// Queues the node's own small writes, behind local transactions.
extension WriterThread {
    /// Persists the versions that no peer seems to have. After a failure they are written with the next change. `completion` receives any
    /// error.
    func keep(_ versions: AbsentVersions, completion: @escaping @Sendable (StoreError?) -> Void = { _ in }) {
        write(completion) { store throws(StoreError) in try store.keep(versions) }
    }

    func write(
        _ completion: @escaping @Sendable (StoreError?) -> Void, _ body: @escaping @Sendable (Store) throws(StoreError) -> Void
    ) {
        submit(
            WriterJob(
                id: .next(), timeout: nil,
                work: .alone { store in
                    do throws(StoreError) {
                        try body(store)
                        completion(nil)
                    } catch { completion(error) }
                },
                abandon: { completion($0) }),
            to: .operation)
    }
}
