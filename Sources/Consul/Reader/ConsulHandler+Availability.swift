import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaServices
import PatinaWeb

extension ConsulRequest.Refusal {
    /// The node does not know the answer. Consul's clients retry, and keep what they have.
    static let noLeader = Self(500, "No cluster leader")
}

/// Tells clients when the node's answers cannot be trusted. Patina has no leader, so "the leader" stands for the rest of the cluster.
extension ConsulHandler {
    /// Whether a request must fail because the node has never synced. The routes of the local agent depend on no other host.
    func mustAwaitSync(_ path: String) -> Bool { !reader.catalogue.availability.mayServeCatalog && !path.hasPrefix("/v1/agent/") }

    /// How long the node has been out of contact with its cluster; nil while it is in contact.
    var silence: Duration? { reader.catalogue.availability.lastContact.map { max(.milliseconds(1), Instant.now - $0) } }

    var noLeaderResponse: Response { Self.text(.noLeader, fields: stateFields(index: 1, hasLeader: false)) }

    /// The headers that identify the catalog state of a response.
    func stateFields(index: UInt64, hasLeader: Bool = true, _ more: [HeaderField] = []) -> [HeaderField] {
        let silence = self.silence?.milliseconds
        let isCurrent = hasLeader && silence == nil && reader.catalogue.availability.mayAnswerEmpty
        return [
            HeaderField("x-consul-index", "\(index)"), HeaderField("x-consul-knownleader", isCurrent ? "true" : "false"),
            HeaderField("x-consul-lastcontact", silence.map { "\($0)" } ?? "0"),
        ] + more + [HeaderField("x-consul-query-backend", "blocking-query")]
    }
}
