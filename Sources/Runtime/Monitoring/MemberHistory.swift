import PatinaAccess
import PatinaProtocol
import PatinaStore

/// What has been seen of each member over time, which the node has no use for and operators ask. Belongs to the node's loop.
struct MemberHistory {
    /// Round trips that are kept of a member.
    static let roundTripLimit = 20
    /// How long the members of a cluster that the node has left are still told.
    static let leftBehindTime = Duration.seconds(60)
    /// Members that `problems` names as down; the rest are counted.
    static let namedDownLimit = 10

    private struct Entry {
        var report: MemberReport
        /// The stamp of the generation before the present one.
        var former = HybridTimestamp.zero
        /// Milliseconds since 1970 at which it was taken for alive last; nil before it was taken for anything else.
        var lastAlive: Int64?
    }

    /// For queries.
    let notes: MemberDetails
    private let wallClock: @Sendable () -> Int64
    /// As many as the node remembers members.
    private var entries: [ActorID: Entry] = [:]
    private var leftBehind: (reports: [MemberReport], until: Instant) = ([], .zero)

    /// - Parameter wallClock: nanoseconds since 1970.
    init(notes: MemberDetails, wallClock: @escaping @Sendable () -> Int64) {
        self.notes = notes
        self.wallClock = wallClock
    }

    /// - Parameter member: what the node knows of an actor.
    mutating func show(_ changes: MemberChanges, member: (ActorID) -> Member?) {
        for actor in changes.forgotten { set(nil, of: actor) }
        for row in changes.rows {
            guard let member = member(row.record.actor) else { continue }
            var entry = entry(for: member)
            entry.report.roundTripClass = row.roundTripClass
            set(entry, of: row.record.actor)
        }
    }

    mutating func hear(_ measurement: Measurement) {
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

    /// The node goes to another cluster. These are the other members that were present.
    mutating func move(to cluster: UInt16, leaving others: [Member], now: Instant) {
        let reports = others.map { member in
            var report = entry(for: member).report
            report.standing = .leftBehind(cluster: notes.cluster)
            return report
        }
        leftBehind = (reports, now + Self.leftBehindTime)
        notes.cluster = cluster
    }

    /// Of these members, and of those that were left behind and have not followed.
    func reports(of members: [Member], now: Instant) -> [MemberReport] {
        let behind = now < leftBehind.until ? leftBehind.reports : []
        let here = Set(members.map(\.record.actor))
        return members.map { entry(for: $0).report } + behind.filter { !here.contains($0.member.record.actor) }
    }

    /// Of a member that is not alive: when the first doubt came, a second or two after its last word.
    func lastAlive(_ actor: ActorID) -> Int64? { entries[actor]?.lastAlive }

    /// A sentence for each member that went without a goodbye, the latest first. One at whose address another takes part was replaced.
    func problems(among members: [Member]) -> [String] {
        guard members.contains(where: { $0.state == .down }) else { return [] }
        let taken = Set(members.filter(\.state.isPresent).map(\.record.address))
        // It stays replaced when its successor says goodbye, as at each restart.
        let goodbyes = Dictionary(
            members.filter { $0.state == .left }.map { ($0.record.address, entry(for: $0).report.since ?? 0) }, uniquingKeysWith: max)
        let down = members.filter { $0.state == .down && !taken.contains($0.record.address) }
            .map { (member: $0, since: entry(for: $0).report.since ?? 0) }
            .filter { $0.since >= goodbyes[$0.member.record.address] ?? 0 }
            .sorted { $0.since > $1.since }
        let lines = down.prefix(Self.namedDownLimit).map { each -> String in
            let name = each.member.attributes.host ?? "the member \(each.member.record.actor)"
            return "\(name) is down since \(utcText(unixMilliseconds: each.since)): it does not answer at \(each.member.record.address)"
        }
        let rest = down.count - lines.count
        return rest > 0 ? lines + ["more members are down: \(rest); the table __patina_members has them all"] : lines
    }

    /// What is kept of a member, brought up to date.
    private func entry(for member: Member) -> Entry {
        let (known, wall) = (entries[member.record.actor], wallClock())
        var entry = known ?? Entry(report: MemberReport(member))
        let before = entry.report.member
        entry.report.member = member
        if known == nil || before.state != member.state { entry.report.since = wall / 1_000_000 }
        if before.state == .alive, member.state != .alive { entry.lastAlive = wall / 1_000_000 }
        if before.record.address != member.record.address { entry.report.roundTrips = [] }
        let isNew = known == nil || before.record.generation != member.record.generation
        if isNew { entry.former = entry.report.identity }
        if let stamp = Self.stamp(of: member) ?? (isNew ? HybridTimestamp(unixNanoseconds: wall) : nil) {
            // Its clock may have been set back.
            entry.report.identity = max(stamp, HybridTimestamp(ntp64: min(entry.former.ntp64, .max - 1) + 1))
        }
        return entry
    }

    /// The same at every node. Generations count in the bits below a millisecond.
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
