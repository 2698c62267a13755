/// The gateways (members that relay broadcasts to another region) that this node has contacted in advance, so that no chunk has to wait for
/// a long-distance handshake.
struct Contacts: Sendable {
    /// The maximum number of contacts: two in each of 128 regions.
    static let limit = 256

    /// The number of consecutive lost connections after which a silent member is no longer greeted.
    private static let lossesLimit = 2

    private var members: [(record: MemberRecord, isWarm: Bool, losses: Int)] = []
    /// True once `add` has added a contact.
    private(set) var hasSubstitutes = false

    /// True if the member has acknowledged a greeting, so a connection is established.
    func isWarm(_ member: MemberRecord) -> Bool { members.contains { $0.isWarm && $0.record == member } }

    /// Replaces the contacts and returns the new ones.
    mutating func replace(with wanted: [MemberRecord]) -> [MemberRecord] {
        let previous = members
        members = wanted.prefix(Self.limit).map { record in previous.first { $0.record == record } ?? (record, false, 0) }
        return members.map(\.record).filter { record in !previous.contains { $0.record == record } }
    }

    func contains(_ member: MemberRecord) -> Bool { members.contains { $0.record == member } }

    /// Adds a contact. Returns false if it is known already, or there is no room.
    mutating func add(_ member: MemberRecord) -> Bool {
        guard members.count < Self.limit, !contains(member) else { return false }
        members.append((member, false, 0))
        hasSubstitutes = true
        return true
    }

    /// Records an acknowledgement. Returns whether the contact was already warm; nil if the member is not a contact.
    mutating func answered(_ member: MemberRecord) -> Bool? {
        guard let index = members.firstIndex(where: { $0.record == member }) else { return nil }
        defer { members[index] = (member, true, 0) }
        return members[index].isWarm
    }

    /// Records a lost connection, and returns the member to greet again.
    mutating func lost(_ address: Address) -> MemberRecord? {
        guard let index = members.firstIndex(where: { $0.record.address == address }) else { return nil }
        members[index].isWarm = false
        members[index].losses += 1
        return members[index].losses <= Self.lossesLimit ? members[index].record : nil
    }
}

/// Prepares the regional trees before the first write: contacts the gateways, measures their round-trip times, and detects this node's
/// region if none is configured.
extension Broadcast {
    /// How long after a membership change the nodes' member lists may differ.
    private static let unsettledTime = Duration.seconds(5)
    /// A region within `nearRoundTrip` is this node's own. A member beyond `farRoundTrip` shows that the cluster has several regions.
    static let nearRoundTrip = Duration.milliseconds(8)
    private static let farRoundTrip = Duration.milliseconds(30)
    /// The number of members without a region that may found one at the same time. The others wait to see whether one of those is near.
    private static let founders = 3
    private static let foundingPause = Duration.seconds(1)
    /// Beyond this many regions no new one is founded, and a node joins the nearest.
    private static let foundedLimit = 64
    /// Regions are detected only in clusters with more members than this.
    static let searchingMembers = 16

    mutating func membersChanged(now: Instant, members: Int, into outputs: inout [Output]) {
        // For a node that has left, the only possible membership change is its own rejoin.
        (isMapStale, hasLeft) = (true, false)
        unsettledUntil = now + Self.unsettledTime
        guard configuration.kind == .trees, configuration.shape == .regions, home != 0 || isRegional(among: members) else { return }
        // A refresh is O(members), and a forming cluster has that many changes in a row, so refreshes are rate limited.
        scheduleRefresh(at: max(now + .milliseconds(50), lastRefresh + .microseconds(500 * members)), into: &outputs)
    }

    private mutating func scheduleRefresh(at instant: Instant, into outputs: inout [Output]) {
        guard refreshAt.map({ instant < $0 }) ?? true else { return }
        refreshAt = instant
        wake(at: instant, into: &outputs)
    }

    mutating func refreshMap(_ context: NodeContext) {
        guard isMapStale else { return }
        map = RegionMap(context, own: actor, in: home)
        isMapStale = false
        if !detours.isEmpty { detours.prune(to: map) }
    }

    mutating func refreshContacts(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        (refreshAt, lastRefresh) = (nil, now)
        let members = context.members
        guard !hasLeft else { return }
        refreshMap(context)
        let isRegional = isRegional(among: members.count)
        var wanted: [MemberTable.Place] = []
        watchesRegions = !isRegional && map.regions.count { $0.name != home } > 1
        if isRegional {
            var substitutes: [MemberTable.Place] = []
            for region in map.regions {
                // In this node's own region one contact is enough to measure the round-trip time, and handshakes are fast.
                let gateways = region.gateways(in: .second)
                wanted += gateways.prefix(region.name == home ? 1 : 2)
                // Substitutes become contacts when a gateway misses an acknowledgement, and then stay.
                if contacts.hasSubstitutes { substitutes += gateways.dropFirst(2).filter { contacts.contains(members[$0].record) } }
            }
            wanted += substitutes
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
            // Writes made before the member list arrived have reached almost no node, so send them again.
            for payload in cache.pushed(of: actor, since: now - Self.unsettledTime) {
                originate([payload], now: now, context: context, into: &outputs)
            }
        }
        if isSearching(among: members) { foundRegion(now: now, context: context, into: &outputs) }
    }

    mutating func received(
        acknowledgement ticket: UInt64, from sender: ActorID, now: Instant, context: NodeContext, into outputs: inout [Output]
    ) {
        if !detours.isEmpty, let place = context.members.place(of: sender) { detours.reached(context.traits(at: place).region) }
        guard let roundTrip = relays.settle(ticket, by: sender, now: now), let place = context.members.place(of: sender) else { return }
        let (member, region) = (context.members[place].record, context.traits(at: place).region)
        switch contacts.answered(member) {
        case false?:
            // The first round trip may have included a handshake, so measure again.
            guard relays.roundTrip(to: region) == nil, watchesRegions || isRegional(among: context.members.count) else { return }
            greet(member, now: now, into: &outputs)
        case nil where region != home: return
        case true?, nil:
            if region != home, let usual = relays.roundTrip(to: region) {
                lossyLinks.acknowledged(ticket, from: region, after: roundTrip, usual: usual, now: now)
            }
            relays.measured(roundTrip, to: region)
            if region != 0, roundTrip <= Self.nearRoundTrip, isSearching(among: context.members) { move(to: region, into: &outputs) }
        }
    }

    // MARK: Region detection

    private func isSearching(among members: MemberTable) -> Bool { home == 0 && !hasLeft && members.count > Self.searchingMembers }

    /// Founds a new region if all existing ones are far away and it is this node's turn.
    private mutating func foundRegion(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        let named = map.regions.filter { $0.name != 0 }
        guard map.ownIndex < Self.founders || named.count >= Self.foundedLimit else {
            foundingSince = nil
            return
        }
        scheduleRefresh(at: now + Self.foundingPause, into: &outputs)
        guard let since = foundingSince else {
            foundingSince = now
            return
        }
        guard now - since >= Self.foundingPause else { return }
        let measured = named.compactMap { region in relays.roundTrip(to: region.name).map { ($0, region.name) } }
        // Unresponsive gateways delay the decision only briefly.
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
