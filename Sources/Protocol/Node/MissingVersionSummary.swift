/// A point-in-time summary of the versions that a node knows about and has not stored. The runtime derives the replication lag from it.
package struct MissingVersionSummary: Hashable, Sendable {
    /// For each actor with missing versions, the range from the lowest to the highest.
    package var spans = SortedDictionary<ActorID, ClosedRange<UInt64>>()
    /// The number of missing versions, or the number that a sync server has offered if that is larger. Saturates.
    package var versions: UInt64 = 0
    /// The total number of chunks that have entered the apply queue, and that have left it.
    package var queued: UInt64 = 0
    package var stored: UInt64 = 0
    /// Since when sync has been fetching or holding back versions.
    package var fetchingSince: Instant?

    package init() {}
}

extension Node {
    /// O(actors with gaps).
    package var lack: MissingVersionSummary {
        var lack = MissingVersionSummary()
        (lack.queued, lack.stored) = (applyQueue.taken, applyQueue.answeredFor)
        let actors = sync.absent.uncertainActors(beside: ledger)
        let absent = sync.absent.believing(actors.compactMap { membership.member($0) })
        for actor in actors {
            let missing = absent.missing(ledger[actor] ?? LedgerEntry(), of: actor)
            guard let first = missing.ranges.first, let last = missing.ranges.last else { continue }
            lack.spans[actor] = first.lowerBound...last.upperBound
            lack.versions += min(missing.count, .max - lack.versions)
        }
        // Versions above this node's heads leave no gaps. They stay missing when a session breaks or nothing arrives at all.
        var known = sync.backlog.missing(from: ledger) { membership.members.member($0) != nil }
        for actor in broadcast.pulls.versions.keys.sorted() { known.append((actor, broadcast.pulls.versions[actor] ?? IntervalSet())) }
        for (actor, versions) in known {
            guard let first = versions.min, let last = versions.max else { continue }
            let span = lack.spans[actor] ?? first...last
            lack.spans[actor] = min(span.lowerBound, first)...max(span.upperBound, last)
            lack.versions = max(lack.versions, versions.count)
        }
        if !sync.catchUp.isEmpty { lack.fetchingSince = sync.catchUp.since }
        for session in sync.own {
            switch session.state {
            case .requesting(_, let needs), .holding(let needs), .receivingSnapshot(let needs):
                guard !needs.isEmpty || !session.asked.isEmpty else { continue }
                lack.versions = max(lack.versions, needs.versions)
                lack.fetchingSince = min(lack.fetchingSince ?? session.openedAt, session.openedAt)
            case .greeting, .comparing, .learning, .auditing, .finishing: break
            }
        }
        return lack
    }
}
