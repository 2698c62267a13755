import PatinaHost
import PatinaProtocol
import PatinaSimMeasures

/// What the checks of a scenario with an agent's defaults have found so far.
final class AgentFindings {
    /// Something that a host's status may report.
    enum Report: Hashable {
        case repeatedIdentities, purgedKeys, differingRows, lostSchemaChange, unseenWrites
    }

    var outcome = HostOutcome()
    let clock: VirtualClock
    private let referee: Referee
    /// The first violation of each check.
    private var violations: [HostCheck: String] = [:]
    /// When each host last reported each. Never iterated.
    private var reports: [Report: [Int: Instant]] = [:]
    private let hostCount: Int
    /// Losses that a documented limit allows, if a status reports them.
    private var losses: [(check: HostCheck, report: Report, hosts: [Int]?, since: Instant, detail: String)] = []

    init(hostCount: Int, clock: VirtualClock, referee: Referee) { (self.hostCount, self.clock, self.referee) = (hostCount, clock, referee) }

    func violated(_ check: HostCheck, _ detail: String) {
        if violations[check] == nil { violations[check] = "at \(clock.now) \(detail)" }
        referee.checks.violatedElsewhere(at: clock.now)
    }

    /// Records a loss that is within a documented limit, so that some host's status must report it at `since` or later.
    ///
    /// - Parameter hosts: those whose reports count; nil for all.
    func allow(_ check: HostCheck, ifReported report: Report, by hosts: [Int]? = nil, since: Instant, _ detail: String) {
        losses.append((check, report, hosts, since, detail))
    }

    /// Reads the status of a host, as an operator's monitoring would.
    func readStatus(of host: SimulatedHost) {
        guard let process = host.process, let controllers = process.core.controllers else { return }
        let refusals = Symptom.refusals(process.node.refusedWrites, among: [], isWaitingNamed: false, now: clock.now)
        for symptom in controllers.symptoms + refusals {
            if symptom.subject.hasPrefix(Symptom.identitiesSubject) { reports[.repeatedIdentities, default: [:]][host.index] = clock.now }
            if symptom.subject == Symptom.lateKeysSubject { reports[.purgedKeys, default: [:]][host.index] = clock.now }
            if symptom.subject.hasPrefix(Symptom.lostRevertSubject) { reports[.lostSchemaChange, default: [:]][host.index] = clock.now }
            if symptom.subject.hasPrefix(Symptom.unseenSubject) { reports[.unseenWrites, default: [:]][host.index] = clock.now }
            if symptom.kind == .differingRows || symptom.subject == Symptom.undeclaredSubject {
                reports[.differingRows, default: [:]][host.index] = clock.now
            }
        }
        // An agent reports open rows and paused tables too.
        if !process.node.auditStatus.unresolved.isEmpty || process.store?.isPausing == true {
            reports[.differingRows, default: [:]][host.index] = clock.now
        }
    }

    /// - Parameter removed: the hosts that were removed. They may have taken the evidence of their losses with them.
    func finish(removed: [Int]) -> [SimulationReport.CheckResult] {
        for loss in losses where loss.hosts?.contains(where: removed.contains) != true {
            if (loss.hosts ?? Array(0..<hostCount)).contains(where: { reports[loss.report]?[$0].map { $0 >= loss.since } == true }) {
                outcome.reportedLosses += 1
            } else {
                violated(loss.check, "no host's status has reported that \(loss.detail)")
            }
        }
        referee.metrics.hosts = outcome
        return HostCheck.allCases.compactMap { check in
            violations[check].map { SimulationReport.CheckResult(name: check.rawValue, valid: false, detail: $0) }
        }
    }
}
