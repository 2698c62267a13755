/// When members arrived and departed. These times decide which down members are worth contacting, and which departed members make room
/// when the member table is full.
struct MemberTimes: Sendable {
    typealias Place = MemberTable.Place

    /// Members that arrive this soon after the start count as present from the start, so a stable cluster needs no `arrivals`.
    private static let startup = Duration.seconds(10)
    /// Added to every absence, so that a short-lived member does not rank first just because it has only now gone down.
    private static let absenceFloor = Duration.seconds(30)

    /// When each departed member went down or left.
    var goneSince: [ActorID: Instant] = [:]
    private var startedAt: Instant?
    /// Indexed by place: when the member was first seen, in seconds after the start. Places beyond the end have the value 0.
    private var arrivals: [UInt32] = []

    mutating func start(now: Instant) { if startedAt == nil { startedAt = now } }

    /// Records that a place was given to a new member.
    mutating func arrived(at place: Place, now: Instant) {
        guard let startedAt, now - startedAt >= Self.startup else { return }
        if arrivals.count <= Int(place) { arrivals += repeatElement(0, count: Int(place) + 1 - arrivals.count) }
        arrivals[Int(place)] = UInt32(clamping: (now - startedAt).nanoseconds / 1_000_000_000)
    }

    /// The departed members, the one that departed first at the front.
    func oldestFirst(in members: MemberTable) -> [(since: Instant, place: Place)] {
        members.departed.map { (since: goneSince[members[$0].record.actor] ?? .zero, place: $0) }.sorted { $0 < $1 }
    }

    /// The down members that may be on the other side of a partition, the most likely first. A member ranks by the time that it was present
    /// divided by the time that it has been absent, so short-lived hosts rank low however many there are and however recently they went.
    ///
    /// Each address appears once, and not at all if a present member has it.
    func likelyAlive(in members: MemberTable, now: Instant) -> [Place] {
        let own = members[MemberTable.own].record.actor
        var ranked: [(score: Int64, tie: UInt64, place: Place)] = []
        for place in members.departed where members[place].state == .down {
            let actor = members[place].record.actor
            let since = goneSince[actor] ?? now
            let arrival = Duration.seconds(Int(place) < arrivals.count ? Int(arrivals[Int(place)]) : 0)
            let presence = (since - (startedAt ?? since) - arrival).nanoseconds / 1_000
            let absence = (max(now - since, .zero) + Self.absenceFloor).nanoseconds / 1_000_000
            ranked.append((presence / absence, mixed(actor.low ^ own.low), place))
        }
        guard !ranked.isEmpty else { return [] }
        var taken = Set(members.lazy.map(\.address))
        return ranked.sorted { $0 > $1 }.map(\.place).filter { taken.insert(members[$0].record.address).inserted }
    }
}
