import PatinaProtocol

/// What shows whether a node's files were the newest when it started.
package struct DatabasePast: Sendable {
    /// The evidence that they were not.
    package enum Loss: Sendable {
        /// Peers have returned versions of this node that its database lacked.
        case recovered
        /// The same, and an earlier process has already written without them.
        case writtenOver
    }

    /// Changes when the database is restored or copied.
    package var lineage: UInt64 = 0
    /// The process uses the version numbers above this one. It differs between two starts from the same files.
    package var floor: UInt64 = 0
    /// The database has never synced.
    package var isNewMember = false
    /// The actor ID that the database has given up.
    package var formerActor: ActorID?
    /// The node's own versions at the start.
    var versions = IntervalSet()

    package init() {}

    /// The actor has written nothing, and the database has never synced.
    package var isNewActor: Bool { isNewMember && versions.isEmpty }

    /// How many of its own versions between these numbers the node had at the start.
    package func versionCount(above lower: UInt64, upTo upper: UInt64) -> UInt64 {
        lower < upper ? versions.intersection(IntervalSet((lower + 1)...upper)).count : 0
    }

    /// - Parameters:
    ///   - entry: the node's own versions now.
    ///   - unapplied: further ones that have arrived.
    ///   - known: the loss of versions up to this one has been handled.
    func loss(_ entry: LedgerEntry, unapplied: IntervalSet = IntervalSet(), above known: UInt64) -> Loss? {
        var arrived = entry.complete
        arrived.insert(unapplied)
        if let first = arrived.subtracting(versions).subtracting(IntervalSet(0...known)).min, first <= floor {
            return first < versions.max ?? 0 ? .writtenOver : .recovered
        }
        // After a start with a wrong clock, the lost versions may lie above those of this process, which has no long gaps of its own.
        return entry.gaps.ranges.contains { $0.upperBound >= max($0.lowerBound, floor) + Merge.skip } ? .recovered : nil
    }
}

/// How many of its own versions a node had when a process started. If it later has more between the two numbers, peers have returned
/// lost ones.
package struct VersionCount: Hashable, Sendable {
    /// The ranges were last retired at this version, so the loss of earlier ones does not matter.
    package var retiredAt: UInt64
    package var floor: UInt64
    package var count: UInt64

    package init(retiredAt: UInt64, floor: UInt64, count: UInt64) { (self.retiredAt, self.floor, self.count) = (retiredAt, floor, count) }
}
