/// Which list of members is persisted, and whether a newer one should be.
///
/// The list is what a restarted node looks for its cluster with when no bootstrap address answers. For that a sample does as well
/// as the whole cluster, and costs each of thousands of nodes a hundred rows instead of thousands after every change.
struct MemberList: Sendable {
    private var persisted: [MemberRecord]
    /// True while the store has a list in hand.
    private(set) var isSaving = false
    /// True while a `saveMembers` timer is out.
    var isScheduled = false

    init(saved: [MemberRecord]) { persisted = saved.sorted { $0.actor < $1.actor } }

    func hasNobody(but own: ActorID) -> Bool { persisted.allSatisfy { $0.actor == own } }

    /// The list to persist now; nil when nothing is to be done.
    mutating func next(_ members: [MemberRecord]) -> [MemberRecord]? {
        guard !isSaving, members != persisted else { return nil }
        isSaving = true
        return members
    }

    mutating func saved(_ members: [MemberRecord]) {
        persisted = members
        isSaving = false
    }

    /// The next upkeep tries again.
    mutating func failed() { isSaving = false }

    /// Up to `limit` members to persist, in ascending order of actor: all of a small cluster, else the node and those whose hash
    /// together with its own is least. So every node keeps others, and a change of the members rarely changes the list.
    ///
    /// Those that are down are among them: they may be the other half of a cluster that was cut in two. Without them, who starts before
    /// the cut has healed would never find that half. Of a large cluster they have a share of the list.
    ///
    /// - Parameter absent: members that are down, and those of an earlier run that were not heard of in this one.
    static func sample(of members: MemberTable, absent: [MemberRecord] = [], by own: ActorID, limit: Int) -> [MemberRecord] {
        let share = max(limit - members.count, min(absent.count, limit / 4))
        let list = choose(limit - min(share, absent.count), of: members, by: own) + choose(share, of: absent, by: own)
        return absent.isEmpty ? list : list.sorted { $0.actor < $1.actor }
    }

    private static func choose(_ limit: Int, of members: some RandomAccessCollection<MemberRecord>, by own: ActorID) -> [MemberRecord] {
        guard members.count > limit else { return Array(members) }
        var best: [(score: UInt64, record: MemberRecord)] = []
        best.reserveCapacity(limit + 1)
        for record in members {
            let score = record.actor == own ? 0 : mixed(mixed(record.actor.high ^ own.low) ^ record.actor.low)
            if best.count == limit, best.last.map({ $0.score <= score }) ?? true { continue }
            best.insert((score, record), at: best.partitioningIndex { $0.score > score })
            if best.count > limit { best.removeLast() }
        }
        return best.map(\.record).sorted { $0.actor < $1.actor }
    }
}
