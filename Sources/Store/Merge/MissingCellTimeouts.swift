import PatinaCore

/// Limits how long versions wait for cells that their sender had dropped but this node needs.
///
/// Normally a node that has kept the column completes such a version. If all nodes have dropped and recreated it, none can, so the version
/// is accepted as it is after a timeout. The timeout applies to each version separately, because other nodes may still be able to complete
/// later ones.
struct MissingCellTimeouts {
    /// How long a version waits for its cells, and how long a timed-out version is then accepted without waiting, in nanoseconds.
    static let timeout: Int64 = 30_000_000_000
    static let graceTime: Int64 = 600_000_000_000
    /// Versions that are first seen within this many nanoseconds time out together.
    private static let step: Int64 = 5_000_000_000
    /// The most pairs of name and actor that are tracked. Beyond that, all timeouts restart.
    private static let originLimit = 65_536
    /// The most ranges in a set of versions. Beyond that, they are merged into one.
    private static let rangeLimit = 1_024

    private struct Origin: Hashable {
        var name: DroppedName
        var actor: ActorID
    }

    private struct Waits {
        /// The versions that lack the name, grouped by when they were first seen, oldest first.
        var waiting: [(since: Int64, versions: IntervalSet)] = []
        /// The versions that have timed out, and when that record expires.
        var lost = IntervalSet()
        var lostUntil: Int64 = 0
    }

    private var waits: [Origin: Waits] = [:]
    /// A timeout has occurred since this flag was last taken.
    private var hasTimedOut = false

    /// Whether a version should still wait for its cells of `name`.
    mutating func isWanted(_ name: DroppedName, for id: ChunkID, now: Int64) -> Bool {
        let origin = Origin(name: name, actor: id.actor)
        var known = waits[origin] ?? Waits()
        // The timeouts restart when the clock was set back.
        if let last = known.waiting.last, now < last.since { known = Waits() }
        if now >= known.lostUntil { known.lost = IntervalSet() }
        while let first = known.waiting.first, now - first.since >= Self.timeout {
            known.lost.insert(first.versions)
            Self.bound(&known.lost)
            known.lostUntil = now + Self.graceTime
            known.waiting.removeFirst()
            hasTimedOut = true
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

    var isEmpty: Bool { waits.isEmpty }

    /// Whether the version's timeout for `name` is running or has expired.
    func hasStarted(_ name: DroppedName, for id: ChunkID) -> Bool {
        guard let known = waits[Origin(name: name, actor: id.actor)] else { return false }
        return known.lost.contains(id.version) || known.waiting.contains { $0.versions.contains(id.version) }
    }

    private static func bound(_ versions: inout IntervalSet) {
        guard versions.ranges.count > rangeLimit, let first = versions.ranges.first, let last = versions.ranges.last else { return }
        versions.insert(first.lowerBound...last.upperBound)
    }

    mutating func takeTimeout() -> Bool {
        defer { hasTimedOut = false }
        return hasTimedOut
    }
}
