import PatinaCore

/// The high-water mark of an actor's version numbers, stored beside the database. No number above `versions` was ever used.
///
/// With `synchronous = normal`, a power loss can undo commits that peers have seen, and a restored backup lacks later versions. The
/// database alone would then reuse their numbers. The mark is therefore raised durably before any higher number is used. See
/// `Sources/Store/storage-format.md`.
struct VersionReservation: Hashable, Sendable {
    var actor: ActorID
    /// The generation that wrote it. It is never lower than the generation in its database.
    var generation: UInt64
    /// No higher version of the actor was used.
    var versions: UInt64

    /// How many versions are reserved by one synced write.
    static let block: UInt64 = 4_096
}

/// The starting point for version numbers and the generation, determined when a database is opened.
struct VersionPlan: Hashable, Sendable {
    /// The highest local version in the database.
    var head: UInt64
    /// Numbers up to this one are not used.
    var floor: UInt64
    /// How often the database was opened, including this time. It is never lower than a generation that peers may have seen.
    var generation: UInt64
    /// The reservation could not be trusted, so the floor is derived from the wall clock.
    var isFromClock: Bool

    /// The inputs of the plan.
    struct Facts {
        var actor: ActorID
        /// The stored generation; 0 in a new database.
        var generation: UInt64
        /// The highest local version in the database.
        var head: UInt64
        /// The timestamp of the newest local version, in nanoseconds since 1970; nil when there is none.
        var newest: Int64?
        /// The database is marked as restored from a backup.
        var isRestored: Bool
        /// The system's clock, in nanoseconds since 1970.
        var wall: Int64
    }

    /// Computes the plan.
    ///
    /// The reservation is trusted when it is intact, belongs to the same actor, and is not older than the database. Otherwise files have
    /// been moved, and only the elapsed time bounds how many numbers were used.
    ///
    /// - Parameter found: nil when there is no file. A file with a damaged slot is not trusted, since that slot may have been the newer
    ///   one.
    init(_ facts: Facts, found: ReservationFile.Content?) {
        let known = found?.record.flatMap { $0.actor == facts.actor ? $0 : nil }
        head = facts.head
        floor = max(facts.head, known?.versions ?? 0)
        generation = max(facts.generation, known?.generation ?? 0) + 1
        let isNew = facts.generation == 0 && !facts.isRestored && (known == nil || found?.isDamaged == false)
        let isVouchedFor = known.map { found?.isDamaged == false && $0.generation >= facts.generation } ?? false
        isFromClock = facts.isRestored || !(isNew || isVouchedFor)
        guard isFromClock else { return }
        floor = max(floor, Self.clockFloor(facts))
        let seconds = max(0, facts.wall - Self.dateNanoseconds) / 1_000_000_000
        generation = max(generation, UInt64(seconds))
    }

    /// The plan without a reservation, as for an in-memory database: it continues from the database's head.
    init(unreserved facts: Facts) {
        head = facts.head
        floor = facts.head
        generation = facts.generation + 1
        isFromClock = false
    }

    /// Raises the generation above the one that the previous process advertised last. A process takes further generations while it runs,
    /// for example when it rejoins or detects its region.
    mutating func exceed(advertised: UInt64) {
        // Change IDs have 31 bits for the generation. Only a forged claim makes a process advertise one that comes near that limit.
        if advertised < 1 << 30 { generation = max(generation, advertised + 1) }
    }

    /// 2025-01-01T00:00:00Z: version numbers from the clock are milliseconds since then.
    static let dateNanoseconds: Int64 = 1_735_689_600_000_000_000
    /// The assumed maximum rate of versions since a backup or a disk snapshot.
    static let versionsPerMillisecond: UInt64 = 16

    /// A clock that is this far behind the newest version has been set back, or belongs to another host.
    private static let clockTolerance: Int64 = 10_000_000_000

    /// A floor above every number used so far, under either of two assumptions: the actor has averaged at most 1,000 versions a second
    /// since 2025, or at most 16,000 a second since the newest stored version. If the clock is behind the data, it uses `leap` instead.
    static func clockFloor(_ facts: Facts) -> UInt64 {
        let byAge = UInt64(max(0, facts.wall - dateNanoseconds) / 1_000_000)
        guard let newest = facts.newest else { return min(byAge, Bookkeeping.lastVersion / 2) }
        guard facts.wall >= newest.subtractingReportingOverflow(clockTolerance).partialValue else {
            return leap(from: facts.head, actor: facts.actor, generation: facts.generation, wall: facts.wall)
        }
        let elapsed = UInt64(max(0, facts.wall - newest) / 1_000_000)
        // The cap keeps a wildly wrong clock from using up all numbers.
        return min(max(byAge, facts.head + elapsed * versionsPerMillisecond), max(facts.head, Bookkeeping.lastVersion / 2))
    }

    /// A number so far above `head` that no actor reaches it in weeks. It differs on each call, so two restores of one backup do not
    /// collide.
    static func leap(from head: UInt64, actor: ActorID, generation: UInt64, wall: Int64) -> UInt64 {
        let distance = Merge.leap + scatter(actor: actor, generation: generation, wall: wall) >> 28
        return min(head + distance, max(head, Bookkeeping.lastVersion / 2))
    }

    /// Stands in for a random number, so that simulated runs repeat.
    static func scatter(actor: ActorID, generation: UInt64, wall: Int64) -> UInt64 {
        var hasher = Fingerprint.Hasher(seed: 0x6C65_6170)
        for word in [actor.high, actor.low, generation, UInt64(bitPattern: wall)] { hasher.combine(word) }
        return hasher.finish().low
    }
}
