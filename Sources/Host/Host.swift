import PatinaProtocol
import PatinaStore

/// One host of a cluster without its I/O: a `Node`, and the controllers around it. The agent and the simulator both drive this type.
///
/// After each call, the driver performs the node's effects, and then the outputs that `nextOutput` returns.
package final class Host {
    /// The kinds of cluster records that the driver mirrors, with a `ClusterRecordCursor`, and passes to `take`.
    package static let recordKinds = ClusterRecord.Kind.ofNode + [.identityRanges, .token]

    package let settings: HostSettings
    /// Pass inputs to `handle` instead of to the node, so that the controllers see their effects.
    @exclusivity(unchecked) package var node: Node
    /// Nil unless `HostSettings.runsControllers`.
    @exclusivity(unchecked) package private(set) var controllers: ControllerSet?
    /// The node is leaving its cluster only to be replaced, which the controllers must not take for a shutdown.
    package var isRenewing = false
    private(set) var records: [ClusterRecord] = []
    @exclusivity(unchecked) var outputs = Queue<HostOutput>()

    /// - Parameter configuration: from `HostSettings.node`.
    package init(
        _ settings: HostSettings, _ configuration: NodeConfiguration, _ database: OpenedDatabase,
        _ environment: @autoclosure () -> HostEnvironment, now: Instant
    ) {
        self.settings = settings
        node = Node(configuration: configuration, ledger: database.ledger, members: database.members)
        node.recall(absentVersions: database.absentVersions)
        if settings.runsControllers { controllers = ControllerSet(of: self, database, environment(), now: now) }
    }

    package func nextOutput() -> HostOutput? { outputs.popFirst() }

    /// For `NodeCommand.handOver`.
    package var hasUnlistedHosts: Bool { controllers.map { !$0.availability.unlistedHosts(in: $0).isEmpty } ?? false }

    // MARK: Inputs

    /// The first input after the initial `take` is `Event.started`.
    package func handle(_ input: NodeInput, now: Instant, into effects: inout Effects) {
        node.handle(input: input, now: now, into: &effects)
        if !isRenewing { controllers?.observe(input, effects, now: now) }
    }

    /// As above, for an event in its public form, which may encode any input.
    package func handle(_ event: Event, now: Instant, into effects: inout Effects) {
        node.handle(event, now: now, into: &effects)
        if !isRenewing { controllers?.observe(.event(event), effects, now: now) }
    }

    package func handle(_ input: ControllerInput, now: Instant) { controllers?.handle(input, now: now) }

    /// Takes the records of `recordKinds`: before the start, and after each commit that changes them. Those of a remote version come
    /// before the node learns of that version.
    package func take(_ new: [ClusterRecord], now: Instant) {
        let old = nodeRecords
        records = new
        if nodeRecords != old { passRecordsToNode() }
        handle(.review, now: now)
    }

    private var nodeRecords: [ClusterRecord] { records.filter { ClusterRecord.Kind.ofNode.contains($0.kind) } }

    private func passRecordsToNode() { outputs.append(.deliver(.storeUpdated(StoreUpdate(clusterRecords: nodeRecords)))) }

    package func wake(now: Instant) { controllers?.wake(now: now) }

    package func finished(job: UInt64, now: Instant) { controllers?.finished(job: job, now: now) }

    /// Replaces the node, because a node belongs to one cluster and its ledger only grows. The driver first drops the old one's timers and
    /// sessions.
    package func replaceNode(network: UInt16, ledger: VersionLedger, now: Instant) {
        let previous = node
        var configuration = previous.configuration
        let others = previous.members.filter { $0.record.actor != configuration.actor }
        let isMoving = network != configuration.cluster
        configuration.generation = (previous.member(configuration.actor)?.record.generation ?? configuration.generation) + 1
        (configuration.cluster, configuration.bootstrap) = (network, previous.bootstrap)
        configuration.seed &+= 1
        // Keep the old members as contacts: they may move to the new cluster too, those that left may already be there, and no bootstrap
        // address may lead to them.
        let contacts = others.filter { isMoving || $0.state != .left }.map(\.record) + previous.unheardMembers
        node = Node(configuration: configuration, ledger: ledger, members: contacts)
        node.recall(absentVersions: previous.absentVersions.bytes)
        node.nextSession = previous.nextSession
        handle(.nodeReplaced(newNetwork: isMoving ? network : nil), now: now)
        handle(.membersChanged(MemberChanges(forgotten: others.map(\.record.actor))), now: now)
        if !nodeRecords.isEmpty { passRecordsToNode() }
        outputs.append(.deliver(.event(.started)))
        // The persisted member list is the old node's, and an operator who sets a cluster ID often restarts the agent next.
        outputs.append(.deliver(.event(.deadlinePassed(.node(.saveMembers)))))
    }
}
