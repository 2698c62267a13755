import PatinaProtocol

/// The goal `members-agree`.
///
/// Verified: the alive and suspected members of every live node are exactly the live nodes, and each knows what they say about themselves.
/// Not verified: that they are not suspected.
package enum MemberAgreement {
    /// What stands in the way; nil when all agree.
    package static func difference(in cluster: some ClusterView) -> String? {
        let up = cluster.observed.filter(\.isUp)
        let live = up.map(\.identity).sorted()
        for node in up {
            let members = node.aliveMembers.map(\.actor)
            if members != live { return "node:\(node.index) believes in \(members.count) members, \(live.count) nodes are live" }
        }
        return missingAttributes(among: up) ?? missingCondition(among: up.filter(\.tellsCondition))
    }

    private static func missingCondition(among nodes: [some ObservedNode]) -> String? {
        for other in nodes {
            guard let told = other.condition(of: other.identity) else { return "node:\(other.index) has not said how it is" }
            guard let node = nodes.first(where: { $0.condition(of: other.identity) != told }) else { continue }
            return "node:\(node.index) does not know how node:\(other.index) is"
        }
        return nil
    }

    /// Builds that know no attributes neither tell nor learn any.
    private static func missingAttributes(among nodes: [some ObservedNode]) -> String? {
        let telling = nodes.compactMap { node in node.ownAttributes.map { (node: node, says: $0) } }
            .sorted { $0.node.identity < $1.node.identity }
        guard telling.contains(where: { !$0.says.isEmpty }) else { return nil }
        for (node, _) in telling {
            var known = node.members[...]
            for (other, attributes) in telling {
                while let first = known.first, first.record.actor < other.identity { known.removeFirst() }
                guard known.first?.attributes != attributes else { continue }
                return "node:\(node.index) does not know what node:\(other.index) says of itself"
            }
        }
        return nil
    }
}
