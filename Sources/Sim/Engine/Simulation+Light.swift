import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// The shortcuts that fit ten thousand nodes into one process: stores without SQLite (`LightStore`), preloaded rows, and a cluster that is
/// already formed.
extension Simulation {
    /// Gives light stores to all but `topology.real_stores` hosts. The hosts are split into equal ranges and one host per range keeps
    /// SQLite. A region's hosts are consecutive, so the real stores are distributed over the regions like all hosts.
    func assignStores(_ random: Random) {
        guard let versionLog, let real = scenario.topology.realStores, real < hosts.count else { return }
        var random = random
        for stretch in 0..<real {
            let (first, end) = (stretch * hosts.count / real, (stretch + 1) * hosts.count / real)
            let drawn = first + random.below(end - first)
            for index in first..<end where index != drawn { hosts[index].light = LightStore(versionLog: versionLog) }
        }
    }

    /// Starts all processes with complete membership lists.
    func startFormed() {
        let opened = hosts.filter { open($0) }
        let members = opened.compactMap { $0.process?.node.asFormedMember }.sorted { $0.actor < $1.actor }
        for host in opened {
            host.process?.core.node.know(members, now: clock.now)
            begin(host)
        }
    }

    // MARK: Preloaded rows

    /// Commits each node's preloaded rows as its version 1, before the run.
    func preload() {
        guard let versionLog else { return }
        for transaction in workloads.preloaded {
            let host = hosts[transaction.node]
            let outcome = LightStore(versionLog: versionLog).transact(
                transaction, as: host.identity, wall: VirtualClock.epochNanoseconds, chunkBytes: host.settings.limits.chunkBytes)
            oracle.record(outcome.chunks, version: 1, by: host)
            referee.acknowledged.record(host: host.writer, actor: host.identity, version: 1, rows: transaction.rows)
        }
        versionLog.endPreloading()
        referee.preloadedVersions = UInt64(versionLog.preloaded)
    }

    /// Loads the preloaded rows into a new database. The store commits its own rows itself, because receiving its own version would look
    /// like a clone.
    func preload(_ store: Store, of host: SimulatedHost) throws(StoreError) {
        guard let versionLog, versionLog.preloaded > 0, host.processID == 0 else { return }
        for transaction in workloads.preloaded where transaction.node == host.index { _ = try store.transact(transaction.statements) }
        let chunks = versionLog.versions[..<versionLog.preloaded].flatMap(\.chunks)
        let batch = host.settings.limits.applyBatchChunks
        for first in stride(from: 0, to: chunks.count, by: batch) {
            _ = store.perform(.apply(chunks: Array(chunks[first...].prefix(batch)), empties: []))
        }
        if store.ledger.fingerprint != versionLog.preloadedLedger.fingerprint {
            stores.failures.append("node:\(host.index) failed to apply the preloaded rows")
        }
    }
}
