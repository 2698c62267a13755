import PatinaHost
import PatinaProtocol
import PatinaStore
import Synchronization

/// The receivers of changes to the cluster records. They are called on the writer's thread, in the order of the changes. The
/// records include the denials that the database lacks.
final class ClusterRecordObservers: Sendable {
    /// Gets all records of its kinds, or nil when the store has closed. It returns false to get no more.
    typealias Receiver = @Sendable ([ClusterRecord]?) -> Bool

    private struct Observer: Sendable {
        let kinds: [ClusterRecord.Kind]
        var cursor: ClusterRecordCursor
        /// The missing denials that it got last.
        var missing: [ClusterRecord] = []
        let receive: Receiver

        var records: [ClusterRecord] { cursor.records.adding(missing, of: kinds) }

        /// Returns whether `records` may have changed.
        mutating func advance(in store: Store, missing all: [ClusterRecord]) throws(StoreError) -> Bool {
            let own = all.filter { kinds.contains($0.kind) }
            let hasChanged = try cursor.next(in: store) != nil
            defer { missing = own }
            return hasChanged || own != missing
        }
    }

    private let observers = Mutex<[Observer]>([])
    /// The store's revision that every observer has seen.
    private let published = Atomic<UInt64>(0)
    private let denials = Mutex<DenialKeeper?>(nil)

    /// Adds a keeper's denials to the records from now on.
    func apply(_ keeper: DenialKeeper, _ store: Store) throws(StoreError) {
        _ = try keeper.review(store)
        denials.withLock { $0 = keeper }
        publishAgain(store)
    }

    /// Puts the denials in chunks that could not be merged in force.
    func mergeFailed(_ chunks: [Chunk], _ store: Store) {
        denials.withLock { $0 }?.take(unmerged: chunks)
        publishAgain(store)
    }

    func records(of kind: ClusterRecord.Kind, _ store: Store) throws(StoreError) -> [ClusterRecord] {
        try store.clusterRecords(of: kind).adding(missingDenials(store), of: [kind])
    }

    private func missingDenials(_ store: Store) throws(StoreError) -> [ClusterRecord] {
        guard let keeper = denials.withLock({ $0 }) else { return [] }
        return try keeper.review(store)
    }

    private func publishAgain(_ store: Store) {
        published.store(.max, ordering: .relaxed)
        publish(store)
    }

    /// Adds a receiver, and calls it with the current records.
    func add(_ kinds: [ClusterRecord.Kind], _ store: Store, _ receive: @escaping Receiver) throws(StoreError) {
        var observer = Observer(kinds: kinds, cursor: ClusterRecordCursor(kinds: kinds), receive: receive)
        _ = try observer.advance(in: store, missing: missingDenials(store))
        if receive(observer.records) { observers.withLock { [observer] in $0.append(observer) } }
    }

    /// Calls the receivers whose records have changed. After a failed read, the next call tries again.
    func publish(_ store: Store) {
        guard store.clusterRecordRevision != published.load(ordering: .relaxed), let missing = try? missingDenials(store) else { return }
        var (kept, isComplete) = ([Observer](), true)
        for var observer in observers.withLock({ $0 }) {
            do throws(StoreError) {
                if try observer.advance(in: store, missing: missing), !observer.receive(observer.records) { continue }
            } catch {
                isComplete = false
            }
            kept.append(observer)
        }
        observers.withLock { [kept] in $0 = kept }
        if isComplete { published.store(store.clusterRecordRevision, ordering: .relaxed) }
    }

    func finish() {
        for observer in observers.withLock({ $0 }) { _ = observer.receive(nil) }
        observers.withLock { $0 = [] }
    }
}

extension WriterThread {
    /// Calls `receive` on the writer's thread with all records of these kinds: once before this returns, and then after each change, before
    /// the node learns of the version that made it. `receive` must not block.
    func observeClusterRecords(
        of kinds: [ClusterRecord.Kind], _ receive: @escaping @Sendable ([ClusterRecord]) -> Void
    ) async throws(StoreError) {
        try await request(lane: .control, timeout: nil) { [recordObservers] (store: Store) throws(StoreError) in
            try recordObservers.add(kinds, store) { records in
                if let records { receive(records) }
                return true
            }
        }
    }
}
