import PatinaHost
import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Checks that `/v1/ready` and the service catalog give an error only if a fault explains it, and that an error that lasts is a health
/// problem.
final class ErrorChecker {
    /// The time in which a host that reaches its peers becomes ready (`Sources/Host/host-state.md`), and stops giving errors.
    private static let readyTime = Duration.seconds(45)
    /// How much longer than its threshold of replication lag a host may take to report a problem.
    private static let reportTime = Duration.seconds(15)
    /// How long the resumption of a table may wait for versions that do not arrive (`Sources/Store/merge-rules.md`).
    private static let resumeTime = Duration.seconds(30)

    private let findings: AgentFindings
    private let history: FaultHistory
    private let hosts: [SimulatedHost]
    /// The hosts may refuse each other's certificates or transactions, which only their status tells.
    private let mayRefuse: Bool
    /// Since when each process has given errors without a health problem.
    private var silent: [(processID: Int, since: Instant)?]
    /// When each host last resumed a table. That outlasts the pause while the host waits for versions of a lost one.
    private var resumingAt: [Instant]

    init(_ findings: AgentFindings, scenario: Scenario, hosts: [SimulatedHost]) {
        (self.findings, history, self.hosts, silent) = (findings, findings.history, hosts, hosts.map { _ in nil })
        resumingAt = hosts.map { _ in .distantPast }
        mayRefuse = scenario.node.certificateSeconds != nil || scenario.hasAbsence(beyond: .tombstones)
    }

    private var now: Instant { findings.clock.now }

    /// - Parameter service: one for which the host gives an error.
    func check(_ host: SimulatedHost, problems: [Symptom], failing service: String?) {
        let error = host.isReady ? service.map { "gives an error for \($0)" } : "is not ready"
        if error == nil || !problems.isEmpty || silent[host.index]?.processID != host.processID {
            silent[host.index] = (host.processID, now)
        }
        let cause = lastCause(at: host)
        if host.process?.store?.isResuming == true { resumingAt[host.index] = min(now, cause + Self.resumeTime) }
        let isDue = now - max(cause, resumingAt[host.index]) >= Self.readyTime
        findings.count(.errors, isInForce: isDue)
        guard let error, !host.isRemoved else { return }
        if isDue, !(mayRefuse && problems.contains { $0.subject != Symptom.catchingUpSubject }) {
            findings.violated(.errors, "node:\(host.index) \(error), which no fault explains" + problems.map { "; \($0.text)" }.joined())
        } else if let since = silent[host.index]?.since, now - since > HealthSettings().behind + Self.reportTime {
            findings.violated(.errors, "node:\(host.index) \(error) since \(since), and has no health problem")
        }
    }

    /// The last time at which a fault could cause an error at a host.
    private func lastCause(at host: SimulatedHost) -> Instant {
        let own = history[host]
        // Readiness needs only the peers that run. An answer may also depend on those that do not, until their removal has spread.
        let peers = hosts.filter { $0 !== host && !history.isPast(history[$0].memberAt) && (host.isReady || $0.isUp) }
        let ofPeers = peers.map { max(history.runsSince($0), history.inTouchSince(host, $0)) }.max() ?? (hosts.count > 1 ? now : .zero)
        return max(ofPeers, history.runsSince(host), own.holdsTablesAt, history.latest(\.thinLinkAt), hosts.map(\.upSince).max() ?? now)
    }
}
