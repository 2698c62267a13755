/// The order in which members are probed: round-robin, with a new random order in each round.
///
/// The order is shuffled incrementally, one Fisher-Yates step per probe, and new members enter at a random position. The expected time
/// until some member probes a crashed one therefore stays short, and no member goes unprobed for more than two rounds (SWIM, section 4.3).
struct ProbeOrder: Sendable {
    private(set) var members: [MemberTable.Place] = []
    /// Members before this index have been probed in the current round.
    private(set) var position = 0

    /// From this many members on, an insertion does not shift the others.
    private static let shiftedMembers = 64

    init() {}

    /// The next member to probe; nil when there is none.
    mutating func next(using random: inout Random) -> MemberTable.Place? {
        guard !members.isEmpty else { return nil }
        if position == members.count { position = 0 }
        members.swapAt(position, position + random.below(members.count - position))
        defer { position += 1 }
        return members[position]
    }

    /// `member` must not be in the list.
    mutating func insert(_ member: MemberTable.Place, using random: inout Random) {
        if members.count == members.capacity { members.reserveCapacity(members.count + max(8, members.count / 4)) }
        let index = random.below(members.count + 1)
        if members.count < Self.shiftedMembers {
            members.insert(member, at: index)
        } else {
            // It matters only whether the member is among those already probed, because the order of the rest is still to be shuffled.
            members.append(member)
            if index < position { members.swapAt(position, members.count - 1) }
        }
        if index < position { position += 1 }
    }

    mutating func remove(_ member: MemberTable.Place) {
        guard let index = members.firstIndex(of: member) else { return }
        members.remove(at: index)
        if index < position { position -= 1 }
    }
}
