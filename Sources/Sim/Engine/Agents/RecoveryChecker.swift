import PatinaHost
import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// The liveness check. From `checks.recovery` after the faults have ended, each host that no fault took for good runs, is ready, accepts
/// its clients' writes and DDL, and has no health problem that the scenario does not explain.
final class RecoveryChecker {
    enum Request: String, CaseIterable {
        case write
        case ddl = "DDL"
    }

    private let findings: AgentFindings
    private let scenario: Scenario
    private let lasting: [LastingProblem]
    /// Every actor that has run, with its machine and its name.
    private var actors: [(id: ActorID, host: SimulatedHost, name: String)] = []
    /// For each host, whether it has accepted any request of a kind since its deadline. Never iterated.
    private var answers: [[Request: Bool]]
    /// The hosts that wait for an operator to remove a lost actor. Never iterated.
    private var unwitnessed: Set<Int> = []
    /// When such a host last named that actor.
    private var lossReportedAt = Instant.distantPast
    /// Since when each host has reported that it is isolated. Never iterated.
    private var isolatedSince: [Int: Instant] = [:]

    init(_ findings: AgentFindings, scenario: Scenario) {
        (self.findings, self.scenario, lasting) = (findings, scenario, LastingProblem.all(in: scenario))
        answers = Array(repeating: [:], count: scenario.topology.nodes)
    }

    private func isGone(_ host: SimulatedHost) -> Bool { host.isRemoved || host.heldDownBy > 0 || host.listenerFailures > 0 }

    private func isDue(_ host: SimulatedHost) -> Bool {
        let bound = host.settings.recoveryTime
        return bound > .zero && !isGone(host) && !unwitnessed.contains(host.index)
            && findings.clock.now >= .zero + (scenario.duration - scenario.drain + bound)
    }

    /// The fault `remove` names only a machine's last actor, so an earlier one stays down. So does one whose machine was renamed.
    private var awaited: [(id: ActorID, host: SimulatedHost, name: String)] {
        actors.filter { (isGone($0.host) || $0.name != $0.host.name) && !($0.host.isRemoved && $0.id == $0.host.identity) }
    }

    /// Beside empty peers, a host stays unready until the lost actors are removed, and so do those peers. One of them must name the actor.
    private func noteWitness(of host: SimulatedHost, problems: [Symptom]) {
        let lacksWitness = problems.contains { $0.subject == "no witness" }
        if lacksWitness, awaited.contains(where: { actor in problems.contains { $0.subject == "\(actor.id)" } }) {
            lossReportedAt = findings.clock.now
        }
        guard lacksWitness, !findings.history.isPast(lossReportedAt) else {
            unwitnessed.remove(host.index)
            return
        }
        unwitnessed.insert(host.index)
        findings.history.awaitsOperator(host)
    }

    /// A host cannot tell dead peers from its own blocked gossip. It is isolated until enough of them are removed, or its time is up.
    private func mayBeIsolated(_ host: SimulatedHost) -> Bool {
        let running = actors.filter { !isGone($0.host) && $0.id == $0.host.identity }
        let removed = actors.filter { $0.host.isRemoved && $0.id == $0.host.identity }
        let lost = actors.count - running.count - removed.count
        let present = running.count { $0.host !== host && !$0.host.settings.machine.isEphemeral }
        let limit = host.settings.availability.lastKnownTime + host.settings.availability.errorTime
        return lost >= 2 && lost > present && !findings.history.isPast(isolatedSince[host.index] ?? .zero, by: limit)
    }

    private func isExplained(_ problem: Symptom, at host: SimulatedHost) -> Bool {
        if lasting.contains(where: { $0.matches(problem) }) { return true }
        switch (problem.kind, problem.subject) {
        case (.cutOff, "isolated"): return mayBeIsolated(host)
        case (.cutOff, _): return awaited.contains { problem.subject == "\($0.id)" }
        // A restored signer cannot know what a lost host has revoked, so it asks the operator to remove that host.
        case (.certificate, _): return awaited.contains { problem.text.contains("\($0.name) with the actor ID \($0.id)") }
        case (.other, "postponed purge"): return !awaited.isEmpty
        // Transactions wait for DDL that was lost with its host.
        case (.unapplied, "schema"): return scenario.sharesSchema && lacksLostVersions(host)
        default: return false
        }
    }

    private func lacksLostVersions(_ host: SimulatedHost) -> Bool {
        let lost = actors.filter { isGone($0.host) }.compactMap { ($0.host.ledger ?? $0.host.lastLedger)?.completeVersions }
        return (lost + [findings.history.endangered]).contains { host.ledger?.hasApplied($0) == false }
    }

    func started(_ host: SimulatedHost) {
        if !actors.contains(where: { $0.id == host.identity }) { actors.append((host.identity, host, host.name)) }
    }

    func sent(_ request: Request, to host: SimulatedHost) {
        if isDue(host), answers[host.index][request] == nil { answers[host.index][request] = false }
    }

    func accepted(_ request: Request, by host: SimulatedHost) { if isDue(host) { answers[host.index][request] = true } }

    /// - Parameter problems: the host's status; nil if it does not answer.
    func check(_ host: SimulatedHost, problems: [Symptom]?) {
        noteWitness(of: host, problems: problems ?? [])
        let isIsolated = problems?.contains { $0.subject == "isolated" } == true
        isolatedSince[host.index] = isIsolated ? isolatedSince[host.index] ?? findings.clock.now : nil
        guard isDue(host) else { return }
        guard let problems else { return findings.violated(.recovery, "node:\(host.index) does not run") }
        let lacksWrites = AgentFindings.Report.unappliedWrites.matches
        findings.count(.recovery, isInForce: true)
        for problem in problems where !isExplained(problem, at: host) {
            findings.violated(.recovery, "node:\(host.index) has a health problem that no fault explains: \(problem.text)")
        }
        if !host.isReady, !problems.contains(where: lacksWrites) {
            findings.violated(.recovery, "node:\(host.index) is not ready" + problems.map { "; \($0.text)" }.joined())
        }
    }

    func finish(members: [SimulatedHost]) {
        for host in members where isDue(host) {
            if answers[host.index][.write] == true { findings.outcome.recovered += 1 }
            for request in Request.allCases where answers[host.index][request] == false {
                findings.violated(.recovery, "node:\(host.index) has accepted no \(request.rawValue) since it should have recovered")
            }
        }
    }
}
