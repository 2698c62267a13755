/// Decides where and how often a node announces itself to addresses that it is not in contact with. Announcements are how a node joins
/// the cluster, and how the two sides of a healed partition find each other.
///
/// The candidates are the bootstrap addresses, the members persisted by an earlier run, and members that are down.
struct Discovery: Sendable {
    /// About this many members of a large cluster announce themselves to the same silent address in one period.
    private static let announcers = 8
    /// The maximum number of persisted members that one announcement goes to, unless the fan-out is higher.
    private static let persistedFanout = 8
    /// Ranges of `MemberTimes.likelyAlive`. Each gets its own announcement, so the likely members are tried equally often however many
    /// others are down.
    private static let tiers: [Range<Int>] = [0..<4, 4..<32, 32..<Int.max]

    private(set) var bootstrap: [Address]
    /// Members persisted by an earlier run. They are dropped once they are seen in this run.
    private(set) var persisted: [MemberRecord]
    /// Whether an earlier run had peers. Stays true when they are forgotten.
    private let hadPeers: Bool
    /// This node's address in that run. If the node is a clone, its original is there.
    private let formerAddress: Address?
    /// Announcements since this node last knew another member.
    private var attempts = 0
    /// How often the backoff was cut short. Each time makes the pending timer stale.
    private(set) var backoffResets: UInt64 = 0
    /// How often a node with peers chose a silent address, since the start or since the last new bootstrap address.
    private(set) var searches = 0
    private var startedAt = Instant.zero
    /// The members that were asked for the list because they contacted this node.
    private var contacts: [Address] = []

    /// - Parameter known: the members of the previous run, this node included.
    init(bootstrap: [Address], known: [MemberRecord], own: MemberRecord) {
        self.bootstrap = bootstrap
        persisted = known.filter { $0.actor != own.actor && $0.address != own.address }
        hadPeers = known.contains { $0.actor != own.actor }
        formerAddress = hadPeers ? known.first { $0.actor == own.actor && $0.address != own.address }?.address : nil
    }

    /// Called on a start and on a rejoin.
    mutating func start(now: Instant) { (startedAt, searches, attempts, contacts) = (now, 0, 0, []) }

    /// Returns false if the address has been asked already, or `limit` addresses have.
    mutating func addContact(_ address: Address, limit: Int) -> Bool {
        guard contacts.count < limit, !contacts.contains(address) else { return false }
        contacts.append(address)
        return true
    }

    mutating func replaceBootstrap(with addresses: [Address]) {
        if !Set(addresses).isSubset(of: bootstrap) { searches = 0 }
        bootstrap = addresses
    }

    /// The persisted members that have not been seen in this run.
    func unheard(among members: MemberTable) -> [MemberRecord] { persisted.filter { members.place(of: $0.actor) == nil } }

    /// True for the members of this run and of the previous one.
    func remembers(_ actor: ActorID, among members: MemberTable) -> Bool {
        members.place(of: actor) != nil || persisted.contains { $0.actor == actor }
    }

    /// True while a node that has never had a peer can still expect a response from a bootstrap address.
    func awaitsBootstrap(_ timeout: Duration, _ members: MemberTable, _ now: Instant) -> Bool {
        let own = members[MemberTable.own].record.address
        return now - startedAt < timeout && members.remembered == 1 && persisted.isEmpty && bootstrap.contains { $0 != own }
    }

    /// Stops looking for the persisted members once this run has lasted for `age`.
    mutating func forgetPersisted(after age: Duration, now: Instant) { if now - startedAt >= age { persisted.removeAll() } }

    mutating func forgetPersisted(_ actors: Set<ActorID>) { persisted.removeAll { actors.contains($0.actor) } }

    // MARK: Announcement timing

