import PatinaProtocol
import PatinaStore

/// The history of each member that operators can query but the protocol does not need: state changes, round-trip times and the last sync.
package struct MemberHistory {
    /// The number of round-trip times kept per member.
    static let roundTripLimit = 20
    /// How long the members of a previous cluster are still listed after the node has moved.
    static let leftBehindTime = Duration.seconds(60)

    private struct Entry {
        var report: MemberReport
        /// The timestamp of the member's previous generation.
        var previous = HybridTimestamp.zero
        /// When the member was last considered alive, in milliseconds since 1970; nil if it always has been.
        var lastAlive: Int64?
    }

    /// The part that SQL queries can read.
    let notes: MemberDetails
    package var known: KnownHosts
    /// The members that have responded directly since the last `takeAnswered`.
    private var answered: Set<ActorID> = []
    private let own: ActorID
    let wallClock: @Sendable () -> Int64
    /// One for each member that the node knows.
    private var entries: [ActorID: Entry] = [:]
    private var leftBehind: (reports: [MemberReport], until: Instant) = ([], .zero)

    /// - Parameter wallClock: nanoseconds since 1970.
    init(of own: ActorID, notes: MemberDetails, known: KnownHosts, wallClock: @escaping @Sendable () -> Int64) {
        (self.own, self.notes, self.known) = (own, notes, known)
        self.wallClock = wallClock
    }

    /// - Parameter member: looks up a member in the node.
    mutating func show(_ changes: MemberChanges, member: (ActorID) -> Member?) {
        for actor in changes.forgotten { set(nil, of: actor) }
        for row in changes.rows {
            guard let member = member(row.record.actor) else { continue }
            note(member.record, member.attributes)
            known.note(isExpected: member.state != .left, of: member.record.actor)
            var entry = entry(for: member)
            entry.report.roundTripClass = row.roundTripClass
            set(entry, of: row.record.actor)
        }
    }

    mutating func note(_ record: MemberRecord, _ attributes: MemberAttributes) {
        if record.actor != own { known.note(record, attributes, wall: wallClock() / 1_000_000) }
    }

    /// The members that are alive and have responded since the last call, so that the connections to their addresses are theirs.
    package mutating func takeAnswered() -> [MemberRecord] {
        defer { answered = [] }
        return answered.sorted().compactMap { entries[$0]?.report.member }.filter { $0.state == .alive }.map(\.record)
    }

    mutating func observe(_ measurement: Measurement) {
        switch measurement {
        case .probed(let actor, let roundTrip): compared(with: actor, roundTrip: roundTrip)
        case .synced(let actor, let chunks, _) where chunks > 0: compared(with: actor, roundTrip: nil)
        default: break
        }
    }

    private mutating func compared(with actor: ActorID, roundTrip: Duration?) {
        guard var entry = entries[actor] else { return }
        answered.insert(actor)
        entry.report.lastCompared = HybridTimestamp(unixNanoseconds: wallClock())
        if let roundTrip { entry.report.roundTrips = [roundTrip] + entry.report.roundTrips.prefix(Self.roundTripLimit - 1) }
        set(entry, of: actor)
    }

    /// Records that the node moves to another cluster. `others` are the live members that it leaves behind.
    package mutating func move(to cluster: UInt16, leaving others: [Member], now: Instant) {
        let reports = others.map { member in
            var report = entry(for: member).report
            report.standing = .leftBehind(cluster: notes.cluster)
            return report
        }
        leftBehind = (reports, now + Self.leftBehindTime)
        notes.cluster = cluster
        known.leaveAllBehind()
    }

    /// Reports on `members`, and on members of the previous cluster that have not moved too.
    package func reports(of members: [Member], now: Instant) -> [MemberReport] {
        let behind = now < leftBehind.until ? leftBehind.reports : []
        let here = Set(members.map(\.record.actor))
        return members.map { entry(for: $0).report } + behind.filter { !here.contains($0.member.record.actor) }
    }

    /// When a member that is not alive was first suspected, which is a second or two after its last message.
    func lastAlive(_ actor: ActorID) -> Int64? { entries[actor]?.lastAlive }

    /// The member's entry, updated with its current state.
    private func entry(for member: Member) -> Entry {
        let (old, wall) = (entries[member.record.actor], wallClock())
        var entry = old ?? Entry(report: MemberReport(member))
        let before = entry.report.member
        entry.report.member = member
        if old == nil || before.state != member.state { entry.report.since = wall / 1_000_000 }
        if before.state == .alive, member.state != .alive { entry.lastAlive = wall / 1_000_000 }
        if before.record.address != member.record.address { entry.report.roundTrips = [] }
        let isNew = old == nil || before.record.generation != member.record.generation
        if isNew { entry.previous = entry.report.identity }
        if let stamp = Self.stamp(of: member) ?? (isNew ? HybridTimestamp(unixNanoseconds: wall) : nil) {
            // Keep the timestamp increasing even if the member's clock was set back.
            entry.report.identity = max(stamp, HybridTimestamp(ntp64: min(entry.previous.ntp64, .max - 1) + 1))
        }
        return entry
    }

    /// A timestamp for the member's generation that every node computes alike. The generation goes into the bits below a millisecond.
    private static func stamp(of member: Member) -> HybridTimestamp? {
        guard let life = member.attributes.life else { return nil }
        let milliseconds = Int64(min(life.startedAt, UInt64(UInt32.max) * 1_000))
        return HybridTimestamp(
            ntp64: HybridTimestamp(unixNanoseconds: milliseconds * 1_000_000).ntp64 + member.record.generation % (1 << 22))
    }

    private mutating func set(_ entry: Entry?, of actor: ActorID) {
        entries[actor] = entry
        let note = (entry?.report).map {
            MemberDetails.Note(identity: $0.identity, incarnation: $0.member.incarnation, leastRoundTrip: $0.roundTrips.min()?.milliseconds)
        }
        notes.set(note, of: actor)
    }
}
