/// Finds the missing versions that can no longer arrive: their writer is gone or has lost them, and no present member offers
/// them.
///
/// They are written off in `AbsentVersions`, so they stop counting as missing. The ledger does not change, and sync still fetches them if a
/// member that has them returns.
struct LostVersions: Sendable {
    /// How long nothing of an absent writer must have arrived. A peer with something new is synced with several times within this period.
    static let timeout = Duration.seconds(15)
    /// The maximum number of writers in `stranded`. The versions of further ones are not reported.
    static let strandedLimit = 1_024

    private struct Watch: Sendable {
        var versions: IntervalSet
        /// Changes when something arrives that may complete the versions.
        var progress: UInt64
        var since: Instant
    }

    /// Versions that are known to exist although the ledger does not show it, because it cannot tell a gap from a skipped number.
    private var stranded = VersionSets()
    private var watches = SortedDictionary<ActorID, Watch>()

    /// When the next watch ends; nil if there is none.
    var deadline: Instant? { watches.values.map { $0.since + Self.timeout }.min() }

    /// Records versions that a member had when it departed.
    mutating func strand(_ versions: IntervalSet, of actor: ActorID) {
        if stranded.count < Self.strandedLimit || stranded[actor] != nil { stranded.insert(versions, of: actor) }
    }

    /// Whether a gap is so long that its numbers must have been skipped. A clone may have used the first numbers of a leap.
    static func isLeap(_ gap: ClosedRange<UInt64>) -> Bool { gap.upperBound - gap.lowerBound >= Merge.leap / 2 }

    /// The writers that `review` must be called for, in ascending order.
    func writers(_ absent: AbsentVersions, _ ledger: VersionLedger) -> [ActorID] {
        Set(absent.uncertainActors(beside: ledger) + absent.writtenOff.keys + stranded.keys + watches.keys).sorted()
    }

    /// Like `review`, for a writer that is present. It has all that its current process wrote, but it may have returned from a backup
    /// without the versions that an earlier process left unfinished, or that this node has failed to store.
    ///
    /// - Parameters:
    ///   - floor: the current process uses the numbers above this one.
    ///   - isOwn: the writer is this node. It also misses each of its versions that a peer once offered, such as those of a clone.
    mutating func review(
        present actor: ActorID, floor: UInt64, isOwn: Bool, offered: IntervalSet, canJudge: Bool, _ absent: inout AbsentVersions,
        _ ledger: VersionLedger, now: Instant
    ) -> IntervalSet {
        stranded[actor] = nil
        let entry = ledger[actor] ?? LedgerEntry()
        let writtenOff = absent.writtenOff[actor] ?? IntervalSet()
        var suspects = entry.unfinished.intersection(IntervalSet(0...floor))
        // A clone that has since taken another identity may have used numbers above the floor.
        suspects.insert(absent.unstoredAndShared(entry, of: actor))
        if isOwn {
            suspects.insert(absent.missing(entry, of: actor))
            suspects.insert(entry.lacking(writtenOff))
        }
        suspects.remove(offered)
        var lost = suspects.intersection(writtenOff)
        var received: UInt64 = 0
        for (version, partial) in entry.partials where version <= floor { received &+= partial.received.count }
        let found = watch(canJudge ? suspects.subtracting(lost) : IntervalSet(), of: actor, progress: received, now: now)
        lost.insert(found)
        absent.writeOff(lost, of: actor)
        return found
    }

    /// Updates the versions that are written off for an absent writer, and returns those that are new among them, except for leaps.
    ///
    /// - Parameters:
    ///   - missing: what counts as missing now.
    ///   - offered: what present members have offered.
    ///   - canJudge: false if the node cannot know what the other members have.
    mutating func review(
        _ actor: ActorID, missing: IntervalSet, offered: IntervalSet, canJudge: Bool, _ absent: inout AbsentVersions,
        _ ledger: VersionLedger, now: Instant
    ) -> IntervalSet {
        let entry = ledger[actor] ?? LedgerEntry()
        var lost = entry.lacking(absent.writtenOff[actor] ?? IntervalSet()).subtracting(offered)
        let known = entry.lacking(stranded[actor] ?? IntervalSet()).subtracting(lost)
        stranded[actor] = known.isEmpty ? nil : known
        var suspects = entry.lacking(missing)
        suspects.insert(known)
        suspects.insert(entry.unfinished)
        suspects = suspects.subtracting(offered).subtracting(lost)
        let found = watch(canJudge ? suspects : IntervalSet(), of: actor, progress: ledger.digest(of: actor), now: now)
        lost.insert(found)
        absent.writeOff(lost, of: actor)
        var reported = found
        for gap in found.ranges where Self.isLeap(gap) { reported.remove(gap) }
        reported.insert(found.intersection(known))
        reported.insert(found.intersection(entry.unfinished))
        return reported
    }

    /// Returns the versions once neither they nor `progress` have changed for `timeout`.
    private mutating func watch(_ versions: IntervalSet, of actor: ActorID, progress: UInt64, now: Instant) -> IntervalSet {
        guard let watch = watches[actor], watch.versions == versions, watch.progress == progress else {
            watches[actor] = versions.isEmpty ? nil : Watch(versions: versions, progress: progress, since: now)
            return IntervalSet()
        }
        guard now - watch.since >= Self.timeout else { return IntervalSet() }
        watches[actor] = nil
        return versions
    }
}
