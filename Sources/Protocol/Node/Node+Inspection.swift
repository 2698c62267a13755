/// A node's neighbours in the broadcast trees, and the sizes of its broadcast queues, for diagnostics.
package struct TreePlace: Hashable, Sendable {
    /// The members that are pushed a small write of this node, and those that only get an announcement; each in ascending order.
    package var eager: [ActorID]
    package var lazy: [ActorID]
    /// The number of other present members.
    package var peers: Int
    /// `BroadcastConfiguration.fanout`
    package var fanout: Int
    /// The number of chunk IDs queued for the next announcement.
    package var announcing: Int
    /// The number of chunks cached to answer grafts and to suppress repeated forwarding.
    package var cachedChunks: Int
}

/// Queries for operators, and the state that an engine needs to replace a running node with a new one. None of this is used to handle
/// events.
extension Node {
    /// Nil if the member is not among `members`.
    package func member(_ actor: ActorID) -> Member? { removalState.retired.contains(actor) ? nil : membership.member(actor) }

    /// The members of an earlier run that have not been seen in this one.
    package var unheardMembers: [MemberRecord] { membership.unheard }

    /// The current bootstrap addresses.
    package var bootstrap: [Address] { membership.discovery.bootstrap }

    /// The received chunks and changes that have not been given to the store yet.
    package var waitingForStore: (chunks: Int, changes: UInt64) { applyQueue.queued }

    /// The open sessions, as client and as server.
    package var sessions: [SessionID] { sync.own.map(\.id) + sync.served.map(\.id) + (sync.builtIns?.session.map { [$0.id] } ?? []) }

    /// True if the node knows that a peer with this digest has nothing new, or has recorded that it must sync with that peer.
    package func hasNoted(_ digest: Fingerprint, of peer: ActorID) -> Bool {
        sync.peerDigests.covers(digest) || sync.peerDigests.differences.contains { $0.actor == peer }
    }

    /// The number of the next client session. A node that takes over another node's transport continues its numbering.
    package var nextSession: UInt64 {
        get { sync.nextNumber }
        set { sync.nextNumber = newValue }
    }

    /// The trees are computed per chunk and are not stored. This therefore gives a dummy chunk to a scratch state machine and reads what it
    /// would send.
    package func treePlace(now: Instant) -> TreePlace {
        let context = NodeContext(members: membership.members, ledger: ledger, applyQueue: applyQueue, traits: membership.attributes.traits)
        var trial = Broadcast(configuration: configuration, random: Random(seed: configuration.seed))
        trial.home = broadcast.home
        trial.relays = broadcast.relays
        trial.detours = broadcast.detours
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
            preconditionFailure("the dummy chunk ID must be valid")
        }
        let eager = receivers(of: .committed([Chunk(id: id, timestamp: .zero, body: [])]))
        return TreePlace(
            eager: eager, lazy: receivers(of: .deadlinePassed(.announce)).filter { !eager.contains($0) },
            peers: max(0, context.members.count - 1), fanout: broadcast.configuration.fanout, announcing: broadcast.announcing.count,
            cachedChunks: broadcast.cache.count)
    }
}
