/// Decides what is to be done about each copy, once.
///
/// Machines that are made of one image start within the same millisecond, so that alone does not tell them apart: having parted from one
/// of them must not hide the next, to which this node may have to leave the identity.
struct Partings {
    /// The oldest is forgotten beyond it, and would be asked for again: the store knows what it has done.
    static let limit = 64

    private var asked: [Parting] = []
    private var lastCopy: FormerIdentity?

    /// Nil when nothing new follows.
    mutating func meet(_ twin: Membership.Twin, beside own: MemberRecord, _ life: MemberLife) -> Parting? {
        ask(
            Parting(
                step: twin.keepsIdentity(beside: own, life) ? .giveUpIdentity : .renumber, floor: life.floorSinceCopy(twin.life),
                copy: twin.life.startedAt, address: twin.record.address))
    }

    /// - Parameter copies: those that have identities of their own by now, the newest last. This node may never have talked with them.
    mutating func hear(of copies: [FormerIdentity]) -> [Parting] {
        guard copies.last != lastCopy else { return [] }
        lastCopy = copies.last
        return copies.compactMap { ask(Parting(step: .renumber, floor: $0.floor, copy: $0.startedAt, address: nil)) }
    }

    private mutating func ask(_ parting: Parting) -> Parting? {
        let isCovered = asked.contains { known in
            known.copy == parting.copy && known.floor <= parting.floor && (known.step == .giveUpIdentity || parting.step == .renumber)
        }
        guard !isCovered else { return nil }
        if asked.count == Self.limit { asked.removeFirst() }
        asked.append(parting)
        return parting
    }
}
