import PatinaHost
import PatinaProtocol
import PatinaSimMeasures

/// What the checks of a scenario with an agent's defaults have found so far.
final class AgentFindings {
    /// Something that a host's status may report.
    enum Report: CaseIterable {
        case repeatedIdentities, purgedKeys, differingRows, unappliedWrites, lostSchemaChange, unseenWrites

        func matches(_ problem: Symptom) -> Bool {
            switch self {
            case .repeatedIdentities: problem.subject.hasPrefix(Symptom.identitiesSubject)
            case .purgedKeys: problem.subject == Symptom.lateKeysSubject
            // A repair says nothing about the rows that still differ.
            case .differingRows:
                problem.kind == .differingRows && problem.subject != "repaired" || problem.subject == Symptom.undeclaredSubject
            case .unappliedWrites: ["refused ", "outdated ", "withheld", "table "].contains { problem.subject.hasPrefix($0) }
            case .lostSchemaChange: problem.subject.hasPrefix(Symptom.lostRevertSubject)
            case .unseenWrites: problem.subject.hasPrefix(Symptom.unseenSubject)
            }
        }
    }

    var outcome = HostOutcome()
    let clock: VirtualClock
    let history: FaultHistory
    private(set) var coverage: [CheckCoverage] = []
    private let referee: Referee
    /// The first violation of each check.
    private var violations: [HostCheck: String] = [:]
    /// When each host last reported each. Never iterated.
    private var reports: [Report: [Int: Instant]] = [:]
    private let hostCount: Int
    /// Losses that a documented limit allows, if a status reports them.
    private var losses: [(check: HostCheck, report: Report, hosts: [Int]?, since: Instant, detail: String)] = []

    init(_ history: FaultHistory, clock: VirtualClock, referee: Referee) {
        (self.history, hostCount, self.clock, self.referee) = (history, history.hosts.count, clock, referee)
    }

    func violated(_ check: HostCheck, _ detail: String) {
        if violations[check] == nil { violations[check] = "at \(clock.now) \(detail)" }
        referee.checks.violatedElsewhere(at: clock.now)
    }

    /// Counts an occasion on which a check has something to judge. Returns `isInForce`, which is false if an exemption applies.
    @discardableResult
    func count(_ check: HostCheck, isInForce: Bool) -> Bool {
        count(check.rawValue, occasions: 1, judged: isInForce ? 1 : 0)
        return isInForce
    }

    func count(_ check: String, occasions: UInt64, judged: UInt64) {
        guard let index = coverage.firstIndex(where: { $0.check == check }) else {
            return coverage.append(CheckCoverage(check: check, occasions: occasions, judged: judged))
        }
        coverage[index].occasions += occasions
        coverage[index].judged += judged
    }

    /// Records a loss that is within a documented limit, so that some host's status must report it at `since` or later.
    ///
    /// - Parameter hosts: those whose reports count; nil for all.
    func allow(_ check: HostCheck, ifReported report: Report, by hosts: [Int]? = nil, since: Instant, _ detail: String) {
        losses.append((check, report, hosts, since, detail))
    }

    /// Reads the status of a host, as an operator's monitoring would.
    @discardableResult
    func readStatus(of host: SimulatedHost) -> [Symptom] {
        guard let agent = host.process?.agent else { return [] }
        let problems = agent.status.read(at: host, now: clock.now)
        for report in Report.allCases where problems.contains(where: report.matches) {
            reports[report, default: [:]][host.index] = clock.now
        }
        return problems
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
