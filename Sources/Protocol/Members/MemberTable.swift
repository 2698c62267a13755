/// All members that a node tracks, including itself. Each has one entry at a stable index, its *place*, for as long as it is tracked. As a
/// collection, the table is the *present* (alive or suspect) members in ascending order of actor ID; the broadcast trees are computed from
/// that order.
///
/// A cluster of n nodes holds n² entries, and a simulation has all of them in one process. So each member's data is stored once, and
/// everything else (the sort order, the hash index, the probe order, pending gossip) stores four-byte places. Inserting a member moves four
/// bytes per later member instead of a whole record.
struct MemberTable: Sendable {
    typealias Place = UInt32

    /// This node's own place.
    static let own: Place = 0

    /// One member's data. It takes 64 bytes.
    struct Entry: Sendable {
        var record: MemberRecord
        var state: Member.State
        var roundTripClass = RoundTripClass.unknown
        var roundTrip = RoundTripEstimate()
        /// The attributes of the run that `record` identifies. This node's own attributes are in `Membership.identity` instead.
        var attributes: AttributePool.Index = 0
        var incarnation: UInt64
    }

    private var entries: [Entry]
    /// The indexes of unused entries.
    private var free: [Place] = []
    /// The present members, in ascending order of actor.
    private var present: [Place]
    /// The members that are down or left, in ascending order of actor.
    private(set) var departed: [Place] = []
    /// A hash table from actor to place, with linear probing. A slot holds the place plus one, or 0 if empty. At most two thirds of the
    /// slots are used.
    private var index: [UInt32]

    init(own record: MemberRecord) {
        entries = [Entry(record: record, state: .alive, incarnation: 0)]
        present = [MemberTable.own]
        index = Array(repeating: 0, count: 8)
        enter(MemberTable.own)
    }

    /// The number of tracked members, present or not, including this node.
    var remembered: Int { entries.count - free.count }

    /// All places, including unused ones, which still hold the entry of a departed member.
    var places: Range<Place> { 0..<Place(entries.count) }

    // MARK: Looking up

    /// The place of an actor; nil if it is not tracked.
    func place(of actor: ActorID) -> Place? {
        let mask = index.count - 1
        var slot = MemberTable.hash(actor) & mask
        while index[slot] != 0 {
            let place = index[slot] - 1
            if entries[Int(place)].record.actor == actor { return place }
            slot = (slot + 1) & mask
        }
        return nil
    }

    /// The places of the members that `claims` are about; nil for those that are not tracked.
    ///
    /// A large table does not fit in the CPU cache. This does all index lookups first and then all entry lookups, so the independent cache
    /// misses overlap.
    func places(of claims: [MemberClaim]) -> [Place?] {
        let mask = index.count - 1
        var slots = [UInt32](repeating: 0, count: claims.count)
        for position in claims.indices { slots[position] = index[MemberTable.hash(claims[position].record.actor) & mask] }
        return claims.indices.map { position in
            let (slot, actor) = (slots[position], claims[position].record.actor)
            if slot == 0 { return nil }
            return entries[Int(slot - 1)].record.actor == actor ? slot - 1 : place(of: actor)
        }
    }

    /// The entry at a place that is in use.
    subscript(place: Place) -> Entry {
        get { entries[Int(place)] }
        _modify { yield &entries[Int(place)] }
    }

    /// The place of the present member at `position` in ascending order of actor.
    func place(at position: Int) -> Place { present[position] }

    /// The position of a present member in ascending order of actor; nil if the actor is not present.
    func memberIndex(of actor: ActorID) -> Int? {
        let position = insertion(of: actor, in: present)
        return position < present.count && entries[Int(present[position])].record.actor == actor ? position : nil
    }

    /// The position of `actor` among the present members, or the position at which it would be inserted.
    func insertionIndex(of actor: ActorID) -> Int { insertion(of: actor, in: present) }

