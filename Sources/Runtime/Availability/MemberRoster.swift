import PatinaProtocol

/// Decides what `__patina_members` shows. It is a pure state machine that amends the protocol's view in two ways:
///
/// - The members of the previous run stay listed until the protocol learns of them, so that their services keep their addresses.
/// - A new member that takes over the host name of a departed one is listed without it at first. Otherwise it would make its predecessor's
///   services look healthy, until it has caught up and removed them.
struct MemberRoster {
    /// How long a member of the previous run stays suspected while the node has no peer to ask.
    static let unheardTimeout = Duration.seconds(30)
    /// The same after the node has caught up, and so has its peers' member lists.
    static let unlistedTimeout = Duration.seconds(3)
    /// The time between a successor's report that it has caught up and the release of its name, in which its deletions arrive.
    static let successorDelay = Duration.seconds(2)

    private struct Entry {
        /// With the last known attributes, even if they are withheld.
        var row: MemberChanges.Row
        /// The name in the table.
        var host: String?
    }

    private let own: ActorID
    private let membership: MembershipConfiguration
    private var entries: [ActorID: Entry] = [:]
    /// The members that the protocol does not know, with the time of their last state change.
    private var remembered: [ActorID: Instant] = [:]
    /// Those of them that were present.
    private var unheard: Set<ActorID> = []
    private var unheardDeadline: Instant
    /// The successors whose names are withheld, with the time of the release once it is known.
    private var successors: [ActorID: Instant?] = [:]
    /// How many members have each name in the table.
    private var holders: [String: (present: Int, departed: Int)] = [:]
    /// The number of other members that are present or down.
    private(set) var expected = 0

    /// - Parameter rows: the table as the previous run left it, with the time of each state change.
    init(own: ActorID, rows: [(row: MemberChanges.Row, since: Instant)], membership: MembershipConfiguration, now: Instant) {
        self.own = own
        self.membership = membership
        unheardDeadline = now + Self.unheardTimeout
        for (row, since) in rows {
            let actor = row.record.actor
            set(Entry(row: row, host: row.attributes.host), of: actor)
            guard actor != own else { continue }
            remembered[actor] = since
            if row.state.isPresent { unheard.insert(actor) }
        }
    }

    // MARK: Results

    var hasUnheard: Bool { !unheard.isEmpty }
    var hasRemembered: Bool { !remembered.isEmpty }
    /// Whether a change is due within seconds.
    var needsClock: Bool { hasUnheard || successors.keys.contains { entries[$0]?.row.state.isPresent == true } }
    /// Whether the attributes of all present members have arrived.
    var isComplete: Bool { !entries.contains { $1.row.state.isPresent && $1.row.attributes.isEmpty && !unheard.contains($0) } }

    // MARK: Inputs

    /// Takes changes of the protocol's view, and returns those of the table.
    mutating func show(_ changes: MemberChanges) -> MemberChanges {
        var shown = changes
        shown.forgotten.removeAll { remembered[$0] != nil }
        for actor in shown.forgotten { forget(actor) }
        for (index, var row) in changes.rows.enumerated() {
            let (actor, old) = (row.record.actor, entries[row.record.actor])
            remembered[actor] = nil
            unheard.remove(actor)
            var host = old?.host
            if row.attributes.isEmpty {
                row.attributes = old?.row.attributes ?? row.attributes
            } else if successors[actor] != nil || isSuccessor(row, formerHost: host) {
                if successors[actor] == nil { successors[actor] = .some(nil) }
                shown.rows[index].attributes = MemberAttributes()
            } else {
                host = row.attributes.host
            }
            set(Entry(row: row, host: host), of: actor)
        }
        return shown
    }

    private func isSuccessor(_ row: MemberChanges.Row, formerHost: String?) -> Bool {
        guard row.record.actor != own, let name = row.attributes.host, name != formerHost, let count = holders[name] else { return false }
        // A member without health reports would never tell that it has caught up.
        return count.present == 0 && row.attributes.features.contains(.healthReports)
    }

    /// The node has caught up, so a member that its peers consider present is known by now.
    mutating func caughtUp(now: Instant) { unheardDeadline = min(unheardDeadline, now + Self.unlistedTimeout) }

    /// The protocol starts again in the same cluster and has forgotten all members. They stay listed as after a restart.
    mutating func restart(now: Instant) {
        unheardDeadline = now + Self.unheardTimeout
        for (actor, entry) in entries where actor != own && remembered[actor] == nil {
            remembered[actor] = now
            if entry.row.state.isPresent { unheard.insert(actor) }
        }
    }

    /// Forgets the members of the previous run, because they belong to another cluster.
    mutating func forgetRemembered() -> MemberChanges {
        let actors = remembered.keys.sorted()
        for actor in actors { forget(actor) }
        return MemberChanges(forgotten: actors)
    }

    /// Returns the changes that are due.
    ///
    /// - Parameter health: looks up the gossiped health report of a member.
    mutating func advance(to now: Instant, health: (ActorID) -> (hasCaughtUp: Bool, hasLeft: Bool)?) -> MemberChanges {
        var changes = MemberChanges()
        for (actor, since) in remembered {
            guard var entry = entries[actor] else { continue }
            if unheard.contains(actor) {
                guard now >= unheardDeadline else { continue }
                entry.row.state = health(actor)?.hasLeft == true ? .left : .down
                unheard.remove(actor)
                remembered[actor] = now
                set(entry, of: actor)
                changes.rows.append(
                    MemberChanges.Row(record: entry.row.record, state: entry.row.state, attributes: .init(), roundTripClass: nil))
            } else if now - since >= (entry.row.state == .left ? membership.forgetLeftAfter : membership.forgetDownAfter) {
                forget(actor)
                changes.forgotten.append(actor)
            }
        }
        for (actor, release) in successors {
            guard let release else {
                if health(actor)?.hasCaughtUp == true { successors[actor] = now + Self.successorDelay }
                continue
            }
            guard now >= release, let row = entries[actor]?.row, remembered[actor] == nil else { continue }
            successors[actor] = nil
            set(Entry(row: row, host: row.attributes.host), of: actor)
            changes.rows.append(row)
        }
        return changes
    }

    private mutating func forget(_ actor: ActorID) {
        set(nil, of: actor)
        remembered[actor] = nil
        unheard.remove(actor)
        successors[actor] = nil
    }

    private mutating func set(_ entry: Entry?, of actor: ActorID) {
        for (entry, step) in [(entries[actor], -1), (entry, 1)] {
            guard let entry else { continue }
            if actor != own, entry.row.state != .left { expected += step }
            guard let name = entry.host else { continue }
            var count = holders[name] ?? (0, 0)
            if entry.row.state.isPresent { count.present += step } else { count.departed += step }
            holders[name] = count == (0, 0) ? nil : count
        }
        entries[actor] = entry
    }
}
