import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Evaluates the checks and collects the metrics of a run.
///
/// It receives the notices and measurements of all nodes, and inspects them periodically through a `ClusterView`. It never affects the run,
/// and works the same for simulated and live clusters.
package final class Referee {
    let scenario: Scenario
    var faults: FaultPlan
    @exclusivity(unchecked) package var metrics: RunMetrics
    @exclusivity(unchecked) package var checks: CheckTracker
    package var acknowledged: AcknowledgedWrites
    @exclusivity(unchecked) package var workloads: WorkloadTally
    var paused = PausedWrites()
    var separation = ClusterSeparation()
    /// The number of versions that every node has from the start.
    var preloadedVersions: UInt64 = 0
    /// Nil unless the scenario checks `no-duplicate-apply`, because it costs a second ledger per node.
    @exclusivity(unchecked) private var applications: AppliedOnce?
    /// Nil unless the scenario checks for stalled transfers.
    package let progress: SyncProgress?
    private let placement: [Int]
    private var departures: Departures
    private var incarnations = Incarnations()
    /// The number of active faults, and when the last one ended.
    private var activeFaults = 0
    private var lastFaultEnd = Instant(nanoseconds: -1)
    /// When the last fault ended; nil while one is active.
    var quietSince: Instant? { activeFaults == 0 ? lastFaultEnd : nil }
    /// The writes that processes lacked when they ended, and when each node's processes ended. Kept only for bounds on latencies.
    var undelivered: [RunMetrics.Undelivered] = []
    var stops: [(node: Int, at: Instant)] = []
    /// At the end, each simulated subscriber, and the times of the writes whose events its node had no chance to send.
    var subscribers: [(subscriber: Subscriber, delayed: [Instant])] = []
    /// The nodes that are up. Never iterated.
    private var live: Set<Int> = []
    /// Heals and restarts that the cluster has not recovered from yet.
    var catchUps: [GoalTracker] = []
    var pollIsScheduled = false
    private var evaluations = 0
    /// The effects of each fault firing, or nil if the engine cannot observe them.
    package var marks: FaultEffects?
    /// The faults during which a running node was behind the others, by their index in the scenario. Never iterated.
    private(set) var faultsDuringLag: Set<Int> = []
    /// Why the requests of a fault in a live run last failed, by its index in the scenario. Never iterated.
    package var refusals: [Int: String] = [:]
    package var migrations = MigrationLog()
    /// Nil unless the run writes a report page.
    @exclusivity(unchecked) package var recorder: RunRecorder?

    /// How often the `always` invariants are checked. Each check covers one node.
    package static let checkInterval: Duration = .seconds(1)

    package init(scenario: Scenario, faults: FaultPlan) {
        self.scenario = scenario
        self.faults = faults
        departures = Departures(forgetTime: scenario.node.membership.forgetDownAfter)
        workloads = WorkloadTally(scenario)
        placement = scenario.topology.placement
        applications = scenario.checks.contains(.always(.noDuplicateApply)) ? AppliedOnce() : nil
        progress = SyncProgress(scenario: scenario)
        metrics = RunMetrics(nodes: scenario.topology.nodes)
        acknowledged = AcknowledgedWrites(tables: scenario.tables)
        checks = CheckTracker(checks: scenario.checks, faults: faults, end: .zero + scenario.duration)
    }

    /// The name of a node's region, or nil if the topology has no regions.
    func region(of node: Int) -> String? { placement.isEmpty ? nil : scenario.topology.regions[placement[node]].name }

    // MARK: What happens to nodes

    package func started<Cluster: ClusterView>(_ node: Cluster.Observed, in cluster: Cluster) {
        recorder?.changed(node.index, to: .up, at: max(cluster.now, .zero))
        live.insert(node.index)
        metrics.witnesses.started(node.index)
        speaks(node)
        // On its first start, a node has to catch up only if other nodes have already written.
        if node.processID > 1 || metrics.versionsAcknowledged > 0 { catchUpBegins(in: cluster) }
        guard activeFaults > 0, hasLag(in: cluster) else { return }
        faultsDuringLag.formUnion(
            faults.occurrences.filter { $0.start <= cluster.now && $0.end.map { cluster.now < $0 } ?? true }.map(\.fault))
    }

    private func hasLag(in cluster: some ClusterView) -> Bool {
        scenario.testsApplication && Set(cluster.observed.compactMap { $0.ledger?.fingerprint }).count > 1
    }

    /// For this long after a pause, partition or clog, peers may still suspect a node because of it.
    private static let aftermath: Duration = .seconds(10)

    /// Called when a process ends, while its state can still be read.
    ///
    /// - Parameter isStill: the host is paused, so its peers may already suspect it.
    package func ends(_ machine: some ObservedNode, isPaused: Bool, at now: Instant) {
        let (node, lastStalled) = (machine.index, machine.lastStalled)
        speaks(machine)
        if checks.watches(.noResurrection), let generation = generation(of: machine) {
            departures.ends(machine.identity, generation: generation, at: now)
        }
        live.remove(node)
        noteUndelivered(to: machine, at: now)
        let isMissed = isPaused || lastStalled >= .zero && lastStalled > now - Self.aftermath
        metrics.crashed(node, at: isMissed ? nil : now)
        metrics.witnesses.crashed(node, at: now, counts: !isMissed, others: (0..<scenario.topology.nodes).map(live.contains))
        recorder?.changed(node, to: .down, at: now)
    }

    package func faultStarted(_ occurrence: Int, in cluster: some ClusterView) {
        let fault = faults.occurrences[occurrence].fault
        recorder?.faultStarted(occurrence, id: scenario.faults[fault].id, at: cluster.now)
        if hasLag(in: cluster) { faultsDuringLag.insert(fault) }
        metrics.faults += 1
        disturbanceBegins()
    }

    package func faultEnded(_ occurrence: Int, at now: Instant) {
        recorder?.faultEnded(occurrence, at: now)
        disturbanceEnds(at: now)
    }

    /// Starts a planned or unplanned disturbance. Writes during it are excluded from `propagation.undisturbed`.
    package func disturbanceBegins() { activeFaults += 1 }

    package func disturbanceEnds(at now: Instant) {
        activeFaults -= 1
        lastFaultEnd = now
    }

    package func committed(_ name: ActorVersion, by node: Int, at now: Instant) {
        // The initial rows are not part of the load, and their large transactions would determine the tail latency.
        if scenario.initialRows.isEmpty || now >= .zero + scenario.warmup {
            metrics.acknowledged(name, by: node, at: now, others: live.count - 1)
        }
        recorder?.note(node, .broadcast, "commits version \(name.version)", at: now)
    }

    // MARK: Notices and measurements

    func copied(_ notification: SnapshotNotification, at node: Int, now: Instant) {
        let text: String
        switch notification {
        case .begun(let origin, let offset, _):
            if offset > 0 { metrics.copies.resumed += 1 }
            let sender = SimulatedAddress.index(of: origin, among: scenario.topology.nodes).map { "node:\($0)" } ?? "\(origin)"
            text = "receives a snapshot from \(sender), starting at byte \(offset)"
        case .installed(_, let bytes):
            metrics.copies.installed += 1
            text = "installed a snapshot of \(bytes) bytes"
        case .declined(let reason):
            metrics.copies.declined += 1
            text = "does not start a snapshot transfer: \(reason)"
        case .abandoned(let reason):
            metrics.copies.abandoned += 1
            text = "abandons a snapshot transfer: \(reason)"
        case .making:
            metrics.copies.made += 1
            text = "creates a snapshot"
        case .notMade(let reason): text = "cannot create a snapshot: \(reason)"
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
            if applications?.record(origin, version, at: node.index, processID: node.processID) == true {
                checks.violated(.noDuplicateApply, at: now, "node:\(node.index) applied version \(version) of \(origin) twice")
            }
            if !paused.isEmpty, paused.holds(ActorVersion(origin, version)) { metrics.mergedWhilePaused += 1 }
            migrations.applied(ActorVersion(origin, version), at: node.index, now: now)
            applied(version, of: origin, at: node, in: cluster)
        case .memberDown(let record):
            if checks.watches(.noResurrection) {
                for machine in cluster.observed where machine.isUp && machine.identity == record.actor { speaks(machine) }
                let member = member(record, at: node)
                departures.declaredDown(
                    record, incarnation: member?.state == .down ? member?.incarnation : nil, at: node.index, processID: node.processID,
                    now: now)
            }
            declaredDown(record, by: node, in: cluster)
        case .memberSuspected(let record):
            occurred(.suspected, at: node, about: cluster.node(of: record.actor), in: cluster, " suspects \(record.address)")
        case .refuted(let incarnation):
            occurred(.refuted, at: node, in: cluster, "")
            let generation = generation(of: node) ?? 0
            speaks(node, incarnation: incarnation)
            if let problem = incarnations.refuted(incarnation, at: node.index, processID: node.processID, generation: generation) {
                checks.violated(.incarnationAscends, at: now, "node:\(node.index) \(problem)")
            }
        case .malformed(let from, let reason): occurred(.malformedInput, at: node, in: cluster, " from \(from): \(reason)")
        case .chunkRefused(let id, let reason): occurred(.chunkRefused, at: node, in: cluster, ", \(id): \(reason)")
        case .storeFailed(let reason): occurred(.storeFailed, at: node, in: cluster, ": \(reason)")
        case .memberUp(let record):
            let isResurrection = departures.isResurrection(
                record, incarnation: member(record, at: node)?.incarnation, running: process(of: record, in: cluster), at: node.index,
                processID: node.processID, now: now)
            if isResurrection {
                checks.violated(
                    .noResurrection, at: now,
                    "node:\(node.index) revived \(record.address) with generation \(record.generation), which had departed")
            }
        case .memberLeft(let record): departures.left(record, at: node.index, processID: node.processID, now: now)
        case .confirmed(_, let confirmation): confirmed(confirmation, to: node, in: cluster)
        case .left: break
        }
    }

    package func forgot(_ actor: ActorID, at node: some ObservedNode) {
        departures.forgot(actor, at: node.index, processID: node.processID)
    }

    /// The ID of a member's process, or nil if it has ended.
    private func process<Cluster: ClusterView>(of record: MemberRecord, in cluster: Cluster) -> Int? {
        guard let index = cluster.node(of: record.actor) else { return nil }
        let node = cluster.observed[index]
        return node.isUp && node.identity == record.actor ? node.processID : nil
    }

    /// The generation that a process currently uses in membership. A refutation may have raised it.
    private func generation(of node: some ObservedNode) -> UInt64? {
        node.aliveMembers.first { $0.actor == node.identity }?.generation
    }

    /// Records the generation that a process uses. A process that discovers its region raises its generation without a notice, so this is
    /// also called when the process is declared down and when it ends.
    private func speaks(_ node: some ObservedNode, incarnation: UInt64 = 0) {
        guard checks.watches(.noResurrection), let generation = generation(of: node) else { return }
        departures.speaks(
            node.identity, generation: generation, incarnation: incarnation, machine: node.index, process: node.processID,
            hasLostData: node.hasLostData)
    }

    /// A node's current record of another member.
    private func member(_ record: MemberRecord, at node: some ObservedNode) -> Member? {
        node.members.first { $0.record.actor == record.actor && $0.record.generation == record.generation }
    }

    /// Checks that every node that confirmed a version has it.
    private func confirmed<Cluster: ClusterView>(_ confirmation: ConfirmedVersion, to node: Cluster.Observed, in cluster: Cluster) {
        let now = cluster.now
        metrics.confirmed(ActorVersion(node.identity, confirmation.version), by: node.index, holders: confirmation.holders.count, at: now)
        guard checks.watches(.confirmedIsHeld), confirmation.version > 0 else { return }
        for actor in confirmation.holders {
            // Either a host or its clone may have confirmed, and the two have different versions.
            guard !cluster.isShared(actor), let index = cluster.node(of: actor) else { continue }
            let holder = cluster.observed[index]
            // The confirmation may have been true before the disk lost data.
            guard holder.identity == actor, !holder.hasLostData, let ledger = holder.ledger else { continue }
            guard !ledger.isComplete(node.identity, confirmation.version) else { continue }
            checks.violated(
                .confirmedIsHeld, at: now,
                "node:\(index) confirmed version \(confirmation.version) to node:\(node.index), but does not have it")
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
        case .received(.sync, let bytes): progress?.received(bytes: bytes, at: node.index)
        case .synced, .sent, .received, .duplicate, .delivered, .probed, .foreignCluster, .announced, .graftSent, .leftToSync,
            .syncRefused, .chaos:
            break
        }
    }

    private func applied<Cluster: ClusterView>(_ version: UInt64, of actor: ActorID, at node: Cluster.Observed, in cluster: Cluster) {
        guard let origin = cluster.node(of: actor) else { return }
        let now = cluster.now
        let applied = metrics.applied(
            ActorVersion(actor, version), of: origin, on: node.index, at: now, upSince: node.upSince, quietSince: quietSince)
        guard let latency = applied else { return }
        recorder?.applied(after: latency, at: now)
        guard checks.hasConditions else { return }
        let subject = ConditionSubject(observer: node.index, target: origin, from: now - latency, to: now)
        for (check, condition) in checks.latencyConditions where holds(condition, for: subject, in: cluster) {
            checks.measured(latency, inCheck: check)
        }
    }

    private func declaredDown<Cluster: ClusterView>(_ record: MemberRecord, by observer: Cluster.Observed, in cluster: Cluster) {
        let now = cluster.now
        guard now >= .zero else { return }
        metrics.downDeclarations += 1
        guard let index = cluster.node(of: record.actor) else { return }
        let target = cluster.observed[index]
        guard !target.isRemoved, !observer.isRemoved else { return }
        guard target.isUp else {
            metrics.witnesses.declared(index, by: observer.index, at: now)
            // Skip observers that could not reach the node before the crash, because they began to suspect it earlier.
            guard let crash = metrics.crash(of: index),
                cluster.wasWhole(between: index, and: observer.index, since: crash - Self.aftermath)
            else { return }
            return metrics.detected(index, at: now, watching: max(observer.upSince, observer.lastStalled))
        }
        // A declaration about an earlier process, or about the actor from before a wipe, is correct.
        guard record.actor == target.identity, record.generation == target.generation || record.generation == generation(of: target) else {
            return
        }
        for (check, grace) in checks.declaredDownGraces {
            let start = now - grace
            guard !target.isStalled, !observer.isStalled, target.lastStalled <= start, observer.lastStalled <= start,
                target.upSince <= start, observer.upSince <= start,
                cluster.wasWhole(between: index, and: observer.index, since: start)
            else { continue }
            let subject = ConditionSubject(observer: observer.index, target: index, from: now, to: now)
            if let condition = checks.condition(of: check), !holds(condition, for: subject, in: cluster) { continue }
            checks.declaredDown(check: check, at: now, "node:\(observer.index) declared node:\(index) down")
        }
    }

    // MARK: Periodic checks

    /// Checks the next node in round-robin order, and returns it.
    package func checkNextNode<Cluster: ClusterView>(at cluster: Cluster) -> Cluster.Observed {
        let node = cluster.observed[evaluations % cluster.observed.count]
        evaluations += 1
        progress?.sample(cluster)
        metrics.stall = progress?.longest
        checkState(of: node, in: cluster)
        return node
    }

    /// Checks the invariants of one node that must hold at all times.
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
