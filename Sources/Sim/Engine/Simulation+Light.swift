import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// What makes ten thousand nodes fit one process: light stores, rows that are there from the beginning, a cluster that is formed.
extension Simulation {
    /// Gives all machines light stores but `topology.real_stores`. One of each equal stretch of the nodes keeps SQLite: those of a region
    /// follow each other, so the few are spread over the world as all are.
    func dealOutStores(_ random: Random) {
        guard let shelf, let real = scenario.topology.realStores, real < hosts.count else { return }
        var random = random
        for stretch in 0..<real {
            let (first, end) = (stretch * hosts.count / real, (stretch + 1) * hosts.count / real)
            let drawn = first + random.below(end - first)
            for index in first..<end where index != drawn { hosts[index].light = LightStore(shelf: shelf) }
        }
    }

    /// Starts all processes, each of which knows all others.
    func startFormed() {
        let opened = hosts.filter { open($0) }
        let members = opened.compactMap { $0.process?.node.asFormedMember }.sorted { $0.actor < $1.actor }
        for host in opened {
            host.process?.node.know(members, now: clock.now)
            begin(host)
        }
    }

    // MARK: Preloaded rows

    /// Each node has written its rows as its version 1 before the run.
    func preload() {
        guard let shelf else { return }
        for transaction in workloads.preloaded {
            let host = hosts[transaction.node]
            let outcome = LightStore(shelf: shelf).transact(
                transaction, as: host.identity, wall: VirtualClock.epochNanoseconds, chunkBytes: host.settings.limits.chunkBytes)
            oracle.record(outcome.chunks, version: 1, by: host)
            referee.acknowledged.record(host: host.writer, actor: host.identity, version: 1, rows: transaction.rows)
        }
        shelf.endPreloading()
        referee.preloadedVersions = UInt64(shelf.preloaded)
    }

    /// Gives a new database the preloaded rows. Its own it writes itself: who is told of a version of its own takes itself for a copy.
    func preload(_ store: Store, of host: Host) throws(StoreError) {
        guard let shelf, shelf.preloaded > 0, host.life == 0 else { return }
        for transaction in workloads.preloaded where transaction.node == host.index { _ = try store.transact(transaction.statements) }
        let chunks = shelf.versions[..<shelf.preloaded].flatMap(\.chunks)
        let batch = host.settings.limits.applyBatchChunks
        for first in stride(from: 0, to: chunks.count, by: batch) {
            _ = store.perform(.apply(chunks: Array(chunks[first...].prefix(batch)), empties: []))
        }
        if store.ledger.fingerprint != shelf.preloadedLedger.fingerprint {
            stores.failures.append("node:\(host.index) does not take the preloaded rows")
        }
    }
}
