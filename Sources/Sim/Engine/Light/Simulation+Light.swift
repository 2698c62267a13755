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
            noteForOracle(outcome.chunks, version: 1, by: host)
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
            storeFailures.append("node:\(host.index) does not take the preloaded rows")
        }
    }

    // MARK: Looks

    /// Checks take the ledger of a light node for that of its store. This sees to it that they may.
    func checkLightStore(of host: Host) {
        guard let light = host.light, let process = host.process else { return }
        let digest = process.node.digest
        // At the end thousands have the same.
        if light.pieces.isEmpty, let soundLight, soundLight.digest == digest, soundLight.bits == light.bits { return }
        guard let problem = LedgerCopy.difference(process.node.ledger, light.makeLedger()) else {
            if light.pieces.isEmpty { soundLight = (light.bits, digest) }
            return
        }
        if scenario.checks.contains(.always(.ledgerMatchesStore)) {
            referee.checks.violated(.ledgerMatchesStore, at: clock.now, "node:\(host.index): \(problem)")
        } else {
            storeFailures.append("node:\(host.index) at \(clock.now): \(problem)")
        }
    }

    /// What needs SQLite is not judged by nodes without it.
    func doubtWithoutStores() {
        guard hosts.contains(where: { $0.light != nil }) else { return }
        if following.isEmpty { referee.checks.doubted(.eventsMatchQuery, "no client follows a query at a node with a real store") }
        guard !hosts.contains(where: { $0.process?.store != nil }) else { return }
        for invariant in [Check.Invariant.noAcknowledgedWriteLost, .bookkeepingMatchesRows] {
            referee.checks.doubted(invariant, "no node with a real store is live at the end, so no rows could be looked at")
        }
    }
}
