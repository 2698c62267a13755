/// The versions that arrived in a group which the store could not commit, because a version that may have overwritten them is not applied.
///
/// Nothing of them is stored. This record only keeps sessions from fetching them again in vain, and tells the operator why rows are old.
struct WithheldVersions: Sendable {
    /// A set with more ranges becomes one range, from its first version to its last.
    private static let rangeLimit = 1_024
    /// How long the versions count as missing after the last member that offered them went down.
    private static let holderTimeout = Duration.seconds(30)

    private(set) var all = VersionSets()
    /// Those that are not empty. Readers miss their rows.
    private(set) var withRows = VersionSets()
    /// Since when `withRows` has had versions.
    private(set) var since: Instant?
    /// The last peer that offered some of them, and when it was last up.
    private var holder: ActorID?
    private var seenAt = Instant.zero

    var isEmpty: Bool { all.isEmpty }

    /// Returns true when one of the versions was not withheld before.
    mutating func add(_ versions: IntervalSet, of actor: ActorID, haveRows: Bool, now: Instant) -> Bool {
        guard !versions.isEmpty else { return false }
        seenAt = now
        if haveRows {
            Self.add(versions, of: actor, to: &withRows)
            since = since ?? now
        }
        guard !versions.ranges.allSatisfy((all[actor] ?? IntervalSet()).contains) else { return false }
        Self.add(versions, of: actor, to: &all)
        return true
    }

    private static func add(_ versions: IntervalSet, of actor: ActorID, to sets: inout VersionSets) {
        sets.insert(versions, of: actor)
        if let set = sets[actor], set.ranges.count > rangeLimit, let first = set.min, let last = set.max {
            sets[actor] = IntervalSet(first...last)
        }
    }

    mutating func compared(with state: PeerState, of peer: ActorID, now: Instant) {
        if all.contains(where: { !state.complete(of: $0.key).intersection($0.value).isEmpty }) {
            (holder, seenAt) = (peer, now)
        } else if holder == peer {
            holder = nil
        }
    }

    /// Forgets the versions that have reached the disk.
    mutating func prune(_ ledger: VersionLedger) {
        func lacking(_ sets: VersionSets) -> VersionSets {
            var rest = VersionSets()
            for (actor, versions) in sets { Self.add(ledger.lacking(versions, of: actor), of: actor, to: &rest) }
            return rest
        }
        (all, withRows) = (lacking(all), lacking(withRows))
        if withRows.isEmpty { since = nil }
    }

    /// Whether no live member is known to have any of the versions.
    mutating func areGone(among members: MemberTable, now: Instant) -> Bool {
        if let holder, members.member(holder) != nil { seenAt = now }
        return now - seenAt >= Self.holderTimeout
    }
}
