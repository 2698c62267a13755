import PatinaProtocol

/// What can be seen of a node at one moment, as far as its problems follow from it.
struct NodeSight {
    var members: [Member] = []
    /// No other member is present.
    var isAlone = false
    /// The configuration, or the last run, knows others.
    var expectsOthers = false
    /// Who answers at the address that this node tells others, as a peer says.
    var addressHolder: ActorID?
    /// Who sent something of another cluster last.
    var stranger: Address?
    /// What may be wrong with the address that this node tells.
    var addressDoubt: String?
    /// Versions that wait for the schema, and what for.
    var waitingVersions = 0
    var waitingReason: String?
    /// Values and rows that no table takes as they are.
    var heldValues = 0
    var audit = AuditStatus()

    /// Why nobody answers, as far as this node can know; nil when somebody does, or nobody is expected to.
    var loneliness: String? {
        guard isAlone, expectsOthers else { return nil }
        return addressDoubt.map { "\(silence); \($0)" } ?? silence
    }

    private var silence: String {
        if let addressHolder {
            return "this node tells the address of \(addressHolder), so nobody reaches it: give each its own gossip.external_addr"
        }
        if let stranger {
            return "no other member answers, but a node of another cluster does, at \(stranger): "
                + "its gossip.cluster_id or gossip.member_id is not that of this node"
        }
        return "no other member answers, although gossip.bootstrap, or the last run, knows some: "
            + "what is written here stays here until one does"
    }

    /// What this node does not take yet, mostly for want of a table or column; nil when nothing waits.
    var unfitting: String? {
        guard waitingVersions > 0 else { return nil }
        let subject = waitingVersions == 1 ? "1 transaction of another node waits" : "\(waitingVersions) transactions of other nodes wait"
        // What has waited for a pause has no reason, nor has anything right after a start: the schema may be as it should.
        guard let waitingReason else { return "\(subject) to be merged: if that lasts, `patina db waiting` says what for" }
        return "\(subject) for a table or column that this node does not have (\(waitingReason)): "
            + "give it the schema files of the others, and run `patina reload`"
    }

    /// What the tables here show otherwise than it was written; nil when nothing is held.
    var refusal: String? {
        guard heldValues > 0 else { return nil }
        if heldValues == 1 {
            return "1 value or row of another node is not taken by the tables here as they are: `patina db waiting` lists it "
                + "with the reason; give all nodes the same schema, or write it again so that it fits"
        }
        return "\(heldValues) values or rows of other nodes are not taken by the tables here as they are: `patina db waiting` lists them "
            + "with the reasons; give all nodes the same schema, or write them again so that they fit"
    }
}
