import PatinaHost
import PatinaIO
import PatinaProtocol
import PatinaStore
import PatinaTracing

/// Replaces the `Node` value without restarting the process. A node belongs to one cluster and its ledger only grows, so changing either
/// needs a new node. The transport, store and listeners keep running.
///
/// Each `stored` parameter is the store's ledger, passed from the writer's thread in order with its replies: the node has seen every
/// earlier reply and no later one.
extension NodeDriver {
    /// Leaves the cluster gracefully and joins another at the same addresses. Does nothing for the current cluster.
    func join(cluster: UInt16, stored: VersionLedger) {
        loop.preconditionCurrent()
        let previous = self.cluster.withLock { $0 }
        guard running != nil, previous != cluster, left.current == nil else { return }
        self.cluster.withLock { $0 = cluster }
        let others = members.filter { $0.record.actor != actor && $0.state.isPresent }
        controllers?.register.history.move(to: cluster, leaving: others, now: .now)
        running?.host.isRenewing = true
        deliver(.commanded(.leave))
        running?.host.isRenewing = false
        renewNode(network: configuration.network(of: cluster), ledger: stored)
        logger.notice("moved to another cluster", metadata: ["cluster_id": "\(cluster)", "before": "\(previous)"])
    }

    /// Makes the node's ledger equal to the store's.
    func reconcile(stored: VersionLedger) {
        loop.preconditionCurrent()
        guard let ledger = running?.node.ledger, let network = running?.node.configuration.cluster, left.current == nil else { return }
        if stored.covers(ledger) { return learn(stored: stored) }
        logger.warning("the node's ledger had versions that the database lacks; rejoining to fetch them")
        renewNode(network: network, ledger: stored)
    }

    /// Handles the reply to a task of a replaced node, which may have changed the ledger.
    func storeRepliedToReplacedNode() {
        guard let writer = running?.writer else { return }
        Task {
            try? await writer.request(lane: .control, timeout: nil) { [self] (store: Store) in
                loop.execute { [ledger = store.ledger] in self.learn(stored: ledger) }
            }
        }
    }

    private func learn(stored: VersionLedger) {
        guard let ledger = running?.node.ledger else { return }
        var changes: [LedgerChange] = []
        for actor in stored.actors {
            guard let entry = stored[actor], entry != ledger[actor] else { continue }
            changes += entry.complete.ranges.map { .completed(actor, versions: $0) }
            for (version, partial) in entry.partials {
                changes += partial.received.ranges.compactMap { range in
                    ChunkID(actor: actor, version: version, sequences: range, lastSequence: partial.lastSequence).map { .buffered($0) }
                }
            }
        }
        if !changes.isEmpty { storeUpdated(StoreUpdate(changes: changes)) }
    }

    private func renewNode(network: UInt16, ledger: VersionLedger) {
        guard let previous = running.take() else { return }
        let others = previous.node.members.map(\.record.actor).filter { $0 != previous.node.configuration.actor }
        for session in previous.node.sessions { previous.transport.resetSession(session) }
        if let recorder = previous.recorder {
            logger.warning("recording stopped: an event log covers one node, and this node is being replaced")
            recorder.end()
        }
        // The new node knows of no snapshot and would never drop one. A partial snapshot blocks WAL checkpoints, and both kinds use disk
        // space.
        previous.snapshots.stop()
        previous.writer.perform(.snapshot(.dropTaken)) { _ in }
        monitor?.observe(SnapshotTask.dropTaken, now: .now)
        running = Running(
            host: previous.host, transport: previous.transport, writer: previous.writer, readers: previous.readers, recorder: nil,
            snapshots: SnapshotThread(previous.readers.source))
        withHost { host in
            host.replaceNode(network: network, ledger: ledger, now: .now)
            forgetNode(missing: others.isEmpty ? [.unmet] : others)
            compression?.renew(cluster: network)
            tracing = configuration.tracer.map { PeerTracing($0, for: host.node.configuration) }
            show(MemberChanges(forgotten: others))
        }
    }
}
