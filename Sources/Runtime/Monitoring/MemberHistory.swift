import PatinaAccess
import PatinaProtocol
import PatinaStore

/// The history of each member that operators can query but the protocol does not need: state changes, round-trip times and the last sync.
/// It is confined to the node's loop.
struct MemberHistory {
    /// The number of round-trip times kept per member.
    static let roundTripLimit = 20
    /// How long the members of a previous cluster are still listed after the node has moved.
    static let leftBehindTime = Duration.seconds(60)
    /// How many down members `problems` lists. The rest are counted.
    static let namedDownLimit = 10

    private struct Entry {
        var report: MemberReport
        /// The timestamp of the member's previous generation.
        var previous = HybridTimestamp.zero
        /// When the member was last considered alive, in milliseconds since 1970; nil if it always has been.
        var lastAlive: Int64?
    }

    /// The part that SQL queries can read.
    let notes: MemberDetails
    private let wallClock: @Sendable () -> Int64
    /// One for each member that the node knows.
    private var entries: [ActorID: Entry] = [:]
    private var leftBehind: (reports: [MemberReport], until: Instant) = ([], .zero)

    /// - Parameter wallClock: nanoseconds since 1970.
    init(notes: MemberDetails, wallClock: @escaping @Sendable () -> Int64) {
        self.notes = notes
        self.wallClock = wallClock
    }

    /// - Parameter member: looks up a member in the node.
    mutating func show(_ changes: MemberChanges, member: (ActorID) -> Member?) {
        for actor in changes.forgotten { set(nil, of: actor) }
        for row in changes.rows {
            guard let member = member(row.record.actor) else { continue }
            var entry = entry(for: member)
            entry.report.roundTripClass = row.roundTripClass
            set(entry, of: row.record.actor)
        }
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
        entry.report.lastCompared = HybridTimestamp(unixNanoseconds: wallClock())
        if let roundTrip { entry.report.roundTrips = [roundTrip] + entry.report.roundTrips.prefix(Self.roundTripLimit - 1) }
        set(entry, of: actor)
    }

    /// Records that the node moves to another cluster. `others` are the live members that it leaves behind.
    mutating func move(to cluster: UInt16, leaving others: [Member], now: Instant) {
        let reports = others.map { member in
            var report = entry(for: member).report
            report.standing = .leftBehind(cluster: notes.cluster)
            return report
        }
        leftBehind = (reports, now + Self.leftBehindTime)
        notes.cluster = cluster
    }

    /// Reports on `members`, and on members of the previous cluster that have not moved too.
    func reports(of members: [Member], now: Instant) -> [MemberReport] {
        let behind = now < leftBehind.until ? leftBehind.reports : []
        let here = Set(members.map(\.record.actor))
        return members.map { entry(for: $0).report } + behind.filter { !here.contains($0.member.record.actor) }
    }

    /// When a member that is not alive was first suspected, which is a second or two after its last message.
    func lastAlive(_ actor: ActorID) -> Int64? { entries[actor]?.lastAlive }

    /// One message for each member that failed without leaving, most recent first. A member whose address another live member has is
    /// considered replaced.
    func problems(among members: [Member]) -> [String] {
        guard members.contains(where: { $0.state == .down }) else { return [] }
        let taken = Set(members.filter(\.state.isPresent).map(\.record.address))
        // A member stays replaced when its successor leaves, as happens at each restart.
        let leaveTimes = Dictionary(
            members.filter { $0.state == .left }.map { ($0.record.address, entry(for: $0).report.since ?? 0) }, uniquingKeysWith: max)
        let down = members.filter { $0.state == .down && !taken.contains($0.record.address) }
            .map { (member: $0, since: entry(for: $0).report.since ?? 0) }
            .filter { $0.since >= leaveTimes[$0.member.record.address] ?? 0 }
            .sorted { $0.since > $1.since }
        let lines = down.prefix(Self.namedDownLimit).map { each -> String in
            let name = each.member.attributes.host ?? "the member \(each.member.record.actor)"
            return "\(name) has been down since \(utcText(unixMilliseconds: each.since)): it does not respond at "
                + "\(each.member.record.address)"
        }
        let rest = down.count - lines.count
        return rest > 0 ? lines + ["more members are down: \(rest); the table __patina_members lists them all"] : lines
    }

    /// The member's entry, updated with its current state.
    private func entry(for member: Member) -> Entry {
        let (known, wall) = (entries[member.record.actor], wallClock())
        var entry = known ?? Entry(report: MemberReport(member))
        let before = entry.report.member
        entry.report.member = member
        if known == nil || before.state != member.state { entry.report.since = wall / 1_000_000 }
        if before.state == .alive, member.state != .alive { entry.lastAlive = wall / 1_000_000 }
        if before.record.address != member.record.address { entry.report.roundTrips = [] }
        let isNew = known == nil || before.record.generation != member.record.generation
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
