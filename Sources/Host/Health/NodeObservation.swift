import PatinaProtocol

/// The facts about a node at one moment from which health problems follow, with the texts of those problems.
package struct NodeObservation {
    /// No other member is present.
    var isAlone = false
    /// Bootstrap entries are configured, or the previous run knew other members.
    var expectsOthers = false
    /// The other node that a peer found at this node's advertised address.
    var addressHolder: ActorID?
    /// The address of the last node of another cluster that sent a message.
    var foreignNode: Address?
    /// A hint about the advertised address.
    var addressHint: String?
    var backlog = StoreBacklog.empty
    /// What the node does not do until it has found a peer.
    var restriction: String?
    var isSchemaShared = false

    /// The likely reason why no peer responds; nil if one does, or none is expected.
    package var isolationProblem: String? {
        guard isAlone, expectsOthers else { return nil }
        return [silence, addressHint, restriction].compactMap(\.self).joined(separator: "; ")
    }

    private var silence: String {
        if let addressHolder {
            return "this node advertises the address of \(addressHolder), so no peer can reach it: give each node its own "
                + "gossip.external_addr"
        }
        if let foreignNode {
            return "no other member responds, but a node of another cluster does, at \(foreignNode): its gossip.cluster_id or "
                + "gossip.member_id differs from this node's"
        }
        return "no other member responds, although gossip.bootstrap or the previous run lists some: local writes are not replicated "
            + "until one does; check gossip.bootstrap, UDP connectivity, and the log for certificate errors"
    }

    /// The problem text for deferred versions, which mostly lack a table or column; nil if there are none.
    var deferredVersionsProblem: String? {
        let waitingVersions = backlog.waitingVersions
        guard waitingVersions > 0 else { return nil }
        let subject =
            waitingVersions == 1
            ? "1 transaction from another node is waiting" : "\(waitingVersions) transactions from other nodes are waiting"
        // There is no reason for versions that waited for a pause, or right after startup. The schema may then be correct.
        guard let waitingReason = backlog.waitingReason else {
            return "\(subject) to be merged: if this persists, `patina debug db waiting` shows why"
        }
        let advice =
            isSchemaShared
            ? "if this persists, `patina schema status` shows where the schema waits, and which host has undeclared tables"
            : "give it the schema files of the other nodes and run `patina reload`. If it has them, run `patina reload` on a "
                + "node that has the table, which names the tables that no file declares any longer"
        return "\(subject) for a table or column that this node does not have (\(waitingReason)): \(advice)"
    }

    /// The problem text for held values; nil if there are none.
    var refusal: String? {
        let heldValues = backlog.heldValues
        guard heldValues > 0 else { return nil }
        if heldValues == 1 {
            return "1 value or row from another node does not fit this node's tables: `patina debug db waiting` lists it with the reason; "
                + "give all nodes the same schema, or write it again so that it fits"
        }
        return "\(heldValues) values or rows from other nodes do not fit this node's tables: `patina debug db waiting` lists them with the "
            + "reasons; give all nodes the same schema, or write them again so that they fit"
    }
}