    /// The time until the next announcement. A node that has never seen a peer retries with exponential backoff.
    mutating func nextDelay(hasSeenPeers: Bool, _ configuration: MembershipConfiguration, random: inout Random) -> Duration {
        let regular = random.duration(in: configuration.announceFloor...configuration.announceCap)
        guard !hasSeenPeers else {
            attempts = 0
            return regular
        }
        let retry = min(configuration.joinRetryFloor * (1 << min(attempts, 20)), configuration.joinRetryCap)
        attempts += 1
        let delay = random.duration(in: retry / 2...retry * 3 / 2)
        // The members of its previous run may have forgotten this node, so that only it can heal a partition.
        return hadPeers ? min(delay, regular) : delay
    }

    /// Restarts the backoff if it has grown long, and returns whether it did.
    mutating func resetBackoff() -> Bool {
        guard attempts > 2 else { return false }
        attempts = 1
        backoffResets += 1
        return true
    }

    // MARK: Announcement targets

    /// The bootstrap addresses and persisted members for one announcement. A node without peers picks up to `fanout` of each, and any other
    /// node one. Unless the cluster is large, it picks up to a quarter of the persisted members, because most of them may be gone.
    mutating func targets(among members: MemberTable, fanout: Int, isLarge: Bool, random: inout Random) -> [Address] {
        func isPresent(_ address: Address) -> Bool { members.contains { $0.address == address } }
        let own = members[MemberTable.own].record.address
        let isAlone = members.count == 1
        let count = isAlone ? fanout : 1
        var addresses: [Address] = []
        Self.sample(bootstrap, count, except: own, into: &addresses, random: &random)
        // The first attempt uses only the bootstrap addresses, because they are the operator's current choice.
        if !isAlone || attempts > 0 || bootstrap.isEmpty {
            if !persisted.isEmpty { persisted.removeAll { members.place(of: $0.actor) != nil } }
            let share = isLarge ? 0 : min((persisted.count + 3) / 4, Self.persistedFanout)
            Self.sample(persisted.map(\.address), max(count, share), except: own, into: &addresses, random: &random)
            if isAlone, let formerAddress, !addresses.contains(formerAddress) { addresses.append(formerAddress) }
        }
        addresses.removeAll(where: isPresent)
        if !isAlone, !addresses.isEmpty {
            // All members may share these addresses, so a large cluster backs off. This node may also be the only one that knows an
            // address, so the backoff grows only with its own attempts.
            searches += 1
            if isLarge, searches > Self.announcers, random.below(min(searches, members.count)) >= Self.announcers { addresses = [] }
        }
        return addresses
    }

    /// The down members for one announcement: one of each tier. A member of a large cluster picks at most one.
    ///
    /// - Parameter ranking: computes `MemberTimes.likelyAlive`, which takes time in proportion to the table.
    static func downTargets(among members: MemberTable, isLarge: Bool, random: inout Random, ranking: () -> [MemberTable.Place])
        -> [Address]
    {
        guard !members.departed.isEmpty else { return [] }
        // If a whole large cluster announced itself to its one down member, a member that was merely slow would get hundreds of packets
        // per second and never recover. So the members divide up by lot, with at most `announcers` for each down member.
        var lot = isLarge ? random.below(members.count) : 0
        guard lot < announcers * members.departed.count else { return [] }
        let ranked = ranking()
        let groups = tiers.map { ranked[$0.clamped(to: ranked.indices)] }.filter { !$0.isEmpty }
        guard isLarge else { return groups.compactMap { random.element(of: $0) }.map { members[$0].record.address } }
        var unassigned = members.count
        for (index, group) in groups.enumerated() {
            let share = min(announcers * group.count, unassigned / (groups.count - index))
            if lot < share, let place = random.element(of: group) { return [members[place].record.address] }
            (lot, unassigned) = (lot - share, unassigned - share)
        }
        return []
    }

    /// Appends up to `count` distinct candidates that are not in `addresses` yet.
    private static func sample(
        _ candidates: [Address], _ count: Int, except own: Address, into addresses: inout [Address], random: inout Random
    ) {
        var rest = candidates
        var wanted = count
        while wanted > 0, !rest.isEmpty {
            let address = rest.remove(at: random.below(rest.count))
            guard address != own, !addresses.contains(address) else { continue }
            addresses.append(address)
            wanted -= 1
        }
    }
}
