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
    /// The maximum number of names of forgotten members that are kept to recognize their successors.
    static let vacatedLimit = 4_096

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
    /// The last holder of each name whose member was forgotten. Its services may still be in the tables.
    private var vacated: [String: ActorID] = [:]
    /// The members of the previous run, which cannot be successors of each other.
    private var earlier: Set<ActorID> = []
    /// Those of them that have kept running since, and so know what happened to the others meanwhile.
    private var witnesses: Set<ActorID> = []
    private var hasCaughtUp = false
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
            earlier.insert(actor)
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

    /// The members that only the previous run knew, each with the time of its last state change; nil while it is unheard.
    var rememberedRows: [(row: MemberChanges.Row, since: Instant?)] {
        remembered.keys.sorted().compactMap { actor in
            entries[actor].map { (row: $0.row, since: unheard.contains(actor) ? nil : remembered[actor]) }
        }
    }

    func isEphemeral(_ actor: ActorID) -> Bool { entries[actor]?.row.attributes.isEphemeral == true }

    // MARK: Inputs

    /// Takes changes of the protocol's view, and returns those of the table.
    mutating func show(_ changes: MemberChanges) -> MemberChanges {
        var shown = changes
        shown.forgotten.removeAll { remembered[$0] != nil }
        for actor in shown.forgotten { forget(actor) }
        for (index, var row) in changes.rows.enumerated() {
            let (actor, old) = (row.record.actor, entries[row.record.actor])
            remembered[actor] = nil
            if unheard.remove(actor) != nil, row.record.generation == old?.row.record.generation { witnesses.insert(actor) }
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
        guard row.record.actor != own, let name = row.attributes.host, name != formerHost else { return false }
        let isVacant = holders[name].map { $0.present == 0 } ?? (vacated[name] != nil && vacated[name] != row.record.actor)
        // A member without health reports would never tell that it has caught up.
        return isVacant && row.attributes.features.contains(.healthReports)
    }

    /// The node has caught up, so a member that its peers consider present is known by now.
    mutating func caughtUp(now: Instant) { (hasCaughtUp, unheardDeadline) = (true, min(unheardDeadline, now + Self.unlistedTimeout)) }

    /// The protocol starts again in the same cluster and has forgotten all members. They stay listed as after a restart.
    mutating func restart(now: Instant) {
        unheardDeadline = now + Self.unheardTimeout
        (earlier, witnesses, hasCaughtUp) = (Set(entries.keys), [], false)
        // unordered: each entry is handled by itself.
        for (actor, entry) in entries where actor != own && remembered[actor] == nil {
            remembered[actor] = now
            if entry.row.state.isPresent { unheard.insert(actor) }
        }
    }

    /// Forgets members of the previous run, because they were removed or belong to another cluster.
    mutating func forgetRemembered(where isGone: (MemberChanges.Row) -> Bool = { _ in true }) -> MemberChanges {
        let actors = rememberedRows.map(\.row).filter(isGone).map(\.record.actor).sorted()
        for actor in actors { forget(actor) }
        return MemberChanges(forgotten: actors)
    }

    /// Returns the changes that are due.
    ///
    /// - Parameter health: looks up the gossiped health report of a member.
    mutating func advance(to now: Instant, health: (ActorID) -> (hasCaughtUp: Bool, hasLeft: Bool)?) -> MemberChanges {
        var changes = MemberChanges()
        // unordered: they become a set.
        let newcomers = remembered.isEmpty ? [:] : entries.filter { $0.value.row.state.isPresent && !earlier.contains($0.key) }
        let newNames = Set(newcomers.values.compactMap(\.row.attributes.host))
        for actor in remembered.keys.sorted() {
            guard var entry = entries[actor], let since = remembered[actor], !unheard.contains(actor) || now >= unheardDeadline else {
                continue
            }
            if entry.host.map(newNames.contains) == true || !unheard.contains(actor) && now - since >= lifetime(of: entry.row) {
                forget(actor)
                changes.forgotten.append(actor)
            } else if unheard.contains(actor) {
                // A witness reports a failure until the member expires, so a member without a report has left or expired long ago.
                let hasLeft =
                    health(actor)?.hasLeft
                    ?? (hasCaughtUp && witnesses.contains { entries[$0]?.row.state == .alive && health($0) != nil })
                entry.row.state = hasLeft ? .left : .down
                unheard.remove(actor)
                remembered[actor] = now
                set(entry, of: actor)
                changes.rows.append(
                    MemberChanges.Row(record: entry.row.record, state: entry.row.state, attributes: .init(), roundTripClass: nil))
            }
        }
        for actor in successors.keys.sorted() {
            guard let release = successors[actor] ?? nil else {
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

    /// How long a departed member stays listed.
    private func lifetime(of row: MemberChanges.Row) -> Duration {
        let usual = row.state == .left ? membership.forgetLeftAfter : membership.forgetDownAfter
        return row.attributes.isEphemeral ? min(usual, MembershipConfiguration.forgetEphemeralAfter) : usual
    }

    private mutating func forget(_ actor: ActorID) {
        if let name = entries[actor]?.host {
            // unordered: the least name is dropped.
            if vacated.count >= Self.vacatedLimit, let dropped = vacated.keys.min() { vacated[dropped] = nil }
            vacated[name] = actor
        }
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
