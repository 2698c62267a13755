/// Where a node stands in the trees of broadcast.
package struct TreePlace: Hashable, Sendable {
    /// Who is sent a small write of this node at once, and who is only told of it. Each in ascending order.
    package var eager: [ActorID]
    package var lazy: [ActorID]
    /// The other members that take part.
    package var peers: Int
    /// `BroadcastConfiguration.fanout`
    package var fanout: Int
    /// Names of chunks that wait for the next announcement.
    package var announcing: Int
    /// Chunks that are kept to answer grafts, and so that they are passed on once.
    package var cachedChunks: Int
}

/// What operators ask of a node, and what an engine needs to put another in its place. No event comes here.
extension Node {
    /// Nil for somebody who is not remembered.
    package func member(_ actor: ActorID) -> Member? { membership.member(actor) }

    /// Members of an earlier run that were not heard of in this one.
    package var unheardMembers: [MemberRecord] { membership.unheard }

    /// Where the node looks for its cluster at present.
    package var bootstrap: [Address] { membership.discovery.bootstrap }

    /// What of other nodes the store has not been given yet.
    package var waitingForStore: (chunks: Int, changes: UInt64) { intake.queued }

    /// Those that are open, whoever began them.
    package var sessions: [SessionID] { sync.own.map(\.id) + sync.served.map(\.id) }

    /// Whether the node knows that a peer with this digest has nothing for it, or remembers to ask that peer.
    package func hasNoted(_ digest: Fingerprint, of peer: ActorID) -> Bool {
        sync.book.covers(digest) || sync.book.differences.contains { $0.actor == peer }
    }

    /// The number of the next session of its own. A node that takes over another's transport goes on counting.
    package var nextSession: UInt64 {
        get { sync.nextNumber }
        set { sync.nextNumber = newValue }
    }

    /// The trees are computed for each chunk and kept nowhere. So a machine like ours is given a chunk, and what it would send is read.
    package func treePlace(now: Instant) -> TreePlace {
        let context = NodeContext(members: membership.members, ledger: ledger, intake: intake, traits: membership.attributes.traits)
        var trial = Broadcast(configuration: configuration, random: Random(seed: configuration.seed))
        trial.home = broadcast.home
        trial.handovers = broadcast.handovers
        trial.unsettledUntil = broadcast.unsettledUntil
        trial.learnt = broadcast.learnt
        func receivers(of event: Broadcast.Event) -> [ActorID] {
            var outputs: [Broadcast.Output] = []
            trial.handle(event, now: now, context: context, into: &outputs)
            var addresses = Set<Address>()
            for case .sendMessage(let address, _) in outputs { addresses.insert(address) }
            return context.members.filter { addresses.contains($0.address) }.map(\.actor)
        }
        guard let id = ChunkID(actor: configuration.actor, version: 1, sequences: 0...0, lastSequence: 0) else {
            preconditionFailure("version 1 has a sequence number 0")
        }
        let eager = receivers(of: .committed([Chunk(id: id, timestamp: .zero, body: [])]))
        return TreePlace(
            eager: eager, lazy: receivers(of: .deadlinePassed(.announce)).filter { !eager.contains($0) },
            peers: max(0, context.members.count - 1), fanout: broadcast.configuration.fanout, announcing: broadcast.announcing.count,
            cachedChunks: broadcast.cache.count)
    }
}
