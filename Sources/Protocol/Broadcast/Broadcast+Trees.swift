/// Pushes chunks without routes: down a ring tree or a learnt tree, or by flooding.
extension Broadcast {
    mutating func push(_ payloads: [Payload], from sender: Address? = nil, context: NodeContext, into outputs: inout [Output]) {
        guard !payloads.isEmpty, let own = context.members.memberIndex(of: actor) else { return }
        let members = context.members
        var rest = payloads[...]
        // Nearly always all chunks have the same origin.
        while let origin = rest.first?.id.actor {
            let run = rest.prefix { $0.id.actor == origin }
            rest = rest.dropFirst(run.count)
            if configuration.kind == .flood {
                push(run, to: floodTargets(members: members, own: own, origin: origin).lazy.map { members[$0].address }, into: &outputs)
            } else if isLearnt {
                refreshPeers(members)
                push(run, to: learnt.eager.filter { $0 != sender }, into: &outputs)
            } else {
                let tree = RingTree(members: members, own: own, origin: origin, fanout: configuration.fanout)
                let children = tree.eagerPositions.lazy.map { tree.eagerChild($0).address }
                if offered.expiry != nil, run[run.startIndex].isBulky {
                    let others = offer(run.map(\.id), as: .eager, to: Array(children), context: context, into: &outputs)
                    push(run, to: others, into: &outputs)
                } else {
                    push(run, to: children, into: &outputs)
                }
            }
        }
    }

    private mutating func push(_ payloads: ArraySlice<Payload>, to targets: some Collection<Address>, into outputs: inout [Output]) {
        guard !targets.isEmpty else { return }
        // All targets share one array of bytes.
        let messages = pack(payloads, as: .eager)
        for target in targets where !chaos.point(.pushSkipped) {
            for message in messages { send(message, to: target, into: &outputs) }
        }
    }

    /// Distinct indices of random members other than this node and the origin.
    private mutating func floodTargets(members: MemberTable, own: Int, origin: ActorID) -> [Int] {
        var targets: [Int] = []
        // Rejection sampling costs the same for any cluster size, unlike a shuffle. The limit on attempts is for tiny clusters.
        var draws = 0
        while targets.count < configuration.fanout, draws < 4 * configuration.fanout {
            draws += 1
            let index = random.below(members.count)
            if index != own, members[index].actor != origin, !targets.contains(index) { targets.append(index) }
        }
        return targets
    }

    private mutating func refreshPeers(_ members: MemberTable) {
        if isMapStale { learnt.refresh(members, own: actor, wanted: (configuration.fanout + 1) / 2, random: &random) }
        isMapStale = false
    }

    /// The learnt tree keeps the links on which chunks arrive first, and prunes the others.
    mutating func learn(from sender: Address, isNew: Bool, members: MemberTable, into outputs: inout [Output]) {
        refreshPeers(members)
        if isNew { return learnt.graft(sender) }
        learnt.prune(sender)
        var writer = envelope.writer()
        writer.write(pruneFrom: address)
        send(writer.bytes, to: sender, into: &outputs)
    }
}
