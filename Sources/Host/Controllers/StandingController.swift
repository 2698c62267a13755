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
    private var isTimerSet = false
    /// The last version of earlier processes, which may have stored results that some members have not received.
    private var inheritedVersion: UInt64 = 0
    /// A report takes time in proportion to the members, so a mere later version causes at most one in each tick.
    private var nextReport = Instant.zero
    private var isReportDue = false
    private var storedDoubts: DiskDoubts
    /// When to repeat a write of `storedDoubts` that has failed.
    private var storeRetry: Instant?

    init(own: ActorID, rows: [(row: MemberChanges.Row, since: Instant)], doubts: DiskDoubts, settings: AvailabilitySettings) {
        tracker = StandingTracker(own: own, rows: rows, doubts: doubts, settings: settings)
        storedDoubts = doubts
    }

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started:
            inheritedVersion = context.node.ledger[context.node.configuration.actor]?.head ?? 0
            advance(isThorough: true, in: context)
        case .evidenceChanged: advance(isThorough: true, in: context)
        case .timer:
            isTimerSet = false
            advance(isThorough: false, in: context)
            // With each report, the node asks for the missing ones.
            if isReportDue || tracker.awaitsEvidence(at: context.now) { report(in: context) }
        case .ownChecks(let checks):
            tracker.take(checks, now: context.now)
            let old = evidence
            evidence = checks.evidence
            if case .current(let version) = checks.evidence { evidence = .current(version: max(version, inheritedVersion)) }
            isReportDue = isReportDue || evidence != old
            let isUrgent = evidence != old && !(old?.isCurrent == true && checks.evidence.isCurrent)
            if isUrgent || isReportDue && context.now >= nextReport { report(in: context) }
            publish(in: context)
        default: break
        }
    }

    private func report(in context: any ControllerContext) {
        if isReportDue { (isReportDue, nextReport) = (false, context.now + Self.tick) }
        context.emit(.report)
    }

    /// Takes the changes of `__patina_members` together with the doubts about them, so that no reader sees one without the other.
    func show(_ changes: MemberChanges, _ facts: StandingTracker.Facts, in context: any ControllerContext) {
        let wasAwaiting = tracker.awaitsEvidence(at: context.now)
        self.facts = facts
        tracker.advance(to: context.now, facts, isThorough: false) { evidence(of: $0, context) }
        tracker.show(changes, now: context.now) {
            evidence(of: $0, context)
        } isRemoved: { record in
            context.records(of: .removal).contains { HostRemoval($0)?.covers(record) == true }
        }
        publish(in: context)
        // With a report, the node also voids the evidence of the members that are down.
        if !wasAwaiting && tracker.awaitsEvidence(at: context.now) || changes.rows.contains(where: { $0.state == .down }) {
            report(in: context)
        }
    }

    func take(_ facts: StandingTracker.Facts, in context: any ControllerContext) {
        guard facts != self.facts else { return }
        self.facts = facts
        advance(isThorough: false, in: context)
    }

    private func advance(isThorough: Bool, in context: any ControllerContext) {
        tracker.advance(to: context.now, facts, isThorough: isThorough) { evidence(of: $0, context) }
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
        storeDoubts(in: context)
        guard tracker.needsClock || isReportDue || storeRetry != nil, !isTimerSet else { return }
        isTimerSet = true
        context.wake(self, at: context.now + Self.tick)
    }

    private func storeDoubts(in context: any ControllerContext) {
        let doubts = tracker.diskDoubts
        guard doubts != storedDoubts || storeRetry.map({ $0 <= context.now }) == true else { return }
        (storedDoubts, storeRetry) = (doubts, nil)
        context.write(.ordinary) { [bytes = doubts.bytes(now: context.now, wall: context.wall)] store, _ throws(StoreError) in
            try ClusterMemory.keep(doubtedHosts: bytes, in: store)
        } then: { [self] result, context in
            guard case .failure(let failure) = result, failure != .closed else { return }
            storeRetry = context.now + Self.storeRetryPause
            publish(in: context)
        }
    }

    private func evidence(of actor: ActorID, _ context: any ControllerContext) -> StandingTracker.Evidence {
        let node = context.node
        guard let attributes = node.member(actor)?.attributes, !attributes.isEmpty else { return .missing }
        guard attributes.features.contains(.checkEvidence), context.settings.mutant != .evidenceIgnored else { return .sound }
        switch node.health(of: actor)?.health.checks {
        case nil: return .missing
        case .current(let version):
            // After a restart, the version may belong to any table, and wait here for a schema or for the end of a pause.
            guard version == 0 || node.ledger.isComplete(actor, version) || node.ledger[actor]?.partials[version]?.missing.isEmpty == true
            else { return .missing }
            return missed.haveArrived(through: version, of: actor, life: attributes.life, in: node.ledger) ? .sound : .incomplete
        case .verifying: return .pending
        case .unpublished: return .unpublished
        }
    }

    func symptoms(in context: any ControllerContext) -> [Symptom] {
        guard evidence == .unpublished else { return [] }
        let text =
            "this host cannot store the results of its health checks, so other hosts avoid its services: free disk space, or end the "
            + "program that locks the database"
        return [Symptom(.other, text, about: "unpublished checks")]
    }
}
