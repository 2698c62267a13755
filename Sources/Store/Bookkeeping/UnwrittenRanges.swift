import PatinaCore

/// Tracks how far the ranges in `__patina_ledger` lag behind the ledger in memory.
///
/// The lag saves most transactions a page write. On opening, versions beyond the written ranges are derived from their rows in
/// `__patina_versions`. Versions without a row are tracked in `PostponedRanges`.
struct UnwrittenRanges {
    typealias Versions = [(site: Int, versions: IntervalSet)]

    /// The ledger to write, and the database to write it to.
    struct Target {
        let ledger: VersionLedger
        let sites: SiteTable
        let ownSite: Int
        let connection: Connection
    }

    /// The most local versions, and the most versions of all other actors together, that may lie beyond the written ranges.
    static var ownVersionLimit: Int { 512 }
    static var foundByRowLimit: Int { 512 }

    /// The versions in the ledger that cannot be derived from the database yet.
    var postponed = PostponedRanges() {
        didSet { notes.note(postponed) }
    }
    let notes = LedgerNotes()
    /// The number of local versions since the local ranges were last written.
    var ownVersions = Self.ownVersionLimit
    /// The end of the last written range of each remote site. A site beyond the array has none.
    private var ends: [UInt64] = []
    /// An upper bound on the number of remote versions beyond those ends.
    private(set) var foundByRow = 0

    /// How far the ranges are written. It is saved before a transaction and restored after a rollback.
    var progress: (ends: [UInt64], foundByRow: Int) {
        get { (ends, foundByRow) }
        set { (ends, foundByRow) = newValue }
    }

    /// Reads the ledger, and determines how far the ranges lag behind it.
    mutating func reload(_ connection: Connection, _ sites: SiteTable, ownSite: Int) throws(StoreError) -> VersionLedger {
        // Whatever the last run left unwritten is written with the next transaction.
        invalidateOwnRanges()
        var ledger = try VersionLedger(connection, sites)
        ends = try Bookkeeping.readWrittenEnds(connection, sites: sites.count)
        var count: UInt64 = 0
        for (site, actor) in sites.actors.enumerated() where site != ownSite {
            guard let entry = ledger[actor] else { continue }
            let end = end(of: site)
            count += max(entry.contiguous, end) - end
            // The rest of a partly written range is derived from rows.
            for range in entry.beyond.ranges where range.upperBound > end { count += range.upperBound - max(range.lowerBound - 1, end) }
        }
        foundByRow = Int(clamping: count)
        for (site, versions) in postponed.sites {
            for range in versions.ranges { ledger.apply(.completed(sites.actors[site], versions: range)) }
        }
        return ledger
    }

    /// Called after the rollback of a transaction that may have written the local ranges.
    mutating func invalidateOwnRanges() { ownVersions = Self.ownVersionLimit }

    // MARK: Leaving ranges unwritten

    /// True when the ranges of these versions, which all have rows, need not be written yet. That requires that they lie beyond the written
    /// ranges (as `Bookkeeping.readComplete` expects), that the limit is not exceeded, and that nothing is postponed.
    func areFoundByRows(_ completed: Versions) -> Bool {
        guard postponed.isEmpty else { return false }
        var count = foundByRow
        for (site, versions) in completed {
            guard let first = versions.ranges.first?.lowerBound, first > end(of: site) else { return false }
            for range in versions.ranges { count += Int(clamping: range.upperBound - range.lowerBound + 1) }
            if count > Self.foundByRowLimit { return false }
        }
        return true
    }

    /// Counts versions whose ranges are not written.
    mutating func leaveToRows(_ completed: Versions) {
        for (_, versions) in completed {
            for range in versions.ranges { foundByRow += Int(clamping: range.upperBound - range.lowerBound + 1) }
        }
    }

    // MARK: Writing, within a transaction

    /// Writes the ranges that contain these complete versions.
    mutating func write(_ completed: Versions, _ target: Target) throws(StoreError) {
        for (site, versions) in completed {
            guard let entry = target.ledger[target.sites.actors[site]] else { continue }
            // Ranges may lag behind only until a range beyond them is written.
            var end = UInt64.max
            if site == target.ownSite {
                try writeOwn(target)
            } else {
                end = self.end(of: site)
                if let last = versions.max, last > end { try writePastEnd(of: site, entry, target.connection) }
            }
            var written: UInt64 = 0
            for range in versions.ranges where range.upperBound > written && range.upperBound <= end {
                let whole = entry.completeRange(holding: range.upperBound)
                try Bookkeeping.writeRange(target.connection, site: site, whole)
                written = whole.upperBound
            }
        }
    }

    /// Writes the complete ranges of the local actor.
    mutating func writeOwn(_ target: Target) throws(StoreError) {
        guard ownVersions > 0, let entry = target.ledger[target.sites.actors[target.ownSite]] else { return }
        for range in entry.complete.ranges { try Bookkeeping.writeRange(target.connection, site: target.ownSite, range) }
        ownVersions = 0
    }

    /// Writes the unwritten ranges of all other actors.
    mutating func writeFoundByRows(_ target: Target) throws(StoreError) {
        for (site, actor) in target.sites.actors.enumerated() where site != target.ownSite {
            if let entry = target.ledger[actor] { try writePastEnd(of: site, entry, target.connection) }
        }
        foundByRow = 0
    }

    private mutating func writePastEnd(of site: Int, _ entry: LedgerEntry, _ connection: Connection) throws(StoreError) {
        let end = end(of: site)
        var last = end
        if entry.contiguous > end {
            try Bookkeeping.writeRange(connection, site: site, 1...entry.contiguous)
            last = entry.contiguous
        }
        for range in entry.beyond.ranges where range.upperBound > end {
            try Bookkeeping.writeRange(connection, site: site, range)
            last = range.upperBound
        }
        if site >= ends.count { ends += Array(repeating: 0, count: site + 1 - ends.count) }
        ends[site] = last
    }

    private func end(of site: Int) -> UInt64 { site < ends.count ? ends[site] : 0 }
}

extension LedgerEntry {
    /// The range of complete versions that contains the given complete version.
    func completeRange(holding version: UInt64) -> ClosedRange<UInt64> {
        if version <= contiguous { return 1...contiguous }
        guard let range = beyond.ranges.first(where: { $0.contains(version) }) else {
            preconditionFailure("version \(version) is complete")
        }
        return range
    }
}
