import PatinaCore

/// What other nodes have dropped, and is wanted here. Whoever has kept it completes the versions that lack it. Where nobody has, because
/// all have dropped it and made it anew, they would wait for ever: so after a while they are taken as they are.
///
/// Only those that have waited: what an actor writes later, or wrote while it was cut off, has somebody who can complete it.
struct LackedNames {
    /// Nanoseconds that versions wait for somebody who has their cells, and for which nobody is asked again once they have waited in vain.
    static let patience: Int64 = 30_000_000_000
    static let resignation: Int64 = 600_000_000_000
    /// Versions that are first seen within so many nanoseconds wait together.
    private static let step: Int64 = 5_000_000_000
    /// Names times actors that are remembered. Beyond that all begin to wait anew.
    private static let originLimit = 65_536
    /// Ranges of versions in a set. Beyond that it is one range from the first to the last.
    private static let rangeLimit = 1_024

    private struct Origin: Hashable {
        var name: DroppedName
        var actor: ActorID
    }

    private struct Waits {
        /// The versions that lack the name, by when they were first seen; the oldest first.
        var waiting: [(since: Int64, versions: IntervalSet)] = []
        /// Those that have waited in vain, and until when that counts.
        var lost = IntervalSet()
        var lostUntil: Int64 = 0
    }

    private var waits: [Origin: Waits] = [:]
    /// Some have waited long enough since this was last taken.
    private var hasResigned = false

    /// Whether there is a point in waiting for cells of `name` that a version may lack.
    mutating func isWanted(_ name: DroppedName, for id: ChunkID, now: Int64) -> Bool {
        let origin = Origin(name: name, actor: id.actor)
        var known = waits[origin] ?? Waits()
        // A clock that was set back begins anew.
        if let last = known.waiting.last, now < last.since { known = Waits() }
        if now >= known.lostUntil { known.lost = IntervalSet() }
        while let first = known.waiting.first, now - first.since >= Self.patience {
            known.lost.insert(first.versions)
            Self.bound(&known.lost)
            known.lostUntil = now + Self.resignation
            known.waiting.removeFirst()
            hasResigned = true
        }
        defer {
            if waits.count >= Self.originLimit, waits[origin] == nil { waits = [:] }
            waits[origin] = known
        }
        if known.lost.contains(id.version) { return false }
        if known.waiting.contains(where: { $0.versions.contains(id.version) }) { return true }
        if known.waiting.last.map({ now - $0.since >= Self.step }) ?? true { known.waiting.append((now, IntervalSet())) }
        let last = known.waiting.count - 1
        known.waiting[last].versions.insert(id.version...id.version)
        Self.bound(&known.waiting[last].versions)
        return true
    }

    private static func bound(_ versions: inout IntervalSet) {
        guard versions.ranges.count > rangeLimit, let first = versions.ranges.first, let last = versions.ranges.last else { return }
        versions.insert(first.lowerBound...last.upperBound)
    }

    mutating func takeResignation() -> Bool {
        defer { hasResigned = false }
        return hasResigned
    }
}
