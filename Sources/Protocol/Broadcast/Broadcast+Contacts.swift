/// Members of other regions that were greeted, so that no chunk has to wait for a handshake across the world.
struct Contacts: Sendable {
    /// Members that are greeted: two in each of 128 regions.
    static let limit = 256

    /// Connections in a row that may be lost before a member has answered.
    private static let lossesLimit = 2

    private var members: [(record: MemberRecord, isWarm: Bool, losses: Int)] = []

    /// Whether it has answered: the connection stands.
    func isWarm(_ member: MemberRecord) -> Bool { members.contains { $0.isWarm && $0.record == member } }

    /// These are the ones from now on. Returns those that are new.
    mutating func replace(with wanted: [MemberRecord]) -> [MemberRecord] {
        let former = members
        members = wanted.prefix(Self.limit).map { record in former.first { $0.record == record } ?? (record, false, 0) }
        return members.map(\.record).filter { record in !former.contains { $0.record == record } }
    }

    /// Returns whether it had answered before; nil for somebody who was not greeted.
    mutating func answered(_ member: MemberRecord) -> Bool? {
        guard let index = members.firstIndex(where: { $0.record == member }) else { return nil }
        defer { members[index] = (member, true, 0) }
        return members[index].isWarm
    }

    /// The connection to an address is gone. Returns who is to be greeted again.
    mutating func lost(_ address: Address) -> MemberRecord? {
        guard let index = members.firstIndex(where: { $0.record.address == address }) else { return nil }
        members[index].isWarm = false
        members[index].losses += 1
        return members[index].losses <= Self.lossesLimit ? members[index].record : nil
    }
}

/// What the regional trees do before the first write: greet the gateways, measure how far they are, and find out where this node is when
/// nobody says it.
extension Broadcast {
    /// How long after a change of the members their lists may differ from node to node.
    private static let unsettledTime = Duration.seconds(5)
    /// A region is this node's own when it is no farther than that, and a member that far off shows that there are several.
    private static let nearRoundTrip = Duration.milliseconds(8)
    private static let farRoundTrip = Duration.milliseconds(30)
    /// Members without a region that may name a new one at the same time; the others wait for whether one of those is near.
    private static let founders = 3
    private static let foundingPause = Duration.seconds(1)
    /// No new region is named beyond so many: a node joins the nearest.
    private static let foundedLimit = 64
    /// In a cluster of up to so many members nobody looks for its region.
    static let searchingMembers = 16

    mutating func membersChanged(now: Instant, members: Int, into outputs: inout [Output]) {
        // Nothing changes for a node that has left, but that it joins again.
        (isMapStale, hasLeft) = (true, false)
        unsettledUntil = now + Self.unsettledTime
        guard configuration.kind == .trees, configuration.shape == .regions, home != 0 || isRegional(among: members) else { return }
        // A look costs as much as there are members, and so many come one after the other while a cluster forms.
        look(at: max(now + .milliseconds(50), lastLook + .microseconds(500 * members)), into: &outputs)
    }

    private mutating func look(at instant: Instant, into outputs: inout [Output]) {
        guard lookAt.map({ instant < $0 }) ?? true else { return }
        lookAt = instant
        wake(at: instant, into: &outputs)
    }

    mutating func refreshMap(_ context: NodeContext) {
        guard isMapStale else { return }
        map = RegionMap(context, own: actor, in: home)
        isMapStale = false
    }

    mutating func lookAround(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        (lookAt, lastLook) = (nil, now)
        let members = context.members
        guard !hasLeft else { return }
        refreshMap(context)
        let isRegional = isRegional(among: members.count)
        var wanted: [MemberTable.Place] = []
        if isRegional {
            for region in map.regions {
                // One is enough to know the distances at home, and a handshake there is soon made.
                let gateways = RegionMap.Region.ranks.compactMap { region.gateway($0, in: .second) }
                wanted += gateways.prefix(region.name == home ? 1 : 2)
            }
        } else {
            wanted = members.indices.map(members.place(at:)).filter { place in
                let traits = context.traits(at: place)
                return traits.features.contains(.routes) && traits.region != home && members[place].record.actor != actor
            }
        }
        for member in contacts.replace(with: wanted.map { members[$0].record }) { greet(member, now: now, into: &outputs) }
        guard isRegional else { return }
        if !hasBeenRegional {
            hasBeenRegional = true
            // What was written between the start and the list of members has reached hardly anybody.
            for payload in cache.pushed(of: actor, since: now - Self.unsettledTime) {
                originate([payload], now: now, context: context, into: &outputs)
            }
        }
        if isSearching(among: members) { foundRegion(now: now, context: context, into: &outputs) }
    }

    mutating func received(receipt ticket: UInt64, from sender: ActorID, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        guard let roundTrip = handovers.settle(ticket, by: sender, now: now), let place = context.members.place(of: sender) else { return }
        let (member, region) = (context.members[place].record, context.traits(at: place).region)
        switch contacts.answered(member) {
        case false?:
            // That one may have waited for a handshake.
            if handovers.roundTrip(to: region) == nil, isRegional(among: context.members.count) { greet(member, now: now, into: &outputs) }
        case nil where region != home: return
        case true?, nil:
            handovers.measured(roundTrip, to: region)
            if region != 0, roundTrip <= Self.nearRoundTrip, isSearching(among: context.members) { move(to: region, into: &outputs) }
        }
    }

    // MARK: Where nobody says it

    private func isSearching(among members: MemberTable) -> Bool { home == 0 && !hasLeft && members.count > Self.searchingMembers }

    /// Names a new region when all that there are lie far away, and it is this node's turn.
    private mutating func foundRegion(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        let named = map.regions.filter { $0.name != 0 }
        guard map.ownIndex < Self.founders || named.count >= Self.foundedLimit else {
            foundingSince = nil
            return
        }
        look(at: now + Self.foundingPause, into: &outputs)
        guard let since = foundingSince else {
            foundingSince = now
            return
        }
        guard now - since >= Self.foundingPause else { return }
        let measured = named.compactMap { region in handovers.roundTrip(to: region.name).map { ($0, region.name) } }
        // A region whose gateways do not answer does not hold this up for long.
        guard measured.count == named.count || now - since >= Self.foundingPause * 5 else { return }
        if let (roundTrip, name) = measured.min(by: <), roundTrip <= Self.nearRoundTrip || named.count >= Self.foundedLimit {
            return move(to: name, into: &outputs)
        }
        let isWide = !measured.isEmpty || map.local.contains { context.members[$0].roundTrip.smoothed ?? .zero >= Self.farRoundTrip }
        if isWide { move(to: mixed(actor.high ^ actor.low.rotated(by: 32)) | 1, into: &outputs) }
    }

    private mutating func move(to region: UInt64, into outputs: inout [Output]) {
        home = region
        isMapStale = true
        outputs.append(.regionFound(region))
    }
}
