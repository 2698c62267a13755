import PatinaProtocol
import PatinaSimMeasures

/// Checks that a host whose status says that it was removed stops acknowledging writes, and that no member applies its last ones.
final class RemovedWriteChecker {
    /// Writes that the host had accepted before may wait for this long.
    private static let drainTime = Duration.seconds(25)

    private let findings: AgentFindings
    private let hosts: [SimulatedHost]
    private var writes: [(version: ActorVersion, host: SimulatedHost)] = []
    /// When each process first acknowledged a write in that state. Never iterated.
    private var firstWrites: [[Int]: Instant] = [:]

    init(_ findings: AgentFindings, hosts: [SimulatedHost]) { (self.findings, self.hosts) = (findings, hosts) }

    func wrote(_ version: UInt64, at host: SimulatedHost) {
        guard let process = host.process, process.core.controllers?.view.removal != nil else { return }
        // A host that has removed itself goes on until a peer has that record, and a disputed removal may be undone.
        guard findings.count(.removedWrites, isInForce: host.isRemoved && process.node.ownRemoval?.author != host.identity) else { return }
        writes.append((ActorVersion(host.identity, version), host))
        let (key, now) = ([host.index, host.processID], findings.clock.now)
        let first = firstWrites[key] ?? now
        firstWrites[key] = first
        guard now - first > Self.drainTime else { return }
        findings.violated(.removedWrites, "node:\(host.index) acknowledges a write, and has known of its removal since \(first)")
    }

    func checkPeriodically() {
        writes.removeAll { write in
            guard write.host.identity == write.version.actor else { return true }
            guard write.host.isRemoved, let member = hosts.first(where: { !$0.isRemoved && $0.has(write.version) }) else { return false }
            let detail =
                "node:\(member.index) has version \(write.version.version), which node:\(write.host.index) wrote knowing of its removal"
            findings.violated(.removedWrites, detail)
            return true
        }
    }
}
