/// The versions that remain to be requested from one server, and their order.
///
/// Within an actor the newest come first, because readers want those and they overwrite the older ones. Actors take turns in blocks, so
/// that a long history does not delay the others. Nothing is requested twice in a session: a version that the server turns out not to have,
/// or that the store refuses, is left to a later session.
struct SyncNeeds: Sendable {
    /// Versions that must not be requested now.
    struct Reserved: Sendable {
        /// Versions that are in flight from another server, or that broadcast is pulling. They stay in the queue until they have arrived.
        var wants: [ReadRequest.Want] = []
        var pulled: [ActorID: IntervalSet] = [:]
        /// Versions that the store would refuse. They are left to a later session.
        var avoided: [[ActorID: IntervalSet]] = []
        /// Versions that are held back or in the apply queue.
        var received: [ReceivedVersions] = []
    }

    private var actors: [ActorNeeds]
    /// The index of the actor whose turn it is.
    private var turn = 0
    /// Wants that did not fit a request or its response. They are requested first.
    private var putBack: [ReadRequest.Want] = []
    /// The rest of huge values, which comes last so that it does not delay small versions.
    private var postponed: [ReadRequest.Want] = []
    private let blockVersions: UInt64

    init(_ needs: [ActorNeeds], blockVersions: UInt64) {
        actors = needs.filter { !$0.isEmpty }
        self.blockVersions = max(1, blockVersions)
    }

    var isEmpty: Bool { actors.isEmpty && putBack.isEmpty && postponed.isEmpty }

    /// The number of versions left to request, completely or in part. Saturates.
    var versions: UInt64 {
        var sum: UInt64 = 0
        func add(_ count: UInt64) { sum += min(count, .max - sum) }
        for actor in actors {
            add(actor.versions.count)
            add(UInt64(actor.pieces.count))
        }
        for want in putBack + postponed { add(IntervalSet(want.versions).count) }
        return sum
    }

    /// Everything that is left, in at most `limit` wants.
    func all(limit: Int) -> [ReadRequest.Want] {
        var wants = putBack + postponed
        for needs in actors where wants.count < limit {
            wants += needs.versions.ranges.map { .versions(needs.actor, $0) }
            wants += needs.pieces.map { .sequences(needs.actor, version: $0.version, $0.sequences) }
        }
        return Array(wants.prefix(limit))
    }

    /// Puts wants that the server did not finish at the front of the queue.
    mutating func putBack(_ wants: [ReadRequest.Want]) { putBack = wants + putBack }

    /// Puts the rest of a huge value behind everything else.
    mutating func postpone(_ want: ReadRequest.Want) { postponed.insert(want, at: 0) }

    /// Removes and returns up to `limit` wants, without versions that have arrived or are reserved. If the result is empty, all that is
    /// left is in flight elsewhere.
    mutating func take(limit: Int, ledger: VersionLedger, reserved: Reserved) -> [ReadRequest.Want] {
        var wants: [ReadRequest.Want] = []
        let waiting = putBack
        putBack = []
        for want in waiting { append(want, to: &wants, limit: limit, ledger: ledger, reserved: reserved) }
        while wants.count < limit, let want = nextBlock(ledger) {
            append(want, to: &wants, limit: limit, ledger: ledger, reserved: reserved)
        }
        // One value at a time, because the server keeps only the one that it is sending.
        while wants.isEmpty, !postponed.isEmpty {
            append(postponed.removeFirst(), to: &wants, limit: limit, ledger: ledger, reserved: reserved)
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
        guard wants.count < limit else { return putBack.append(want) }
        var missing = [want]
        // The rest of a partial version is requested by sequence numbers, so only whole versions are avoided.
        for case let avoided? in reserved.avoided.map({ $0[want.actor] }) where want.isWholeVersions {
            missing = missing.flatMap { $0.restricted(to: avoided.gaps(in: $0.versions)) }
        }
        missing = missing.flatMap { $0.without(ledger) }
        for received in reserved.received { missing = missing.flatMap { received.lacking($0) } }
        var busy = reserved.pulled[want.actor] ?? IntervalSet()
        for other in reserved.wants where other.actor == want.actor { busy.insert(other.versions) }
        for piece in missing {
            let free = busy.gaps(in: piece.versions)
            for part in piece.restricted(to: free) { if wants.count < limit { wants.append(part) } else { putBack.append(part) } }
            if !busy.isEmpty { putBack += piece.restricted(to: IntervalSet(piece.versions).subtracting(free)) }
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
    fileprivate var isWholeVersions: Bool { if case .versions = self { true } else { false } }

    /// The parts of the want that are not on disk.
    fileprivate func without(_ ledger: VersionLedger) -> [Self] {
        guard let entry = ledger[actor] else { return [self] }
        let (range, numbers) = (versions, entry.partials.keys)
        let begun = numbers.partitioningIndex { $0 >= range.lowerBound }..<numbers.partitioningIndex { $0 > range.upperBound }
        let pieces = begun.map { VersionPiece(version: numbers[$0], sequences: entry.partials.values[$0].missing) }
        return restricted(to: entry.incomplete(in: range), missing: pieces)
    }

    /// The parts of the want that lie in `kept`, a subset of its versions, newest first.
    ///
    /// - Parameter missing: the versions in `kept` of which only these sequence numbers are wanted.
    func restricted(to kept: IntervalSet, missing: [VersionPiece] = []) -> [Self] {
        switch self {
        case .versions(let actor, _):
            guard !missing.isEmpty else { return kept.ranges.reversed().map { .versions(actor, $0) } }
            var whole = kept
            for piece in missing { whole.remove(piece.version...piece.version) }
            let pieces = missing.filter { !$0.sequences.isEmpty }.map { Self.sequences(actor, version: $0.version, $0.sequences) }
            return (pieces + whole.ranges.map { Self.versions(actor, $0) }).sorted { $0.versions.upperBound > $1.versions.upperBound }
        case .sequences(let actor, let version, let sequences):
            let rest = missing.first.map { sequences.intersection($0.sequences) } ?? sequences
            return kept.isEmpty || rest.isEmpty ? [] : [.sequences(actor, version: version, rest)]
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
