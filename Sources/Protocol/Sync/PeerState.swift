/// A peer's ledger entry for one actor, as it is sent in a sync session.
struct ActorState: Hashable, Sendable {
    var actor: ActorID
    /// The highest complete or partial version; at least 1.
    var head: UInt64
    /// The versions below the head that the peer does not have at all.
    var gaps = IntervalSet()
    /// The peer's partial versions, ascending.
    var partials: [PartialState] = []
}

/// A version that a peer has only in part.
struct PartialState: Hashable, Sendable {
    var version: UInt64
    var lastSequence: UInt64
    /// The sequence numbers that the peer lacks.
    var missing: IntervalSet
}

/// The part of a peer's ledger that differs from this node's, in ascending order of actor.
struct PeerState: Hashable, Sendable {
    var actors: [ActorState] = []

    /// The versions of an actor that the peer has merged, according to this state.
    func complete(of actor: ActorID) -> IntervalSet {
        let index = actors.partitioningIndex { $0.actor >= actor }
        guard index < actors.count, actors[index].actor == actor, actors[index].head > 0 else { return IntervalSet() }
        var versions = actors[index].gaps.gaps(in: 1...actors[index].head)
        for partial in actors[index].partials { versions.remove(partial.version...partial.version) }
        return versions
    }

    /// Replaces or adds the state of one actor.
    mutating func update(_ state: ActorState) {
        let index = actors.partitioningIndex { $0.actor >= state.actor }
        if index < actors.count, actors[index].actor == state.actor { actors[index] = state } else { actors.insert(state, at: index) }
    }
}

/// The versions of one actor that a peer has and this node lacks.
struct ActorNeeds: Hashable, Sendable {
    var actor: ActorID
    /// The versions that the peer has completely and this node not at all.
    var versions = IntervalSet()
    /// The missing parts of partial versions, in ascending order of version.
    var pieces: [VersionPiece] = []

    var isEmpty: Bool { versions.isEmpty && pieces.isEmpty }
}

/// A set of sequence numbers within one version.
struct VersionPiece: Hashable, Sendable {
    var version: UInt64
    var sequences: IntervalSet
}

extension LedgerEntry {
    /// The maximum number of gaps and of partial versions in one actor's state. If there are more, only the newest part is sent, as if
    /// nothing were known below it. A peer learns of the rest once there are fewer holes.
    private static let holesLimit = 4_096
    /// How many gaps from restarts are sent in addition. They never close, so a peer would never learn of the versions below them.
    private static let skipsLimit = 61_440

    fileprivate func state(of actor: ActorID) -> ActorState {
        var state = ActorState(actor: actor, head: head, gaps: gaps)
        let listed = partials.suffix(Self.holesLimit)
        if listed.count < partials.count, let oldest = listed.first { state.gaps.insert(1...(oldest.key - 1)) }
        if state.gaps.ranges.count > Self.holesLimit {
            let skips = state.gaps.ranges.count { $0.upperBound - $0.lowerBound >= Merge.skip }
            let excess = state.gaps.ranges.count - Self.holesLimit - min(skips, Self.skipsLimit)
            if excess > 0 { state.gaps.insert(1...state.gaps.ranges[excess].upperBound) }
        }
        for (version, partial) in listed where !state.gaps.contains(version) {
            state.partials.append(PartialState(version: version, lastSequence: partial.lastSequence, missing: partial.missing))
        }
        return state
    }
}

extension VersionLedger {
    /// The state of the actors in the chosen buckets, which is the response to a greeting.
    func state(where isChosen: (_ bucket: Int) -> Bool) -> PeerState {
        var state = PeerState()
        for actor in actors where isChosen(Self.bucket(of: actor)) {
            guard let entry = self[actor] else { preconditionFailure("an actor of the ledger has an entry") }
            state.actors.append(entry.state(of: actor))
        }
        return state
    }

    /// The state of these actors, which must be in ascending order.
    func state(of actors: [ActorID]) -> PeerState { PeerState(actors: actors.compactMap { self[$0]?.state(of: $0) }) }

    /// What the peer has and this node lacks, in ascending order of actor. Actors that are complete here cost almost nothing.
    func needs(comparedTo peer: PeerState) -> [ActorNeeds] {
        peer.actors.compactMap { state in
            let needs = needs(comparedTo: state)
            return needs.isEmpty ? nil : needs
        }
    }

    private func needs(comparedTo peer: ActorState) -> ActorNeeds {
        var needs = ActorNeeds(actor: peer.actor)
        guard peer.head > 0 else { return needs }
        let entry = self[peer.actor]
        var lacking = entry?.incomplete(in: 1...peer.head) ?? IntervalSet(1...peer.head)
        guard !lacking.isEmpty else { return needs }

        lacking.remove(peer.gaps)
        for partial in peer.partials where lacking.contains(partial.version) {
            lacking.remove(partial.version...partial.version)
            var wanted = IntervalSet(0...partial.lastSequence).subtracting(partial.missing)
            if let ours = entry?.partials[partial.version] { wanted = wanted.intersection(ours.missing) }
            if !wanted.isEmpty { needs.pieces.append(VersionPiece(version: partial.version, sequences: wanted)) }
        }
        for (version, partial) in entry?.partials ?? SortedDictionary() where lacking.contains(version) {
            lacking.remove(version...version)
            // If no chunk is missing, the version is deferred, and the store will merge it without sync.
            if !partial.missing.isEmpty { needs.pieces.append(VersionPiece(version: version, sequences: partial.missing)) }
        }
        needs.pieces.sort { $0.version < $1.version }
        needs.versions = lacking
        return needs
    }
}
