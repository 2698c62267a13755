import PatinaLogging
import PatinaProtocol

/// Names each node of another cluster once.
struct StrangerLog {
    /// More are not named: a wrong number shows with the first.
    private static let toldMaximum = 16

    private var told: Set<Address> = []

    mutating func look(at stranger: Address, _ logger: Logger) {
        guard told.count < Self.toldMaximum, told.insert(stranger).inserted else { return }
        logger.warning(
            "ignoring a node of another cluster: its gossip.cluster_id or gossip.member_id is not that of this node",
            metadata: ["address": "\(stranger)"])
    }
}
