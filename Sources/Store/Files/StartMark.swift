import PatinaCore

/// Where the version numbers stood when the database was last opened, and when that was.
///
/// A disk snapshot that is rolled back takes the reservation with it, so nothing in the files shows which numbers were used since. Only
/// the clock does. See `docs/internals/storage.md`.
struct StartMark: Hashable, Sendable {
    var floor: UInt64
    /// Nanoseconds since 1970.
    var wall: Int64

    private static let (floorKey, wallKey) = ("start-floor", "start-at")
    /// A longer time since the mark is taken for a wrong clock, which must not use up the numbers.
    private static let longestInterval: Int64 = 4 * 365 * 86_400 * 1_000_000_000
    private static let nanosecondsPerVersion = 1_000_000 / Int64(VersionPlan.versionsPerMillisecond)
    /// The longest skip without a usable clock.
    private static let longestRandomSkip: UInt64 = 1 << 28

    /// Nil if no release that keeps the mark has opened the database.
    static func read(_ connection: Connection) throws(StoreError) -> StartMark? {
        guard let floor = try Bookkeeping.readMeta(connection, floorKey), let wall = try Bookkeeping.readMeta(connection, wallKey) else {
            return nil
        }
        return StartMark(floor: min(UInt64(clamping: floor), Bookkeeping.lastVersion), wall: wall)
    }

    func write(_ connection: Connection) throws(StoreError) {
        try Bookkeeping.writeMeta(connection, Self.floorKey, Int64(clamping: floor))
        try Bookkeeping.writeMeta(connection, Self.wallKey, wall)
    }

    /// A floor above every number that any later state of these files can have used, if the actor wrote no more than
    /// `VersionPlan.versionsPerMillisecond` on average.
    ///
    /// - Parameter used: the highest number that the files know as used.
    static func floor(above used: UInt64, _ facts: VersionPlan.Facts, previous: StartMark?) -> UInt64 {
        let floor = latest(facts, previous).map { $0.floor(above: used, facts) } ?? max(used, VersionPlan.clockFloor(facts))
        return min(floor, max(used, Bookkeeping.lastVersion / 2))
    }

    /// Counting from the newest version, where there is one, spends no numbers on the time in which the node was writing.
    private static func latest(_ facts: VersionPlan.Facts, _ previous: StartMark?) -> StartMark? {
        guard let newest = facts.newest, facts.head > previous?.floor ?? 0 else { return previous }
        return StartMark(floor: facts.head, wall: max(newest, previous?.wall ?? newest))
    }

    private func floor(above used: UInt64, _ facts: VersionPlan.Facts) -> UInt64 {
        let (elapsed, overflow) = facts.wall.subtractingReportingOverflow(wall)
        guard !overflow, (Self.nanosecondsPerVersion...Self.longestInterval).contains(elapsed) else {
            return used + VersionPlan.scatter(actor: facts.actor, generation: facts.generation, wall: facts.wall) % Self.longestRandomSkip
        }
        let distance = UInt64(elapsed / Self.nanosecondsPerVersion)
        // Two starts from the same files must differ even if the reservation is ahead of the clock.
        return (floor + distance > used ? floor : used) + distance
    }
}

extension VersionPlan {
    /// Skips the numbers that may have been used since the files were written.
    mutating func skip(_ facts: Facts, previous: StartMark?) {
        if isFromClock {
            // The floor counts from the newest version already. An actor that had none has advanced since its mark all the same.
            guard let previous, facts.newest == nil else { return }
            floor = max(floor, StartMark.floor(above: facts.head, facts, previous: previous))
        } else if facts.generation > 0 {
            floor = StartMark.floor(above: floor, facts, previous: previous)
        }
    }
}
