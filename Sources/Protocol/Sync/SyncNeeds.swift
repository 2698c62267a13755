/// The versions that remain to be requested from one server, and their order.
///
/// Within an actor the newest come first, because readers want those and they overwrite the older ones. Actors take turns in blocks, so
/// that a long history does not delay the others. Nothing is requested twice in a session: a version that the server turns out not to have,
/// or that the store refuses, is left to a later session.
struct SyncNeeds: Sendable {
    /// Versions that must not be requested: they are in flight from another server, or received and not yet applied.
    struct Reserved: Sendable {
        var wants: [ReadRequest.Want] = []
        /// Versions that are held back by `CatchUp`.
        var held: [ActorID: IntervalSet] = [:]
    }

    private var actors: [ActorNeeds]
    /// The index of the actor whose turn it is.
    private var turn = 0
    /// Wants that did not fit a request or its response. They are requested first.
    private var putBack: [ReadRequest.Want] = []
    private let blockVersions: UInt64

    init(_ needs: [ActorNeeds], blockVersions: UInt64) {
        actors = needs.filter { !$0.isEmpty }
        self.blockVersions = max(1, blockVersions)
    }

    var isEmpty: Bool { actors.isEmpty && putBack.isEmpty }

    /// The number of versions left to request, completely or in part. Saturates.
    var versions: UInt64 {
        actors.reduce(0) { sum, actor in
            let (total, overflow) = sum.addingReportingOverflow(actor.versions.count)
            return overflow ? .max : max(total, total &+ UInt64(actor.pieces.count))
        }
    }

    /// Everything that is left, in at most `limit` wants.
    func all(limit: Int) -> [ReadRequest.Want] {
        var wants = putBack
        for needs in actors where wants.count < limit {
            wants += needs.versions.ranges.map { .versions(needs.actor, $0) }
            wants += needs.pieces.map { .sequences(needs.actor, version: $0.version, $0.sequences) }
        }
        return Array(wants.prefix(limit))
    }

    /// Puts wants that the server did not finish at the front of the queue.
    mutating func putBack(_ wants: [ReadRequest.Want]) { putBack = wants + putBack }

    /// Removes and returns up to `limit` wants, without versions that are now stored or reserved. The result is empty only if nothing is
    /// left.
    mutating func take(limit: Int, ledger: VersionLedger, reserved: Reserved) -> [ReadRequest.Want] {
        var wants: [ReadRequest.Want] = []
        let waiting = putBack
        putBack = []
        for want in waiting { append(want, to: &wants, limit: limit, ledger: ledger, reserved: reserved) }
        while wants.count < limit, let want = nextBlock(ledger) {
            append(want, to: &wants, limit: limit, ledger: ledger, reserved: reserved)
        }
        return wants
    }

    /// The newest block of the actor whose turn it is.
    private mutating func nextBlock(_ ledger: VersionLedger) -> ReadRequest.Want? {
        while !actors.isEmpty {
            if turn >= actors.count { turn = 0 }
            actors[turn].dropKnownTail(ledger)
            guard let want = actors[turn].popNewest(blockVersions) else {
                actors.remove(at: turn)
                continue
            }
            turn += 1
            return want
        }
        return nil
    }

    private mutating func append(
        _ want: ReadRequest.Want, to wants: inout [ReadRequest.Want], limit: Int, ledger: VersionLedger, reserved: Reserved
    ) {
        for piece in want.without(ledger).without(reserved) {
            if wants.count < limit { wants.append(piece) } else { putBack.append(piece) }
        }
    }
}

extension ActorNeeds {
    /// Drops the newest versions if they have arrived in the meantime. It works on whole ranges, so their length does not matter.
    fileprivate mutating func dropKnownTail(_ ledger: VersionLedger) {
        guard let entry = ledger[actor] else { return }
        while let newest = versions.ranges.last {
            let end = entry.incomplete(in: newest).max
            guard end != newest.upperBound else { return }
            versions.remove((end.map { $0 + 1 } ?? newest.lowerBound)...newest.upperBound)
        }
    }

