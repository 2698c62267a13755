import PatinaProtocol

/// Checks that no identity value is issued twice.
///
/// The manual allows it in two cases, if the status of one of the hosts reports it: two hosts have claimed the same range before they
/// heard of each other, or a host's files were rolled back and it found no peer in time. It promises no report if a clone and its
/// original claim the same range after the copy, while they still share an actor ID.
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
    /// When each actor issued its first value. Never iterated.
    private var firstIssues: [ActorID: Instant] = [:]

    init(_ findings: AgentFindings) { self.findings = findings }

    func issued(_ value: Int64, of sequence: String, at host: SimulatedHost) {
        findings.outcome.identities += 1
        let firstIssue = firstIssues[host.identity] ?? findings.clock.now
        firstIssues[host.identity] = firstIssue
        // Such a clone has inherited no range that it should have retired.
        let isEarlyClone = host.clonedAt.map { $0 < firstIssue } ?? false
        let issuer = (host.index, host.identity, host.rollbacks, isEarlyClone)
        guard let earlier = issuers.updateValue(issuer, forKey: Issue(sequence: sequence, value: value)) else { return }
        let detail = "node:\(host.index) issued the value \(value) of \(sequence), which node:\(earlier.host) had issued before"
        let hasWaited =
            host.process?.core.controllers?.availability.current.isCurrent == true || findings.clock.now - host.upSince >= Self.wait
        if earlier.actor == host.identity, earlier.host != host.index, isEarlyClone || earlier.isEarlyClone, hasWaited { return }
        guard earlier.actor != host.identity || earlier.host == host.index && earlier.rollbacks < host.rollbacks && hasWaited else {
            return findings.violated(.identities, detail)
        }
        findings.allow(.identities, ifReported: .repeatedIdentities, by: [earlier.host, host.index], since: findings.clock.now, detail)
    }
}
