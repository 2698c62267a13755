import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Judges a run: hears what the nodes of a cluster notice and measure, looks at them in between, and keeps the metrics and the checks.
/// It changes nothing of what happens, and knows no engine, only a `ClusterView`.
package final class Referee {
    let scenario: Scenario
    var faults: FaultPlan
    @exclusivity(unchecked) package var metrics: RunMetrics
    @exclusivity(unchecked) package var checks: CheckBoard
    package var acknowledged: AcknowledgedWrites
    var paused = PausedWrites()
    /// Versions that every node has had from the beginning.
    var preloadedVersions: UInt64 = 0
    /// Nil unless a check asks: it is a second ledger for each node.
    @exclusivity(unchecked) private var applications: AppliedOnce?
    private let placement: [Int]
    private var departures = Departures()
    private var incarnations = Incarnations()
    /// Faults that are active at present, and when the last one ended.
    private var activeFaults = 0
    private var lastFaultEnd = Instant(nanoseconds: -1)
    /// Nodes that are up; only counted and looked up.
    private var live: Set<Int> = []
    /// Heals and restarts that the cluster has not recovered from yet.
    var catchUps: [GoalTracker] = []
    var pollIsScheduled = false
    private var looks = 0
    /// What the strikes of faults changed; nil where the engine does not know.
    package var marks: StrikeMarks?
    /// Nil in a run that nobody wants a report page of.
    @exclusivity(unchecked) package var recorder: RunRecorder?

    /// How often the invariants of `always` are looked at, one node at a time.
    package static let lookInterval: Duration = .seconds(1)

    package init(scenario: Scenario, faults: FaultPlan) {
        self.scenario = scenario
        self.faults = faults
        placement = scenario.topology.placement
        applications = scenario.checks.contains(.always(.noDuplicateApply)) ? AppliedOnce() : nil
        metrics = RunMetrics(nodes: scenario.topology.nodes)
        acknowledged = AcknowledgedWrites(tables: scenario.tables)
        checks = CheckBoard(checks: scenario.checks, faults: faults, end: .zero + scenario.duration)
    }

    /// The name of a node's region; nil where there are none.
    func region(of node: Int) -> String? { placement.isEmpty ? nil : scenario.topology.regions[placement[node]].name }

    // MARK: What happens to nodes

    package func started<Cluster: ClusterView>(_ node: Cluster.Observed, in cluster: Cluster) {
        recorder?.changed(node.index, to: .up, at: max(cluster.now, .zero))
        live.insert(node.index)
        metrics.witnesses.started(node.index)
        speaks(node)
        // Who starts for the first time has something to catch up with only where others have written.
        if node.life > 1 || metrics.versionsAcknowledged > 0 { catchUpBegins(in: cluster) }
    }

    /// So long after a pause, a cut or a clog others may still miss somebody because of it.
    private static let aftermath: Duration = .seconds(10)

    /// Called while the process can still be looked at.
    ///
    /// - Parameter isStill: the machine stands still, so that others have begun to miss it.
    package func ends(_ machine: some ObservedNode, isStill: Bool, at now: Instant) {
        let (node, lastHindered) = (machine.index, machine.lastHindered)
        speaks(machine)
        live.remove(node)
        let isMissed = isStill || lastHindered >= .zero && lastHindered > now - Self.aftermath
        metrics.crashed(node, at: isMissed ? nil : now)
        metrics.witnesses.crashed(node, at: now, counts: !isMissed, others: (0..<scenario.topology.nodes).map(live.contains))
        recorder?.changed(node, to: .down, at: now)
    }

    package func faultStarted(_ occurrence: Int, at now: Instant) {
        recorder?.faultStarted(occurrence, id: scenario.faults[faults.occurrences[occurrence].fault].id, at: now)
        metrics.faults += 1
        troubleBegins()
    }

    package func faultEnded(_ occurrence: Int, at now: Instant) {
        recorder?.faultEnded(occurrence, at: now)
        troubleEnds(at: now)
    }

    /// A fault, planned or not: what is written while it lasts counts as disturbed.
    package func troubleBegins() { activeFaults += 1 }

    package func troubleEnds(at now: Instant) {
        activeFaults -= 1
        lastFaultEnd = now
    }

    package func committed(version: UInt64, by node: Int, at now: Instant) {
        metrics.acknowledged(version: version, by: node, at: now, others: live.count - 1)
        recorder?.note(node, .broadcast, "commits version \(version)", at: now)
    }

    // MARK: What nodes say

    func copied(_ news: CopyNews, at node: Int, now: Instant) {
        let text: String
        switch news {
        case .begun(let giver, let offset, _):
            if offset > 0 { metrics.copies.resumed += 1 }
            text =
                "takes a copy from \(SimulatedAddress.index(of: giver, among: scenario.topology.nodes).map { "node:\($0)" } ?? "\(giver)"), "
                + "from byte \(offset) on"
        case .installed(_, let bytes):
            metrics.copies.installed += 1
            text = "has installed a copy of \(bytes) bytes"
        case .declined(let reason):
            metrics.copies.declined += 1
            text = "takes no copy: \(reason)"
        case .abandoned(let reason):
            metrics.copies.abandoned += 1
            text = "gives up a copy: \(reason)"
        case .making:
            metrics.copies.made += 1
            text = "makes a copy"
        case .notMade(let reason): text = "cannot make a copy: \(reason)"
        }
        recorder?.note(node, .sync, text, at: now)
    }

    package func noticed<Cluster: ClusterView>(_ notice: Notice, at node: Cluster.Observed, in cluster: Cluster) {
        let now = cluster.now
        recorder?.noticed(notice, node: node.index, at: max(now, .zero)) { actor in
            cluster.node(of: actor).map { "node:\($0)" } ?? "\(actor)"
        }
        switch notice {
        case .versionApplied(let origin, let version):
            if applications?.record(origin, version, at: node.index, life: node.life) == true {
                checks.violated(.noDuplicateApply, at: now, "node:\(node.index) applied version \(version) of \(origin) twice")
            }
            if !paused.isEmpty, paused.holds(ActorVersion(origin, version)) { metrics.mergedWhilePaused += 1 }
            applied(version, of: origin, at: node, in: cluster)
        case .memberDown(let record):
            if checks.watches(.noResurrection) {
                for machine in cluster.observed where machine.isUp && machine.identity == record.actor { speaks(machine) }
                let member = member(record, at: node)
                departures.declaredDown(
                    record, incarnation: member?.state == .down ? member?.incarnation : nil, at: node.index, life: node.life)
            }
            declaredDown(record, by: node, in: cluster)
        case .memberSuspected(let record):
            occurred(.suspected, at: node, about: cluster.node(of: record.actor), in: cluster, " suspects \(record.address)")
        case .refuted(let incarnation):
            occurred(.refuted, at: node, in: cluster, "")
            let generation = generation(of: node) ?? 0
            speaks(node, incarnation: incarnation)
            if let problem = incarnations.refuted(incarnation, at: node.index, life: node.life, generation: generation) {
                checks.violated(.incarnationAscends, at: now, "node:\(node.index) \(problem)")
            }
        case .malformed(let from, let reason): occurred(.malformedInput, at: node, in: cluster, " from \(from): \(reason)")
        case .chunkRefused(let id, let reason): occurred(.chunkRefused, at: node, in: cluster, ", \(id): \(reason)")
        case .storeFailed(let reason): occurred(.storeFailed, at: node, in: cluster, ": \(reason)")
        case .memberUp(let record):
            let isResurrection = departures.isResurrection(
                record, incarnation: member(record, at: node)?.incarnation, running: process(of: record, in: cluster), at: node.index,
                life: node.life)
            if isResurrection {
                checks.violated(
                    .noResurrection, at: now,
                    "node:\(node.index) takes back \(record.address) with generation \(record.generation), which was gone")
            }
        case .memberLeft(let record): departures.left(record, at: node.index, life: node.life)
        case .confirmed(_, let confirmation): confirmed(confirmation, to: node, in: cluster)
        case .left: break
        }
    }

    /// Which of its machine's processes a member is; nil when that has ended.
    private func process<Cluster: ClusterView>(of record: MemberRecord, in cluster: Cluster) -> Int? {
        guard let index = cluster.node(of: record.actor) else { return nil }
        let node = cluster.observed[index]
        return node.isUp && node.identity == record.actor ? node.life : nil
    }

    /// The generation under which a process speaks at present: an objection may have raised it.
    private func generation(of node: some ObservedNode) -> UInt64? {
        node.aliveMembers.first { $0.actor == node.identity }?.generation
    }

    /// A process that finds its region takes a generation without a word. So it is asked whenever that matters: when it is declared down,
    /// and when it ends.
    private func speaks(_ node: some ObservedNode, incarnation: UInt64 = 0) {
        guard checks.watches(.noResurrection), let generation = generation(of: node) else { return }
        departures.speaks(
            node.identity, generation: generation, incarnation: incarnation, machine: node.index, process: node.life,
            hasLostData: node.hasLostData)
    }

    /// What a node knows of another one now.
    private func member(_ record: MemberRecord, at node: some ObservedNode) -> Member? {
        node.members.first { $0.record.actor == record.actor && $0.record.generation == record.generation }
    }

    /// Whoever says that it has a version has it.
    private func confirmed<Cluster: ClusterView>(_ confirmation: ConfirmedVersion, to node: Cluster.Observed, in cluster: Cluster) {
        let now = cluster.now
        metrics.confirmed(version: confirmation.version, by: node.index, holders: confirmation.holders.count, at: now)
        guard checks.watches(.confirmedIsHeld) else { return }
        for actor in confirmation.holders {
            // Either of a machine and its copy may have answered, and they have different versions.
            guard !cluster.isShared(actor), let index = cluster.node(of: actor) else { continue }
            let holder = cluster.observed[index]
            // What a disk lost after that is no lie.
            guard holder.identity == actor, !holder.hasLostData, let ledger = holder.ledger else { continue }
            guard !ledger.isComplete(node.identity, confirmation.version) else { continue }
            checks.violated(
                .confirmedIsHeld, at: now,
                "node:\(index) said to node:\(node.index) that it has version \(confirmation.version), and has not")
        }
    }

    package func measured<Cluster: ClusterView>(_ measurement: Measurement, at node: Cluster.Observed, in cluster: Cluster) {
        metrics.record(measurement)
        recorder?.measured(measurement, node: node.index, at: cluster.now)
        switch measurement {
        case .repaired(let id): occurred(.lazyRepair, at: node, in: cluster, ", \(id)")
        case .synced(_, let chunks, _) where chunks > 0: occurred(.syncRepair, at: node, in: cluster, ", \(chunks) chunks")
        case .dropped(let bound): occurred(.limitReached, at: node, in: cluster, ", \(bound)")
        case .skipped(let kind): occurred(.laterKindSkipped, at: node, in: cluster, ", \(kind)")
        case .synced, .sent, .received, .duplicate, .delivered, .probed, .foreignCluster, .announced, .graftSent, .leftToSync,
            .syncRefused, .chaos:
            break
        }
    }

    private func applied<Cluster: ClusterView>(_ version: UInt64, of actor: ActorID, at node: Cluster.Observed, in cluster: Cluster) {
        guard let origin = cluster.node(of: actor) else { return }
        let quietSince = activeFaults == 0 ? lastFaultEnd : nil
        let now = cluster.now
        let applied = metrics.applied(version: version, of: origin, at: now, upSince: node.upSince, quietSince: quietSince)
        guard let latency = applied else { return }
        recorder?.applied(after: latency, at: now)
        guard checks.hasConditions else { return }
        let happened = Happened(observer: node.index, target: origin, from: now - latency, to: now)
        for (check, condition) in checks.latencyConditions where holds(condition, for: happened, in: cluster) {
            checks.measured(latency, inCheck: check)
        }
    }

    private func declaredDown<Cluster: ClusterView>(_ record: MemberRecord, by observer: Cluster.Observed, in cluster: Cluster) {
        let now = cluster.now
        guard now >= .zero else { return }
        metrics.downDeclarations += 1
        guard let index = cluster.node(of: record.actor) else { return }
        let target = cluster.observed[index]
        guard target.isUp else {
            metrics.witnesses.declared(index, by: observer.index, at: now)
            // Whoever did not hear it before the crash began to miss it earlier.
            guard let crash = metrics.crash(of: index),
                cluster.wasWhole(between: index, and: observer.index, since: crash - Self.aftermath)
            else { return }
            return metrics.detected(index, at: now, watching: max(observer.upSince, observer.lastHindered))
        }
        // Of an earlier process, or of whoever wrote there before the disk was wiped: that one is down indeed.
        guard record.actor == target.identity, record.generation == target.generation || record.generation == generation(of: target) else {
            return
        }
        for (check, grace) in checks.declaredDownGraces {
            let start = now - grace
            guard !target.isHindered, !observer.isHindered, target.lastHindered <= start, observer.lastHindered <= start,
                target.upSince <= start, observer.upSince <= start,
                cluster.wasWhole(between: index, and: observer.index, since: start)
            else { continue }
            let happened = Happened(observer: observer.index, target: index, from: now, to: now)
            if let condition = checks.condition(of: check), !holds(condition, for: happened, in: cluster) { continue }
            checks.declaredDown(check: check, at: now, "node:\(observer.index) declared node:\(index) down")
        }
    }

    // MARK: The regular look

    /// Looks at one node, each in its turn, and says which.
    package func look<Cluster: ClusterView>(at cluster: Cluster) -> Cluster.Observed {
        let node = cluster.observed[looks % cluster.observed.count]
        looks += 1
        checkState(of: node, in: cluster)
        return node
    }

    /// What can be said of one node at any time.
    func checkState<Cluster: ClusterView>(of node: Cluster.Observed, in cluster: Cluster) {
        let now = cluster.now
        if checks.watches(.gapsWellFormed), let ledger = node.believedLedger, let problem = GapShape.problem(ledger, stored: node.ledger) {
            checks.violated(.gapsWellFormed, at: now, "node:\(node.index): \(problem)")
        }
        guard let status = node.status else { return }
        if checks.watches(.queuesBounded), let problem = QueueBounds.problem(status, node.limits) {
            checks.violated(.queuesBounded, at: now, "node:\(node.index) has \(problem)")
        }
        if checks.watches(.bytesBounded), let problem = ByteBounds.problem(status, node.limits) {
            checks.violated(.bytesBounded, at: now, "node:\(node.index) has \(problem)")
        }
    }
}
