import PatinaCore

/// How far the ranges in `__patina_ledger` lag behind the ledger in memory. They may, because that spares most transactions a page:
/// versions past the written ranges are found by their rows when the database is opened, and those without rows are postponed.
struct UnwrittenRanges {
    typealias Versions = [(site: Int, versions: IntervalSet)]

    /// What is known, and where it is written.
    struct Books {
        let ledger: VersionLedger
        let sites: SiteTable
        let ownSite: Int
        let connection: Connection
    }

    /// So many of our own versions, and of those of all other actors, lie past the written ranges at most.
    static var ownVersionLimit: Int { 512 }
    static var foundByRowLimit: Int { 512 }

    /// What is in the ledger and cannot be told from the database yet.
    var postponed = PostponedRanges() {
        didSet { notes.note(postponed) }
    }
    let notes = LedgerNotes()
    /// Own versions since the range of our own complete versions was last written.
    var ownVersions = Self.ownVersionLimit
    /// The end of the last written range of each other site; a site that is missing has none.
    private var ends: [UInt64] = []
    /// Versions of other actors past those ends, at most.
    private(set) var foundByRow = 0

    /// How far the ranges are written. It is saved before a transaction and restored after a rollback.
    var progress: (ends: [UInt64], foundByRow: Int) {
        get { (ends, foundByRow) }
        set { (ends, foundByRow) = newValue }
    }

    /// Reads the ledger, and finds out how far the ranges lag behind it.
    mutating func reload(_ connection: Connection, _ sites: SiteTable, ownSite: Int) throws(StoreError) -> VersionLedger {
        // Whatever the last run left unwritten is written with the next transaction.
        doubtOwnRanges()
        var ledger = try VersionLedger(connection, sites)
        ends = try Bookkeeping.readWrittenEnds(connection, sites: sites.count)
        var count: UInt64 = 0
        for (site, actor) in sites.actors.enumerated() where site != ownSite {
            guard let entry = ledger[actor] else { continue }
            let end = end(of: site)
            count += max(entry.contiguous, end) - end
            // A range that is written in part goes on in its rows.
            for range in entry.beyond.ranges where range.upperBound > end { count += range.upperBound - max(range.lowerBound - 1, end) }
        }
        foundByRow = Int(clamping: count)
        for (site, versions) in postponed.sites {
            for range in versions.ranges { ledger.apply(.completed(sites.actors[site], versions: range)) }
        }
        return ledger
    }

    /// A transaction that may have written them was taken back.
    mutating func doubtOwnRanges() { ownVersions = Self.ownVersionLimit }

    // MARK: Not writing

    /// True when these versions, which have rows, need no range yet: all lie past what is written of their sites, as
    /// `Bookkeeping.readComplete` expects, not too many do, and nothing is postponed.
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

    /// Notes versions whose ranges are not written.
    mutating func leaveToRows(_ completed: Versions) {
        for (_, versions) in completed {
            for range in versions.ranges { foundByRow += Int(clamping: range.upperBound - range.lowerBound + 1) }
        }
    }

    // MARK: Writing, within a transaction

    /// Writes the ranges of complete versions that these lie in.
    mutating func write(_ completed: Versions, _ books: Books) throws(StoreError) {
        for (site, versions) in completed {
            guard let entry = books.ledger[books.sites.actors[site]] else { continue }
            // Ranges may lag behind; they must not once a version beyond them is written.
            var end = UInt64.max
            if site == books.ownSite {
                try writeOwn(books)
            } else {
                end = self.end(of: site)
                if let last = versions.max, last > end { try writePastEnd(of: site, entry, books.connection) }
            }
            var written: UInt64 = 0
            for range in versions.ranges where range.upperBound > written && range.upperBound <= end {
                let whole = entry.completeRange(holding: range.upperBound)
                try Bookkeeping.writeRange(books.connection, site: site, whole)
                written = whole.upperBound
            }
        }
    }

    /// Writes the complete ranges of our own actor.
    mutating func writeOwn(_ books: Books) throws(StoreError) {
        guard ownVersions > 0, let entry = books.ledger[books.sites.actors[books.ownSite]] else { return }
        for range in entry.complete.ranges { try Bookkeeping.writeRange(books.connection, site: books.ownSite, range) }
        ownVersions = 0
    }

    /// Writes, for each other actor, the ranges past those that are written.
    mutating func writeFoundByRows(_ books: Books) throws(StoreError) {
        for (site, actor) in books.sites.actors.enumerated() where site != books.ownSite {
            if let entry = books.ledger[actor] { try writePastEnd(of: site, entry, books.connection) }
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
    /// The range of complete versions that a complete version lies in.
    func completeRange(holding version: UInt64) -> ClosedRange<UInt64> {
        if version <= contiguous { return 1...contiguous }
        guard let range = beyond.ranges.first(where: { $0.contains(version) }) else {
            preconditionFailure("version \(version) is complete")
        }
        return range
    }
}