    /// Removes and returns the newest partial version, or up to `limit` of the newest versions; nil if nothing is left.
    fileprivate mutating func popNewest(_ limit: UInt64) -> ReadRequest.Want? {
        let newest = versions.ranges.last
        if let piece = pieces.last, piece.version > newest?.upperBound ?? 0 {
            pieces.removeLast()
            return .sequences(actor, version: piece.version, piece.sequences)
        }
        guard let newest else { return nil }
        let length = newest.upperBound - newest.lowerBound
        let block = (length < limit ? newest.lowerBound : newest.upperBound - (limit - 1))...newest.upperBound
        versions.remove(block)
        return .versions(actor, block)
    }
}

extension ReadRequest.Want {
    /// The parts of the want that are not on disk.
    fileprivate func without(_ ledger: VersionLedger) -> [Self] {
        guard let entry = ledger[actor] else { return [self] }
        switch self {
        case .versions(let actor, let versions):
            // Newest first here too.
            return entry.incomplete(in: versions).ranges.reversed().map { .versions(actor, $0) }
        case .sequences(let actor, let version, let sequences):
            guard !entry.isComplete(version) else { return [] }
            guard let partial = entry.partials[version] else { return [self] }
            let missing = sequences.subtracting(partial.received)
            return missing.isEmpty ? [] : [.sequences(actor, version: version, missing)]
        }
    }

    /// The part that two wants have in common; empty if they do not overlap.
    func intersection(_ other: Self) -> [Self] {
        guard actor == other.actor, versions.overlaps(other.versions) else { return [] }
        switch (self, other) {
        case (.versions(let actor, let left), .versions(_, let right)):
            return [.versions(actor, left.clamped(to: right))]
        case (.sequences, .versions): return [self]
        case (.versions, .sequences): return [other]
        case (.sequences(let actor, let version, let left), .sequences(_, _, let right)):
            let both = left.intersection(right)
            return both.isEmpty ? [] : [.sequences(actor, version: version, both)]
        }
    }
}

extension [ReadRequest.Want] {
    /// The wants without every version that is reserved, even in part.
    fileprivate func without(_ reserved: SyncNeeds.Reserved) -> [ReadRequest.Want] {
        guard !reserved.wants.isEmpty || !reserved.held.isEmpty else { return self }
        return flatMap { want -> [ReadRequest.Want] in
            // The rest of a partial version is requested by sequence numbers, so only whole versions are filtered here.
            guard case .versions(let actor, let versions) = want, let held = reserved.held[actor] else { return [want] }
            return held.gaps(in: versions).ranges.reversed().map { .versions(actor, $0) }
        }.flatMap { want -> [ReadRequest.Want] in
            let taken = reserved.wants.filter { $0.actor == want.actor && $0.versions.overlaps(want.versions) }
            guard !taken.isEmpty else { return [want] }
            switch want {
            case .sequences: return []
            case .versions(let actor, let versions):
                var rest = IntervalSet(versions)
                for other in taken { rest.remove(other.versions) }
                return rest.ranges.reversed().map { .versions(actor, $0) }
            }
        }
    }

    /// The wants without every version that `others` mention, even in part.
    func leavingOut(_ others: [ReadRequest.Want]) -> [ReadRequest.Want] {
        others.isEmpty ? self : without(SyncNeeds.Reserved(wants: others))
    }

    /// The parts of `others` that lie within these wants. A response may cover only what was requested.
    func restricting(_ others: [ReadRequest.Want]) -> [ReadRequest.Want] {
        others.flatMap { other in flatMap { $0.intersection(other) } }
    }

    /// The parts of `empties` that lie within the versions of these wants.
    func restricting(_ empties: EmptyVersions) -> [EmptyVersions] {
        filter { $0.actor == empties.actor && $0.versions.overlaps(empties.versions) }
            .map { EmptyVersions(actor: empties.actor, versions: $0.versions.clamped(to: empties.versions)) }
    }
}

extension AbsentVersions {
    /// Takes into account a peer's state, and `needs`: what the peer has and this node lacks.
    mutating func compared(with peer: PeerState, needs: [ActorNeeds], _ ledger: VersionLedger) {
        for need in needs { peerHas(need.versions, of: need.actor, ledger) }
        for state in peer.actors where !state.gaps.isEmpty { peerLacks(state.gaps, below: state.head, of: state.actor, ledger) }
    }
}
