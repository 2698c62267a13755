import PatinaIO
import PatinaProtocol
import PatinaStore

/// A node belongs to one cluster, and its ledger only grows. Where either has to be otherwise, another node takes its place, as after a
/// restart; transport, store and doors go on.
///
/// Each `stored` below is the store's ledger, handed over from the writer's thread: the node has had every answer before it, and none
/// behind it.
extension NodeDriver {
    /// Says goodbye to the cluster, and looks for another at the same addresses. Does nothing for the present one.
    func join(cluster: UInt16, stored: VersionLedger) {
        loop.preconditionCurrent()
        let former = self.cluster.withLock { $0 }
        guard running != nil, former != cluster, left.current == nil else { return }
        self.cluster.withLock { $0 = cluster }
        let others = members.filter { $0.record.actor != actor && $0.state.isPresent }
        history?.move(to: cluster, leaving: others, now: .now)
        isRenewing = true
        deliver(.commanded(.leave))
        isRenewing = false
        renewNode(network: configuration.network(of: cluster), ledger: stored)
        logger.notice("this node is in another cluster now", metadata: ["cluster_id": "\(cluster)", "before": "\(former)"])
    }

    /// Has the node believe what the store knows, no more and no less.
    func reconcile(stored: VersionLedger) {
        loop.preconditionCurrent()
        guard let ledger = running?.node.ledger, let network = running?.node.configuration.cluster, left.current == nil else { return }
        if stored.covers(ledger) { return learn(stored: stored) }
        logger.warning("the node believed in versions that its database lacks: it joins again, and asks for them")
        renewNode(network: network, ledger: stored)
    }

    /// An operation of a former node is over. It may have changed the ledger.
    func storedForFormerNode() {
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
        guard let former = running.take() else { return }
        var settings = former.node.configuration
        let remembered = former.node.members
        let others = remembered.filter { $0.record.actor != settings.actor }
        settings.cluster = network
        settings.generation = (former.node.member(settings.actor)?.record.generation ?? settings.generation) + 1
        settings.bootstrap = former.node.bootstrap
        settings.seed &+= 1
        // The others may follow, those that said goodbye may have gone ahead, and it may be that no bootstrap address leads to them.
        let isMoving = network != former.node.configuration.cluster
        let contacts = others.filter { isMoving || $0.state != .left }.map(\.record) + former.node.unheardMembers
        var node = Node(configuration: settings, ledger: ledger, members: contacts)
        node.recall(absentVersions: former.node.absentVersions.bytes)
        node.nextSession = former.node.nextSession
        for session in former.node.sessions { former.transport.resetSession(session) }
        if let recorder = former.recorder {
            logger.warning("the recording ends here: it is of one node, and another takes its place")
            recorder.end()
        }
        // The new node knows of no copy, and would never drop one: a half-made one holds the write-ahead log back, and both take room.
        former.copies.stop()
        former.writer.perform(.snapshot(.dropTaken)) { _ in }
        watch?.hear(CopyTask.dropTaken, now: .now)
        let copies = CopyThread(former.readers.source)
        running = Running(
            node: node, transport: former.transport, writer: former.writer, readers: former.readers, recorder: nil, members: former.members,
            copies: copies)
        forgetNode(missing: others.isEmpty ? [.unmet] : others.map(\.record.actor))
        ownCondition.arrears = Arrears()
        compression?.renew(cluster: network)
        show(MemberChanges(forgotten: others.map(\.record.actor)))
        deliver(.started)
        // The stored list is the former node's, and whoever sets a cluster id often restarts the agent next.
        deliver(.deadlinePassed(.node(.saveMembers)))
    }
}
