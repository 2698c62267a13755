/// Decides which `CloneResolution` each clone of this node requires, and issues each one only once.
///
/// Machines created from one image can start in the same millisecond, so the start time alone does not distinguish clones. Having resolved
/// one must not hide the next, to which this node may have to give up its actor ID.
struct CloneResolver {
    /// Beyond this many, the oldest resolution is dropped and may be issued again. That is harmless, because the store knows what it has
    /// done.
    static let limit = 64

    private var asked: [CloneResolution] = []
    private var lastClone: FormerIdentity?

    /// The resolution for a running clone; nil if it has already been issued.
    mutating func meet(_ clone: Membership.Twin, beside own: MemberRecord, _ life: MemberLife) -> CloneResolution? {
        ask(
            CloneResolution(
                step: clone.keepsIdentity(beside: own, life) ? .giveUpIdentity : .renumber, floor: life.floorSinceCopy(clone.life),
                copy: clone.life.startedAt, address: clone.record.address))
    }

    /// - Parameter copies: the clones that now have their own actor IDs, newest last. This node may never have been in contact with them.
    mutating func observe(of copies: [FormerIdentity]) -> [CloneResolution] {
        guard copies.last != lastClone else { return [] }
        lastClone = copies.last
        return copies.compactMap { ask(CloneResolution(step: .renumber, floor: $0.floor, copy: $0.startedAt, address: nil)) }
    }

    private mutating func ask(_ resolution: CloneResolution) -> CloneResolution? {
        let isCovered = asked.contains { known in
            known.copy == resolution.copy && known.floor <= resolution.floor
                && (known.step == .giveUpIdentity || resolution.step == .renumber)
        }
        guard !isCovered else { return nil }
        if asked.count == Self.limit { asked.removeFirst() }
        asked.append(resolution)
        return resolution
    }
}
