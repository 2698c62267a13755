/// Decides where and how often a node announces itself to addresses that it is not in contact with. Announcements are how a node joins
/// the cluster, and how the two sides of a healed partition find each other.
///
/// The candidates are the bootstrap addresses, the members persisted by an earlier run, and members that are down.
struct Discovery: Sendable {
    /// About this many members of a large cluster announce themselves to the same silent address in one period.
    private static let announcers = 8

    private(set) var bootstrap: [Address]
    /// Members persisted by an earlier run. They are dropped once they are seen in this run.
    private var persisted: [MemberRecord]
    /// Announcements since this node last knew another member.
    private var attempts = 0
    /// How often the backoff was cut short. Each time makes the pending timer stale.
    private(set) var backoffResets: UInt64 = 0
    /// How often a node with peers chose a silent address, since the start or since the last new bootstrap address.
    private(set) var searches = 0
    private var startedAt = Instant.zero

    init(bootstrap: [Address], persisted: [MemberRecord]) {
        self.bootstrap = bootstrap
        self.persisted = persisted
    }

    /// Called on a start and on a rejoin.
    mutating func start(now: Instant) { (startedAt, searches, attempts) = (now, 0, 0) }

    mutating func replaceBootstrap(with addresses: [Address]) {
        if !Set(addresses).isSubset(of: bootstrap) { searches = 0 }
        bootstrap = addresses
    }

    /// The persisted members that have not been seen in this run.
    func unheard(among members: MemberTable) -> [MemberRecord] { persisted.filter { members.place(of: $0.actor) == nil } }

    /// Stops looking for the persisted members once this run has lasted for `age`.
    mutating func forgetPersisted(after age: Duration, now: Instant) { if now - startedAt >= age { persisted.removeAll() } }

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
        return random.duration(in: retry / 2...retry * 3 / 2)
    }

    /// Restarts the backoff if it has grown long, and returns whether it did.
    mutating func resetBackoff() -> Bool {
        guard attempts > 2 else { return false }
        attempts = 1
        backoffResets += 1
        return true
    }

    // MARK: Announcement targets

    /// The addresses for one announcement. A node without peers picks up to `fanout` bootstrap addresses and as many persisted members;
    /// any other node picks one of each. Both may add one member that is down.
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
            Self.sample(persisted.map(\.address), count, except: own, into: &addresses, random: &random)
        }
        addresses.removeAll(where: isPresent)
        if !isAlone, !addresses.isEmpty {
            // All members may share these addresses, so a large cluster backs off. This node may also be the only one that knows an
            // address, so the backoff grows only with its own attempts.
            searches += 1
            if isLarge, searches > Self.announcers, random.below(min(searches, members.count)) >= Self.announcers { addresses = [] }
        }
        // If a whole large cluster announced itself to its one down member, a member that was merely slow would get hundreds of packets
        // per second and never recover.
        if let place = random.element(of: members.departed), members[place].state == .down,
            !isLarge || random.below(members.count) < Self.announcers * members.departed.count
        {
            let address = members[place].record.address
            if !addresses.contains(address), !isPresent(address) { addresses.append(address) }
        }
        return addresses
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
