/// The versions, and parts of versions, that have arrived and are not in the ledger yet.
struct ReceivedVersions: Sendable {
    private struct Partial: Sendable {
        let actor: ActorID
        let version: UInt64
        let lastSequence: UInt64
        var sequences: IntervalSet
    }

    private(set) var whole = VersionSets()
    /// The chunks of a version arrive consecutively, so this list is short and is searched from its end.
    private var partials: [Partial] = []

    var isEmpty: Bool { whole.isEmpty && partials.isEmpty }

    /// The versions of which anything has arrived.
    var all: VersionSets {
        var all = whole
        for partial in partials { all.insert(IntervalSet(partial.version...partial.version), of: partial.actor) }
        return all
    }

    func contains(_ id: ChunkID) -> Bool {
        whole.contains(id) || partials.contains { $0.version == id.version && $0.actor == id.actor && $0.sequences.contains(id.sequences) }
    }

    mutating func insert(_ versions: ClosedRange<UInt64>, of actor: ActorID) {
        whole.update(actor, initial: IntervalSet()) { $0.insert(versions) }
    }

    mutating func insert(_ id: ChunkID) {
        guard !id.isComplete else { return insert(id.versions, of: id.actor) }
        insert(Partial(actor: id.actor, version: id.version, lastSequence: id.lastSequence, sequences: IntervalSet(id.sequences)))
    }

    mutating func insert(_ other: ReceivedVersions) {
        for (actor, versions) in other.whole { whole.insert(versions, of: actor) }
        for partial in other.partials { insert(partial) }
    }

    private mutating func insert(_ new: Partial) {
        guard let index = partials.lastIndex(where: { $0.version == new.version && $0.actor == new.actor }) else {
            return partials.append(new)
        }
        partials[index].sequences.insert(new.sequences)
        guard partials[index].sequences.contains(0...partials[index].lastSequence) else { return }
        partials.remove(at: index)
        insert(new.version...new.version, of: new.actor)
    }

    /// The subset of `versions` that has not arrived completely.
    func lacking(_ versions: IntervalSet, of actor: ActorID) -> IntervalSet {
        guard let have = whole[actor] else { return versions }
        var result = IntervalSet()
        for range in versions.ranges { result.insert(have.gaps(in: range)) }
        return result
    }

    /// The parts of a want that have not arrived, newest first.
    func lacking(_ want: ReadRequest.Want) -> [ReadRequest.Want] {
        let rest = lacking(IntervalSet(want.versions), of: want.actor)
        let begun = partials.filter { $0.actor == want.actor && rest.contains($0.version) }
        let pieces = begun.map { VersionPiece(version: $0.version, sequences: $0.sequences.gaps(in: 0...$0.lastSequence)) }
        return want.restricted(to: rest, missing: pieces)
    }
}
