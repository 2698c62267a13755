import PatinaIO
import PatinaProtocol
import PatinaStore

/// Delays the reads that ask for a complete version while one of its updates waits for an insert. It runs on the writer's thread.
struct HiddenRowMonitor {
    struct Read: Sendable {
        let versions: VersionSets
        let promise: OneShot<Bool>
    }

    /// The maximum number of delayed reads. Further ones fail immediately.
    private static let limit = 4_096

    private var delayed: [Read] = []
    /// The delayed reads are checked again when fewer updates wait, and at least every second.
    private var waitingUpdates = 0
    private var nextCheck = Instant.distantPast

    mutating func update(with store: Store, for writer: WriterThread) {
        var reads = writer.state.withLock { state in
            defer { (state.hasWaitingUpdates, state.newReads) = (store.waitingUpdates > 0, []) }
            return state.newReads
        }
        if !delayed.isEmpty, store.waitingUpdates < waitingUpdates || Instant.now >= nextCheck {
            (reads, delayed, nextCheck) = (delayed + reads, [], .now + .seconds(1))
        }
        waitingUpdates = store.waitingUpdates
        for read in reads where read.promise.current == nil {
            let isShown = (try? store.hidesRows(of: read.versions)) == false
            if isShown || delayed.count >= Self.limit { read.promise.complete(isShown) } else { delayed.append(read) }
        }
    }
}

extension WriterThread {
    /// Call this after a merge, before the node learns of its versions.
    func noteWaitingUpdates(_ store: Store) {
        if store.waitingUpdates > 0 { state.withLock { $0.hasWaitingUpdates = true } }
    }

    /// Waits until readers see all rows of these complete versions. Returns false after `timeout`.
    func waitUntilShown(_ versions: VersionSets, timeout: Duration) async -> Bool {
        guard !versions.isEmpty, state.withLock({ $0.hasWaitingUpdates }) else { return true }
        let promise = OneShot<Bool>()
        // Completing the promise marks the read as abandoned.
        defer { promise.complete(false) }
        let isFirst = state.withLock { state in
            state.newReads.append(HiddenRowMonitor.Read(versions: versions, promise: promise))
            return state.newReads.count == 1
        }
        // The monitor runs after every turn, so an empty one serves all new reads.
        if isFirst { submit(WriterJob(id: .next(), timeout: nil, work: .alone { _ in }, abandon: { _ in }), to: .operation) }
        return await promise.wait(atMost: timeout) ?? false
    }
}
