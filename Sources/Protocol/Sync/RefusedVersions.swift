/// Versions that the store here did not take. Those that lack a table or column here are not asked for until the schema changes. Others
/// are asked for again after ever longer pauses, whatever else comes meanwhile: nothing about them changes until somebody makes room.
struct RefusedVersions: Sendable {
    private struct Refusal: Sendable {
        /// Refused since the last pause ended, and in the time before that.
        var versions = IntervalSet()
        var former = IntervalSet()
        var pause: Duration
        var since: Instant
        var hasGrown = false

        var end: Instant { since + pause }
    }

    private static let firstPause = Duration.seconds(1)
    private static let longestPause = Duration.seconds(300)
    /// Of one actor; the oldest are asked for again sooner.
    private static let rangeLimit = 1_024
    private static let actorLimit = 1_024

    private var refusals: [ActorID: Refusal] = [:]
    /// Versions that do not fit the schema. What lies between two of them may be in here as well, where it is complete.
    private(set) var unfitting: [ActorID: IntervalSet] = [:]

    /// A version was refused, perhaps again.
    mutating func add(_ actor: ActorID, _ version: UInt64, now: Instant) {
        guard refusals[actor] != nil || refusals.count < Self.actorLimit else { return }
        var refusal = refusals[actor] ?? Refusal(pause: Self.firstPause, since: now)
        if now >= refusal.end {
            if !refusal.hasGrown { refusal.pause = Self.firstPause }
            refusal = Refusal(former: refusal.versions, pause: refusal.pause, since: now)
        }
        if !refusal.hasGrown, refusal.former.contains(version) {
            refusal.hasGrown = true
            refusal.pause = min(refusal.pause * 2, Self.longestPause)
        }
        refusal.versions.insert(version...version)
        if refusal.versions.ranges.count > Self.rangeLimit { refusal.versions.remove(refusal.versions.ranges[0]) }
        refusals[actor] = refusal
    }

    /// A version was refused because the schema lacks something.
    ///
    /// - Parameter entry: what is known of the actor. Where others of its versions are merged all the time, the refused ones are single
    ///   numbers; they are one range as long as all between them is here.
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

    /// These versions may be requested at once.
    mutating func forget(_ versions: IntervalSet, of actor: ActorID) {
        refusals[actor]?.versions.remove(versions)
        unfitting[actor]?.remove(versions)
        if refusals[actor]?.versions.isEmpty == true { refusals[actor] = nil }
        if unfitting[actor]?.isEmpty == true { unfitting[actor] = nil }
    }

    /// The schema is another one: everything may fit now.
    mutating func schemaChanged() { unfitting = [:] }

    /// What is not to be asked for now.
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
