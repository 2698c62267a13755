import PatinaProtocol
import PatinaSimMeasures
import PatinaStore

/// Checks that no identity value is issued twice.
///
/// The manual allows it in two cases, if the status of one of the hosts reports it: two hosts have claimed the same range before they
/// heard of each other, or a host's files were rolled back and it could reach no peer.
final class IdentityChecker {
    private struct Issue: Hashable {
        let sequence: String
        let value: Int64
    }

    /// How long the manual says that a host waits for a peer.
    private static let wait = Duration.seconds(3)

    private let findings: AgentFindings
    /// Never iterated.
    private var issuers: [Issue: (host: Int, actor: ActorID, rollbacks: Int, isEarlyClone: Bool)] = [:]
    /// The transaction that stored each value. Never iterated.
    private var inserts: [Issue: ActorVersion] = [:]
    /// When each actor issued its first value. Never iterated.
    private var firstIssues: [ActorID: Instant] = [:]

    init(_ findings: AgentFindings) { self.findings = findings }

    func inserted(_ value: Int64, of sequence: String, _ outcome: TransactionOutcome, at host: SimulatedHost) {
        inserts[Issue(sequence: sequence, value: value)] = outcome.version.map { ActorVersion(host.identity, $0) }
    }

    func issued(_ value: Int64, of sequence: String, at host: SimulatedHost) {
        findings.outcome.identities += 1
        let firstIssue = firstIssues[host.identity] ?? findings.clock.now
        firstIssues[host.identity] = firstIssue
        // Such a clone has inherited no range that it should have retired.
        let isEarlyClone = host.clonedAt.map { $0 < firstIssue } ?? false
        let issuer = (host.index, host.identity, host.rollbacks, isEarlyClone)
        let issue = Issue(sequence: sequence, value: value)
        // Nothing is left to collide with.
        let wasDestroyed = inserts.removeValue(forKey: issue).map(findings.history.endangered.includes) ?? false
        findings.count(.identities, isInForce: !wasDestroyed)
        guard let earlier = issuers.updateValue(issuer, forKey: issue), !wasDestroyed else { return }
        let detail = "node:\(host.index) issued the value \(value) of \(sequence), which node:\(earlier.host) had issued before"
        let (history, hasWaited) = (findings.history, host.isReady || findings.clock.now - host.upSince >= Self.wait)
        if earlier.actor == host.identity {
            guard earlier.host == host.index else {
                return findings.violated(
                    .identities, detail, known: hasWaited && (isEarlyClone || earlier.isEarlyClone) ? .keysOfClones : nil)
            }
            guard earlier.rollbacks < host.rollbacks, hasWaited else { return findings.violated(.identities, detail) }
            // A host that is ready has asked the peers that it could reach, but another one may have the lost writes.
            let couldKnow = host.isReady ? history.peersWorkSince(of: host) < host.upSince : history.reachesPeer(host, since: host.upSince)
            if couldKnow, !host.isFirst { return findings.violated(.identities, detail, known: host.isReady ? nil : .keysAfterRollback) }
        }
        findings.allow(.identities, ifReported: .repeatedIdentities, by: [earlier.host, host.index], since: findings.clock.now, detail)
    }
}
