import PatinaHost
import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Checks that the latest write of a row's only writer wins, also after that host's database was wiped, restored or rolled back.
///
/// A write is exempt if its host could not get its past first (`docs/guides/availability.md`): a peer was away, or the host had given up
/// waiting.
final class LatestWriteChecker {
    private let findings: AgentFindings
    private let hosts: [SimulatedHost]
    /// By `SimulatedHost.writer`. Never iterated.
    private var exempt: [Int: IntervalSet] = [:]
    /// The writers that have had time to get their past from all peers.
    private var settled: [Int] = []

    init(_ findings: AgentFindings, hosts: [SimulatedHost]) { (self.findings, self.hosts) = (findings, hosts) }

    /// Whether a fault has recently kept a host from some of its past.
    private func isHindered(_ host: SimulatedHost) -> Bool {
        let (history, trouble) = (findings.history, findings.history[host].trouble)
        let isTroubled = history.hasClone(host) || trouble.lastAt >= host.upSince && !history.isPast(trouble.retriedAt)
        guard !isTroubled, history.isPast(history[host].holdsTablesAt) else { return true }
        let peers = hosts.filter { $0 !== host && !$0.isRemoved }
        let working = peers.filter { history.isPast(history.worksSince($0, for: host)) }
        // A peer that is down does not matter if a working one has all that it had.
        return !peers.allSatisfy { peer in
            working.contains { other in
                other === peer || !peer.isUp && peer.lastLedger.map { other.ledger?.hasApplied($0.completeVersions) == true } == true
            }
        }
    }

    /// Call once a second.
    func review(_ host: SimulatedHost) {
        guard host.writer != host.index, !settled.contains(host.writer), host.isReady, findings.history.isPast(host.upSince) else { return }
        if !isHindered(host) { settled.append(host.writer) }
    }

    func wrote(_ version: UInt64, at host: SimulatedHost) {
        guard host.writer != host.index else { return }
        let (history, delay) = (findings.history, min(host.settings.availability.writeDelay, WriteDelay.aloneTimeout))
        let isAlone = host.isFirst && !history[host].wasRolledBack
        let hasGivenUp = isAlone || findings.clock.now - host.upSince >= delay && !(host.isReady && host.settings.availability.isStrict)
        if !findings.count(.latestWrites, isInForce: settled.contains(host.writer) || !hasGivenUp && !isHindered(host)) {
            exempt[host.writer, default: IntervalSet()].insert(version)
        }
    }

    func finish(_ referee: Referee, in cluster: some ClusterView) {
        guard hosts.contains(where: { $0.writer != $0.index }) else { return }
        // The other nodes fail `no-acked-write-lost`.
        let nodes = cluster.observed.filter { node in
            node.ledger.map { referee.acknowledged.missing(from: $0) == nil } == true
                && (try? referee.wrongRow(at: node, among: referee.acknowledged, in: cluster)) == nil
        }
        let writes = referee.acknowledged.ofSoleWriters(among: hosts.count) { exempt[$0]?.contains($1) == true }
        for node in nodes {
            guard let row = try? referee.wrongRow(at: node, among: writes, in: cluster) else { continue }
            return findings.violated(.latestWrites, "node:\(node.index), \(row)")
        }
    }
}