    /// The record of a present member.
    func member(_ actor: ActorID) -> MemberRecord? {
        guard let place = place(of: actor), entries[Int(place)].state.isPresent else { return nil }
        return entries[Int(place)].record
    }

    // MARK: Changing

    /// Reserves capacity for `count` members in total.
    mutating func reserve(_ count: Int) {
        entries.reserveCapacity(count)
        present.reserveCapacity(count)
        var slots = index.count
        while 3 * count > 2 * slots { slots *= 2 }
        rebuildIndex(count: slots)
    }

    /// Adds a present member that is not tracked yet.
    mutating func insert(_ entry: Entry) -> Place {
        let place: Place
        if let reused = free.popLast() {
            place = reused
            entries[Int(place)] = entry
        } else {
            MemberTable.makeSpace(&entries)
            place = Place(entries.count)
            entries.append(entry)
        }
        MemberTable.makeSpace(&present)
        present.insert(place, at: insertion(of: entry.record.actor, in: present))
        if 3 * remembered > 2 * index.count { rebuildIndex(count: 2 * index.count) } else { enter(place) }
        return place
    }

    /// Moves a member between the present and the departed. Its entry must already have the new state.
    mutating func moved(_ place: Place) {
        let actor = entries[Int(place)].record.actor
        if entries[Int(place)].state.isPresent {
            departed.remove(at: insertion(of: actor, in: departed))
            present.insert(place, at: insertion(of: actor, in: present))
        } else {
            present.remove(at: insertion(of: actor, in: present))
            departed.insert(place, at: insertion(of: actor, in: departed))
        }
    }

    /// Removes the departed members for which `isOver` is true, and returns their now unused places.
    mutating func forget(where isOver: (Entry) -> Bool) -> [Place] {
        let forgotten = departed.filter { isOver(entries[Int($0)]) }
        guard !forgotten.isEmpty else { return [] }
        departed.removeAll { isOver(entries[Int($0)]) }
        free += forgotten
        rebuildIndex(count: index.count)
        return forgotten
    }

    // MARK: The index

    private static func hash(_ actor: ActorID) -> Int { Int(truncatingIfNeeded: mixed(actor.high ^ actor.low.rotated(by: 32))) }

    private mutating func enter(_ place: Place) {
        let mask = index.count - 1
        var slot = MemberTable.hash(entries[Int(place)].record.actor) & mask
        while index[slot] != 0 { slot = (slot + 1) & mask }
        index[slot] = place + 1
    }

    /// `count` is a power of two.
    private mutating func rebuildIndex(count: Int) {
        index = Array(repeating: 0, count: count)
        for place in present { enter(place) }
        for place in departed { enter(place) }
    }

    private func insertion(of actor: ActorID, in places: [Place]) -> Int {
        actor.position(among: places.count) { entries[Int(places[$0])].record.actor }
    }

    /// Grows an array by a quarter instead of doubling it.
    private static func makeSpace<Element>(_ array: inout [Element]) {
        if array.count == array.capacity { array.reserveCapacity(array.count + Swift.max(8, array.count / 4)) }
    }

    /// Traps if the table's parts are inconsistent. O(members).
    func checkInvariants() {
        precondition(present.count + departed.count == remembered, "every remembered member is present or departed")
        for (places, isPresent) in [(present, true), (departed, false)] {
            for (position, place) in places.enumerated() {
                let entry = entries[Int(place)]
                precondition(
                    entry.state.isPresent == isPresent || place == MemberTable.own, "a member's state must match the list that it is in")
                precondition(self.place(of: entry.record.actor) == place, "the index must find every member")
                guard position > 0 else { continue }
                precondition(entries[Int(places[position - 1])].record.actor < entry.record.actor, "the members must be in ascending order")
            }
        }
    }
}

extension MemberTable: RandomAccessCollection {
    var startIndex: Int { 0 }
    var endIndex: Int { present.count }
    subscript(position: Int) -> MemberRecord { entries[Int(present[position])].record }
}
