/// Tracks which member list is persisted, and whether a newer one should be.
///
/// A restarted node uses the list to find its cluster when no bootstrap address responds. A sample serves that purpose as well as the whole
/// cluster, and costs each node about a hundred rows per change instead of thousands.
struct PersistedMembers: Sendable {
    private var persisted: [MemberRecord]
    /// True while the store is writing a list.
    private(set) var isSaving = false
    /// True while a `saveMembers` timer is pending.
    var isScheduled = false
    /// The highest generation of this node that the store knows of.
    private(set) var generation: UInt64

    init(saved: [MemberRecord], generation: UInt64) {
        persisted = saved.sorted { $0.actor < $1.actor }
        self.generation = generation
    }

    func hasNoMember(but own: ActorID) -> Bool { persisted.allSatisfy { $0.actor == own } }

    /// The list to persist now; nil if it is unchanged or a write is in progress.
    mutating func next(_ members: [MemberRecord]) -> [MemberRecord]? {
        guard !isSaving, members != persisted else { return nil }
        isSaving = true
        return members
    }

    mutating func saved(_ members: [MemberRecord], by own: ActorID) {
        generation = max(generation, members.first { $0.actor == own }?.generation ?? 0)
        persisted = members
        isSaving = false
    }

    /// The next maintenance timer retries the write.
    mutating func failed() { isSaving = false }

    /// Selects up to `limit` members to persist, in ascending order of actor. A small cluster is kept whole. In a large one, rendezvous
    /// hashing picks this node and the members whose hash with its ID is least, so each node keeps different members and a membership
    /// change rarely changes the list.
    ///
    /// Down members are included, because they may be the other side of a partition, which a node that restarts before the partition heals
    /// would otherwise never find. In a large cluster they get a share of the list.
    ///
    /// - Parameter absent: the down members, and those of an earlier run that have not been seen in this one.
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
