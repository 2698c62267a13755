import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// Decides from the stored records which hosts count as removed, and checks that they stay out. It does not affect the run.
final class RemovalChecker {
    /// The permanent removals in each host's store.
    private var held: [[HostRemoval]]
    /// The actors that have learned of their own removal.
    private var informed: [ActorID] = []
    /// While every running member bars every removed host: each actor's highest version at the time when that began.
    private var sealedHeads: [ActorID: UInt64]?
    private var breach: String?
    private var lostVersions: UInt64 = 0
    private let hosts: [SimulatedHost]
    private let clock: VirtualClock
    private let referee: Referee

    /// Returns nil unless the scenario removes hosts or checks one of the metrics of `RemovalOutcome`.
    init?(scenario: Scenario, hosts: [SimulatedHost], clock: VirtualClock, referee: Referee) {
        let isChecked = scenario.checks.contains { check in
            if case .metric(let name, _, _) = check { name.hasPrefix(RemovalOutcome.prefix) } else { false }
        }
        guard scenario.removesHosts || isChecked else { return nil }
        (self.hosts, self.clock, self.referee) = (hosts, clock, referee)
        held = hosts.map { _ in [] }
    }

    var failures: [SimulationReport.CheckResult] {
        breach.map { [SimulationReport.CheckResult(name: SimulationReport.removalCheck, valid: false, detail: $0)] } ?? []
    }

    // MARK: Observations

    func stored(_ removals: [HostRemoval], at host: SimulatedHost, in cluster: some ClusterView) {
        held[host.index] = removals.filter(\.isPermanent)
        update(cluster)
    }

    func observe(_ notification: RemovalNotification, at host: SimulatedHost, in cluster: some ClusterView) {
        switch notification {
        case .removedFromCluster:
            if !informed.contains(host.identity) { informed.append(host.identity) }
            update(cluster)
        case .versionsLost(_, let versions): if !host.isRemoved { lostVersions += versions.count }
        case .forgot: break
        }
    }

    /// Once all members bar a host, no later write may cross between it and them.
    func observe(_ notice: Notice, at host: SimulatedHost, in cluster: some ClusterView) {
        guard let sealedHeads, case .versionApplied(let actor, let version) = notice, let writer = cluster.node(of: actor) else { return }
        guard hosts[writer].isRemoved != host.isRemoved, version > sealedHeads[actor] ?? 0 else { return }
        let removed = host.isRemoved ? host.index : writer
        violated("node:\(host.index) applied version \(version) of node:\(writer), written after all members had barred node:\(removed)")
    }

    /// The periodic check: no node lists a member whose removal it has stored.
    func checkMembers(in cluster: some ClusterView) {
        update(cluster)
        for host in hosts {
            guard let process = host.process else { continue }
            for removal in held[host.index] where removal.actor != host.identity {
                guard process.node.member(removal.actor) != nil || process.node.health(of: removal.actor) != nil else { continue }
                violated("node:\(host.index) has stored the removal of \(removal.actor), and lists it as a member")
            }
        }
    }

    private func violated(_ detail: String) {
        breach = breach ?? "at \(clock.now) \(detail)"
        referee.checks.violatedElsewhere(at: clock.now)
    }

    // MARK: Who is removed

    private func bars(_ holder: SimulatedHost, _ host: SimulatedHost) -> Bool {
        holder !== host && held[holder.index].contains { $0.actor == host.identity || $0.keys.contains(host.keyID) }
    }

    /// A host is removed if it knows so, or if a running host bars it that no host bars in turn. So a removed host cannot remove others,
    /// and two sides that have removed each other both remain clusters.
    private func update(_ cluster: some ClusterView) {
        guard !informed.isEmpty || held.contains(where: { !$0.isEmpty }) || hosts.contains(where: \.isRemoved) else { return }
        let undisputed = hosts.filter { host in host.isUp && !informed.contains(host.identity) && !hosts.contains { bars($0, host) } }
        var hasChanged = false
        for host in hosts {
            let isRemoved = informed.contains(host.identity) || undisputed.contains { bars($0, host) }
            if isRemoved != host.isRemoved { (host.isRemoved, hasChanged) = (isRemoved, true) }
        }
        let removed = hosts.filter(\.isRemoved)
        if hasChanged { for host in removed { referee.renumbered(host.identity, above: 0, in: cluster) } }
        let isSealed = hosts.allSatisfy { member in !member.isUp || member.isRemoved || removed.allSatisfy { bars(member, $0) } }
        if removed.isEmpty || !isSealed {
            sealedHeads = nil
        } else if sealedHeads == nil || hasChanged {
            var heads: [ActorID: UInt64] = [:]
            for writer in referee.acknowledged.versions.keys.sorted() {
                guard let (actor, versions) = referee.acknowledged.versions[writer] else { continue }
                heads[actor] = max(heads[actor] ?? 0, versions.max ?? 0)
            }
            // Controllers write too, and nobody acknowledges that.
            for ledger in hosts.compactMap(\.ledger) {
                for actor in ledger.actors { heads[actor] = max(heads[actor] ?? 0, ledger[actor]?.head ?? 0) }
            }
            sealedHeads = heads
        }
    }

    // MARK: The end

    /// Measures what is left, and stops requiring the writes of removed hosts that no member has. Those that one member has stay required
    /// of all.
    func finish(in cluster: some ClusterView) {
        checkMembers(in: cluster)
        let members = hosts.filter { $0.isUp && !$0.isRemoved }
        let named = members.flatMap { held[$0.index].map(\.actor) }
        var outcome = RemovalOutcome(informed: informed.count, lostVersions: lostVersions)
        for host in members {
            outcome.missingVersions += host.process?.node.lack.versions ?? 0
            outcome.departedMembers += host.members.count { !$0.state.isPresent }
            for removal in held[host.index] { outcome.unfinishedVersions += host.ledger?[removal.actor]?.unfinished.count ?? 0 }
        }
        referee.metrics.removal = outcome
        for writer in referee.acknowledged.versions.keys.sorted() {
            // A stopped host cannot be removed if no member that is left has known it.
            let host = hosts[writer % hosts.count]
            let isGone = host.isRemoved || !host.isUp && host.settings.acceptsLimits
            guard let actor = referee.acknowledged.versions[writer]?.actor, isGone || named.contains(actor) else { continue }
            var kept = IntervalSet()
            for host in members { kept.insert(host.ledger?[actor]?.complete ?? IntervalSet()) }
            referee.acknowledged.require(only: kept, of: writer)
        }
    }
}
