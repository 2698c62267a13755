import PatinaProtocol
import PatinaStore

/// Checks that a host accepts no secret of a token whose revocation it has, even if another host rotated the token meanwhile.
final class TokenChecker {
    private let findings: AgentFindings
    private var revocations: [(lineage: String, version: ActorVersion)] = []
    /// What the previous check found, by host. A host needs a moment to load its records, so only two findings in a row count.
    private var suspicions: [Int: (processID: Int, lineage: String, at: Instant)] = [:]

    init(_ findings: AgentFindings) { self.findings = findings }

    func revoked(_ lineages: [String], _ outcome: TransactionOutcome, at host: SimulatedHost) {
        guard let version = outcome.version else { return }
        findings.outcome.revokedTokens += 1
        revocations += lineages.map { ($0, ActorVersion(host.identity, version)) }
    }

    func check(_ host: SimulatedHost) {
        let (accepted, now) = (host.process?.agent?.tokens.lineages ?? [], findings.clock.now)
        let lineage = revocations.first { accepted.contains($0.lineage) && host.has($0.version) }?.lineage
        let previous = suspicions.removeValue(forKey: host.index)
        guard let lineage, !host.hasFailingDisk else { return }
        suspicions[host.index] = (host.processID, lineage, now)
        guard let previous, previous.processID == host.processID, previous.lineage == lineage, previous.at < now else { return }
        findings.violated(.tokens, "node:\(host.index) has the revocation of the token \(lineage), and accepts one of its secrets")
    }
}
