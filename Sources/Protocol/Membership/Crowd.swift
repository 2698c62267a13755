/// What a node keeps while many members arrive at once: a cluster starts, a fleet is restarted, a region comes back.
///
/// Gossip tells every node of every arrival some thirty times. In a crowd each node has a *link* to one member with a lesser actor instead,
/// its parent, so that the links are a tree whatever the nodes know of each other. Two that link find the differences of their lists, and
/// from then on each passes on what it learns elsewhere. So every arrival crosses every link once.
///
/// Nodes enter and leave this state each by itself. Who is not in it gossips what it learns; who is offers a link to those that gossip.
/// What is lost with a link is found by the next link, or when lists are compared. Suspicions and departures always go by gossip, and so do
/// objections wherever the suspicion was heard: they come when links break.
struct Crowd: Sendable {
    /// An arrival keeps a node busy for so long: more than five a second add up.
    static let busyPerArrival = Duration.milliseconds(200)
    /// Who is busy for so long, by twelve arrivals at once, is in a crowd.
    static let busyToEnter = busyPerArrival * 12
    /// A crowd is over so long after its last arrival at the latest.
    static let busyLimit = Duration.seconds(4)
    /// A link that was not used for so long is given up, by the child first.
    static let linkLifetime = Duration.seconds(5)
    /// How long a child waits for its link to be granted.
    static let linkPatience = Duration.seconds(2)
    /// Children of a node where all know each other, and the most that it takes.
    static let fanout = 8
    static let childrenLimit = 48
    /// Offers to those that gossip, in one period of gossip.
    static let offersLimit = 2
    /// Arrivals that wait: in a crowd so many are passed on at once, outside one they are forgotten.
    static let arrivalsLimit = 256

    /// A member is alive that was not known to be, or not with this generation, incarnation or these attributes.
    struct Arrival: Sendable {
        let place: MemberTable.Place
        /// Who told it, and need not be told.
        let informant: MemberTable.Place
    }

    struct Link: Sendable {
        let place: MemberTable.Place
        /// A link is one between two runs.
        let peer: MemberRecord
        let isParent: Bool
        var isGranted = false
        /// So many of `arrivals` were there when the link was made: the differences of the lists have them.
        var skipped: Int
        var expires: Instant
    }

    var isOn = false
    var busyUntil = Instant.zero
    /// Not passed on yet; outside a crowd, those since the node is busy.
    var arrivals: [Arrival] = []
    /// Arrivals since the node is busy.
    var learnt = 0
    /// The sender of the packet that is being read.
    var informant = MemberTable.own
    var links: [Link] = []
    /// The last parent was lost or did not answer, so the next is drawn.
    var hasLostParent = false
    /// Who was asked for the differences of the lists and has not sent them, and until when that is waited for.
    var awaited: (peer: ActorID, until: Instant)?
    var offers = 0

    /// Other present members that are known to lack packed lists, and those of which nothing is known.
    var plainMembers = 0
    var silentMembers = 0

    var hasParent: Bool { links.contains(where: \.isParent) }

    var isAsking: Bool { links.contains { !$0.isGranted } }

    func isWaiting(_ now: Instant) -> Bool { awaited.map { now < $0.until } ?? false }

    /// Somebody arrived within the last second.
    func isLively(_ now: Instant) -> Bool { isOn && busyUntil - now > Self.busyLimit - .seconds(1) }

    mutating func note(_ place: MemberTable.Place, now: Instant) {
        if !isOn, busyUntil <= now {
            clearArrivals()
            learnt = 0
        }
        busyUntil = min(max(busyUntil, now) + Self.busyPerArrival, now + Self.busyLimit)
        learnt += 1
        arrivals.append(Arrival(place: place, informant: informant))
    }

    mutating func clearArrivals() {
        arrivals = []
        for index in links.indices { links[index].skipped = 0 }
    }

    /// Drops the links that have expired, and those to members that have restarted or gone.
    mutating func dropStaleLinks(among members: MemberTable, now: Instant) {
        let hadParent = hasParent
        links = links.filter { link in
            let entry = members[link.place]
            return now < link.expires && entry.record == link.peer && (link.isParent ? entry.state == .alive : entry.state.isPresent)
        }
        if hadParent, !hasParent, isOn { hasLostParent = true }
    }

    /// Handles the link field of a packet from `peer`, and returns the link field for the reply.
    mutating func linkReceived(_ field: ListDifference.Link, from peer: MemberRecord, among members: MemberTable, now: Instant)
        -> ListDifference.Link
    {
        guard field == .asked else {
            if let index = links.firstIndex(where: { $0.peer == peer }), field == .granted || links[index].isGranted {
                links[index].isGranted = true
                links[index].expires = now + Self.linkLifetime
            }
            return .none
        }
        dropStaleLinks(among: members, now: now)
        guard members[MemberTable.own].record.actor < peer.actor, let place = members.place(of: peer.actor), members[place].record == peer,
            members[place].state.isPresent
        else { return .none }
        links.removeAll { $0.place == place }
        guard links.count(where: { !$0.isParent }) < Self.childrenLimit else { return .none }
        links.append(
            Link(place: place, peer: peer, isParent: false, isGranted: true, skipped: arrivals.count, expires: now + Self.linkLifetime))
        return .granted
    }
}
