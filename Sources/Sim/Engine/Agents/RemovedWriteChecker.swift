import PatinaProtocol
import PatinaSimMeasures

/// Checks that no member applies a write that a host acknowledged while its status said that it was removed.
final class RemovedWriteChecker {
    private let findings: AgentFindings
    private let hosts: [SimulatedHost]
    private var writes: [(version: ActorVersion, host: SimulatedHost)] = []

    init(_ findings: AgentFindings, hosts: [SimulatedHost]) { (self.findings, self.hosts) = (findings, hosts) }

    func wrote(_ version: UInt64, at host: SimulatedHost) {
        guard let process = host.process, process.core.controllers?.view.removal != nil else { return }
        // A host that has removed itself goes on until a peer has that record, and a disputed removal may be undone.
        guard findings.count(.removedWrites, isInForce: host.isRemoved && process.node.ownRemoval?.author != host.identity) else { return }
        writes.append((ActorVersion(host.identity, version), host))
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
