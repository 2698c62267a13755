/// What a node knows of and has not on its disk, at one moment.
package struct Lack: Hashable, Sendable {
    /// From the lowest to the highest version that is missing, of each actor of which any is.
    package var spans = SortedDictionary<ActorID, ClosedRange<UInt64>>()
    /// How many versions that is, or how many a peer was found to have for this node, if that is more. Saturates.
    package var versions: UInt64 = 0
    /// Chunks that were ever put into the queue before the store, and those of them that have left it.
    package var queued: UInt64 = 0
    package var stored: UInt64 = 0
    /// Since when sync has been fetching, or keeping back, what is not here yet.
    package var fetchingSince: Instant?

    package init() {}
}

extension Node {
    /// Costs as much as there are actors with gaps.
    package var lack: Lack {
        var lack = Lack()
        (lack.queued, lack.stored) = (intake.taken, intake.answeredFor)
        let actors = sync.absent.doubtfulActors(beside: ledger)
        let absent = sync.absent.believing(actors.compactMap { membership.member($0) })
        for actor in actors {
            let missing = absent.missing(ledger[actor] ?? LedgerEntry(), of: actor)
            guard let first = missing.ranges.first, let last = missing.ranges.last else { continue }
            lack.spans[actor] = first.lowerBound...last.upperBound
            lack.versions += min(missing.count, .max - lack.versions)
        }
        if !sync.catchUp.isEmpty { lack.fetchingSince = sync.catchUp.since }
        for session in sync.own {
            switch session.state {
            case .requesting(_, let needs), .holding(let needs), .copying(let needs):
                guard !needs.isEmpty || !session.asked.isEmpty else { continue }
                lack.versions = max(lack.versions, needs.versions)
                lack.fetchingSince = min(lack.fetchingSince ?? session.openedAt, session.openedAt)
            case .greeting, .comparing, .learning, .auditing, .finishing: break
            }
        }
        return lack
    }
}
