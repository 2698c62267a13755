/// Decides when a version that the store refused is requested again. A version that needs a missing table or column waits until the schema
/// changes. Any other is retried with exponential backoff, which other progress does not reset, because it stays refused until an operator
/// removes the cause.
struct RefusedVersions: Sendable {
    private struct Refusal: Sendable {
        /// The versions refused since the last pause ended, and those refused in the period before.
        var versions = IntervalSet()
        var previous = IntervalSet()
        var pause: Duration
        var since: Instant
        var hasGrown = false

        var end: Instant { since + pause }
    }

    private static let firstPause = Duration.seconds(1)
    private static let longestPause = Duration.seconds(300)
    /// The maximum number of ranges per actor. Beyond it, the oldest are retried early.
    private static let rangeLimit = 1_024
    private static let actorLimit = 1_024

    private var refusals: [ActorID: Refusal] = [:]
    /// The versions that do not fit the schema. Complete versions between two of them may be included too.
    private(set) var unfitting: [ActorID: IntervalSet] = [:]

    /// Records that a version was refused, possibly not for the first time.
    mutating func add(_ actor: ActorID, _ version: UInt64, now: Instant) {
        if refusals[actor] == nil, refusals.count >= Self.actorLimit {
            // Writers whose pause has ended make room, or those that are long gone would fill the table.
            // unordered: the result has no order either.
            refusals = refusals.filter { now < $0.value.end }
            guard refusals.count < Self.actorLimit else { return }
        }
        var refusal = refusals[actor] ?? Refusal(pause: Self.firstPause, since: now)
        if now >= refusal.end {
            if !refusal.hasGrown { refusal.pause = Self.firstPause }
            refusal = Refusal(previous: refusal.versions, pause: refusal.pause, since: now)
        }
        if !refusal.hasGrown, refusal.previous.contains(version) {
            refusal.hasGrown = true
            refusal.pause = min(refusal.pause * 2, Self.longestPause)
        }
        refusal.versions.insert(version...version)
        if refusal.versions.ranges.count > Self.rangeLimit { refusal.versions.remove(refusal.versions.ranges[0]) }
        refusals[actor] = refusal
    }

    /// Records that a version was refused because the schema lacks a table or column.
    ///
    /// - Parameter entry: the actor's ledger entry. If its other versions keep being merged, the refused ones are isolated numbers. They
    ///   are coalesced into one range when all versions between them are complete.
    mutating func add(unfitting version: UInt64, of actor: ActorID, beside entry: LedgerEntry?) {
        guard unfitting[actor] != nil || unfitting.count < Self.actorLimit else { return }
        var versions = unfitting[actor] ?? IntervalSet()
        versions.insert(version)
        if versions.ranges.count > Self.rangeLimit {
            for (left, right) in zip(versions.ranges, versions.ranges.dropFirst()) {
                let between = (left.upperBound + 1)...(right.lowerBound - 1)
                if entry?.incomplete(in: between).isEmpty ?? false { versions.insert(between) }
            }
            if versions.ranges.count > Self.rangeLimit { versions.remove(versions.ranges[0]) }
        }
        unfitting[actor] = versions
    }

    /// Allows these versions to be requested immediately.
    mutating func forget(_ versions: IntervalSet, of actor: ActorID) {
        refusals[actor]?.versions.remove(versions)
        unfitting[actor]?.remove(versions)
        if refusals[actor]?.versions.isEmpty == true { refusals[actor] = nil }
        if unfitting[actor]?.isEmpty == true { unfitting[actor] = nil }
    }

    /// The schema has changed, so any version may fit now.
    mutating func schemaChanged() { unfitting = [:] }

    /// The versions that must not be requested now.
    func resting(at now: Instant) -> [ActorID: IntervalSet] {
        // unordered: the result has no order either.
        let paused = refusals.isEmpty ? [:] : refusals.filter { now < $0.value.end }.mapValues(\.versions)
        return paused.merging(unfitting) { left, right in
            var both = left
            both.insert(right)
            return both
        }
    }
}
