import PatinaProtocol
import PatinaSimMeasures

/// Checks that when a handover ends, each of the host's versions is either named in its warning or stored on another host.
///
/// A host that stops for good without a warning must also not take the last copy of another host's version with it.
///
/// The check cannot wait for the end of the run, because a simulated process serves its peers for longer than an agent would.
final class HandoverChecker {
    /// A handover counts as long if it begins with more unconfirmed versions than this.
    private static let longVersions: UInt64 = 512

    private struct EndedProcess {
        let host: Int
        let actor: ActorID
        let generation: UInt64
        let ledger: VersionLedger
    }

    private let findings: AgentFindings
    private let hosts: [SimulatedHost]
    private var ended: [EndedProcess] = []
    /// Whether each host's latest handover is long.
    private var isLong: [Bool]
    /// The hosts that stop for good, and have ended their handover without a warning.
    private var retiring: [Int] = []
    private var warned = VersionSets()

    init(_ findings: AgentFindings, hosts: [SimulatedHost]) {
        (self.findings, self.hosts) = (findings, hosts)
        isLong = hosts.map { _ in false }
    }

    func processEnds(at host: SimulatedHost) {
        isLong[host.index] = false
        guard let node = host.process?.node, let ledger = host.ledger else { return }
        let generation = max(node.configuration.generation, node.member(host.identity)?.record.generation ?? 0)
        ended.append(EndedProcess(host: host.index, actor: host.identity, generation: generation, ledger: ledger))
    }

    /// A removed host can hand nothing over, and the last host has no peer to take it.
    private func retires(_ host: SimulatedHost) {
        // A fault may have started a retired host again, with an empty disk.
        retiring = retiring.filter { hosts[$0].process?.isStopping != false } + [host.index]
        findings.outcome.retirements += 1
        let staying = hosts.filter { !retiring.contains($0.index) }.map { $0.ledger ?? $0.lastLedger }
        guard let ledger = host.ledger, !staying.isEmpty, !staying.contains(where: { $0 == nil }), !host.isRemoved else { return }
        for actor in ledger.actors where actor != host.identity {
            var missing = ledger[actor]?.complete.subtracting(warned[actor] ?? IntervalSet()) ?? IntervalSet()
            for other in staying { missing.remove(other?[actor]?.complete ?? IntervalSet()) }
            guard !missing.isEmpty else { continue }
            let detail = "node:\(host.index) retires without a warning about the versions \(missing) of \(actor), which no other host has"
            findings.violated(.handover, detail)
        }
    }

    func began(at host: SimulatedHost) { isLong[host.index] = host.process?.node.unconfirmedVersions ?? 0 > Self.longVersions }

    /// The mutant's node asks only about its own versions. It also takes any peer's copy for a confirmation, even if that peer has stopped.
    private func mutated(_ outcome: HandoverOutcome, at host: SimulatedHost) -> HandoverOutcome {
        guard host.settings.machine.mutant == .handoverOfOwnVersions else { return outcome }
        var outcome = outcome
        for other in hosts where other !== host {
            outcome.unconfirmed.remove((other.ledger ?? other.lastLedger)?[host.identity]?.complete ?? IntervalSet(), of: host.identity)
        }
        return outcome
    }

    func check(_ outcome: HandoverOutcome, at host: SimulatedHost, in cluster: some ClusterView) {
        let outcome = mutated(outcome, at: host)
        if isLong[host.index], outcome.reason == .complete { findings.outcome.longHandovers += 1 }
        isLong[host.index] = false
        warned.insert(outcome.unconfirmed)
        findings.count(.handover, isInForce: true)
        if host.process?.isStopping == true, outcome.unconfirmed.isEmpty { retires(host) }
        var ledgers = hosts.filter { $0 !== host }.compactMap(\.ledger)
        ledgers += ended.filter { $0.host != host.index && !knowsSuccessor(of: $0, host, in: cluster) }.map(\.ledger)
        // An agent drains its writer before the handover. A simulated one may still be committing a version that its node has not seen.
        // `ledger-matches-store` finds a version that the node never sees.
        let named = outcome.unconfirmed[host.identity] ?? IntervalSet()
        var missing = host.believedLedger?[host.identity]?.complete.subtracting(named) ?? IntervalSet()
        for ledger in ledgers { missing.remove(ledger[host.identity]?.complete ?? IntervalSet()) }
        guard !missing.isEmpty else { return }
        findings.violated(.handover, "node:\(host.index) stops without a warning about its versions \(missing), which no other host has")
    }

    /// Until an observer hears of a later process, it cannot know that the disk of an ended one may have changed.
    private func knowsSuccessor(of process: EndedProcess, _ observer: SimulatedHost, in cluster: some ClusterView) -> Bool {
        let host = hosts[process.host]
        guard host.isUp, !cluster.isShared(host.identity) else { return false }
        return observer.aliveMembers.contains { member in
            member.actor == host.identity && (member.actor != process.actor || member.generation > process.generation)
        }
    }
}
