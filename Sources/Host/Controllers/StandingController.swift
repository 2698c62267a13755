import PatinaProtocol
import PatinaStore

/// Runs `StandingTracker`: it passes on the members' evidence, and publishes the members for the service catalog.
final class StandingController: Controller {
    private static let tick = Duration.milliseconds(250)
    private static let storeRetryPause = Duration.seconds(5)

    /// For this host's health report.
    private(set) var evidence: CheckEvidence?
    private var tracker: StandingTracker
    private var facts = StandingTracker.Facts()
    private var missed = MissedVersions()
    private var awaited = AwaitedChanges()
    private var isTimerSet = false
    /// The last version of earlier processes, which may have stored results that some members have not received.
    private var inheritedVersion: UInt64 = 0
    /// A report takes time in proportion to the members, so a mere later version causes at most one in each tick.
    private var nextReport = Instant.distantPast
    private(set) var isReportDue = false
    private var storedFailing: [ActorID]
    /// When to repeat a write of `storedFailing` that has failed.
    private var storeRetry: Instant?

    init(own: ActorID, rows: [(row: MemberChanges.Row, since: Instant)], failing: [ActorID], _ settings: HostSettings, now: Instant) {
        tracker = StandingTracker(
            own: own, rows: rows, failing: failing, settings: settings.availability, mutant: settings.mutant, now: now)
        storedFailing = failing
    }

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started:
            inheritedVersion = context.node.ledger[context.node.configuration.actor]?.head ?? 0
            advance(changed: nil, in: context)
        case .evidenceChanged(let members):
            reviewChanges(of: members ?? context.node.members.map(\.record.actor), in: context)
            advance(changed: members, in: context)
        case .timer:
            isTimerSet = false
            reviewChanges(of: awaited.members, in: context)
            advance(changed: [], in: context)
            // With each report, the node asks for the missing ones.
            if isReportDue || awaitsEvidence(at: context.now) { report(in: context) }
        case .ownChecks(let checks):
            tracker.take(checks, now: context.now)
            var (old, new) = (evidence, checks.evidence)
            (new.version, new.isChange) = (max(new.version, inheritedVersion), new.version > inheritedVersion)
            new.leaves = new.leaves || context.settings.availability.restartTime == .zero
            evidence = new
            isReportDue = isReportDue || new != old
            old?.version = new.version
            old?.setbacks = new.setbacks
            let isUrgent = new != old
            if isUrgent || isReportDue && context.now >= nextReport { report(in: context) }
            publish(in: context)
        default: break
        }
    }

    /// Call when the node may have merged versions.
    func noteMerge(in context: any ControllerContext) {
        if tracker.needsMerges { advance(changed: [], in: context) }
    }

    private func awaitsEvidence(at now: Instant) -> Bool { tracker.returned.contains { now - $0.since < StandingTracker.returnTime } }

    private func report(in context: any ControllerContext) {
        if isReportDue { (isReportDue, nextReport) = (false, context.now + Self.tick) }
        context.emit(.report)
    }

    /// Takes the changes of `__patina_members` together with the doubts about them, so that no reader sees one without the other.
    func show(_ changes: MemberChanges, _ facts: StandingTracker.Facts, in context: any ControllerContext) {
        let wasAwaiting = awaitsEvidence(at: context.now)
        self.facts = facts
        tracker.advance(to: context.now, facts, changed: []) { evidence(of: $0, context) }
        tracker.show(changes, now: context.now) {
            evidence(of: $0, context)
        } isRemoved: { record in
            context.records(of: .removal).contains { HostRemoval($0)?.covers(record) == true }
        }
        publish(in: context)
        // With a report, the node also voids the evidence of the members that are down.
        if !wasAwaiting && awaitsEvidence(at: context.now) || changes.rows.contains(where: { $0.state == .down }) {
            report(in: context)
        }
    }

    func take(_ facts: StandingTracker.Facts, in context: any ControllerContext) {
        guard facts != self.facts else { return }
        self.facts = facts
        advance(changed: [], in: context)
    }

    private func advance(changed: [ActorID]?, in context: any ControllerContext) {
        tracker.advance(to: context.now, facts, changed: changed) { evidence(of: $0, context) }
        publish(in: context)
    }

    private func publish(in context: any ControllerContext) {
        let changes = tracker.takeChanges()
        // unordered: each member has its own entry.
        for (actor, host) in changes {
            if host?.standing == .trusted { missed.forget(actor) }
            if host?.state.isPresent == false { missed.noteAbsence(of: actor, in: context.node.ledger) }
        }
        if !changes.isEmpty { context.emit(.publishHosts(changes)) }
        storeFailingMembers(in: context)
        guard tracker.needsClock || !awaited.isEmpty || isReportDue || storeRetry != nil, !isTimerSet else { return }
        isTimerSet = true
        context.wake(self, at: context.now + Self.tick)
    }

    private func storeFailingMembers(in context: any ControllerContext) {
        let failing = tracker.failingMembers
        guard failing != storedFailing || storeRetry.map({ $0 <= context.now }) == true else { return }
        (storedFailing, storeRetry) = (failing, nil)
        context.write(.ordinary) { store, _ throws(StoreError) in
            try ClusterMemory.keep(doubtedHosts: failing, in: store)
        } then: { [self] result, context in
            guard case .failure(let failure) = result, failure != .closed else { return }
            storeRetry = context.now + Self.storeRetryPause
            publish(in: context)
        }
    }

    private func evidence(of record: MemberRecord, _ context: any ControllerContext) -> StandingTracker.Evidence {
        let (node, actor, mutant) = (context.node, record.actor, context.settings.mutant)
        var evidence = StandingTracker.Evidence(stoppedAt: node.stopTime(of: record))
        evidence.isMerged = { [ledger = node.ledger] in ledger.isComplete(actor, $0) }
        guard let attributes = node.member(actor)?.attributes, !attributes.isEmpty else { return evidence }
        guard attributes.features.contains(.checkEvidence), mutant != .evidenceIgnored else { return .init(checks: .current(version: 0)) }
        evidence.checks = node.health(of: actor)?.health.checks
        guard let version = evidence.checks?.version, version > 0 else { return evidence }
        // After a restart, the version may belong to any table, and wait here for a schema or for the end of a pause.
        let isHere = node.ledger.isComplete(actor, version) || node.ledger[actor]?.partials[version]?.missing.isEmpty == true
        evidence.hasArrived = isHere && missed.haveArrived(through: version, of: actor, life: attributes.life, in: node.ledger)
        return evidence
    }

    private func reviewChanges(of actors: [ActorID], in context: any ControllerContext) {
        let node = context.node
        for actor in actors {
            guard let member = node.member(actor), member.state.isPresent else {
                awaited.forget(actor)
                continue
            }
            awaited.review(member.record, node.health(of: actor)?.health.checks, now: context.now) { node.ledger.isComplete(actor, $0) }
        }
    }

    func symptoms(in context: any ControllerContext) -> [Symptom] {
        let (node, now) = (context.node, context.now)
        func name(_ actor: ActorID) -> String { node.member(actor)?.attributes.host ?? "\(actor)" }
        let late = awaited.overdue(at: now).map { actor, since in
            let text =
                "a change of health on \(name(actor)) has not arrived, so this host may serve outdated instances: check the link to that "
                + "host, and the other problems of both"
            return Symptom(.behind, text, about: "checks of \(actor)", age: now - since)
        }
        let silent = tracker.overdue(at: now).filter { node.health(of: $0.actor)?.health.checks == nil }.map { actor, since in
            let text = "\(name(actor)) has not reported on its checks, so its instances are critical here: check its log and its links"
            return Symptom(.behind, text, about: "checks of \(actor)", age: now - since)
        }
        let text =
            "this host cannot store the results of its health checks: free disk space, or end what blocks writes to the database"
        return Symptom.limited(late + silent, more: "more hosts whose checks are missing")
            + (evidence?.state == .unpublished ? [Symptom(.other, text, about: "unpublished checks")] : [])
    }
}
