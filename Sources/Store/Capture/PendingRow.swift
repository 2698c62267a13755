import PatinaCore

/// The net effect of the open transaction on one primary key.
struct PendingRow {
    /// Where the row's clock was before the transaction.
    enum Origin: Equatable {
        /// The key was unknown.
        case none
        case clock(rowid: Int64)
        case tombstone
    }

    /// A cell and, when the transaction wrote it, its value.
    struct Cell {
        var clock: CellClock
        /// Where the value is in the capture buffer; empty for a cell that the transaction left alone.
        var value: Range<Int>

        init(clock: CellClock, value: Range<Int>) {
            self.clock = clock
            self.value = value
        }

        /// A cell that was there before.
        init(_ clock: CellClock) { self.init(clock: clock, value: 0..<0) }
    }

    /// The clock of a row that was there before.
    typealias Found = DecodedClock<Cell>

    let table: Int
    /// Where the packed key is in the capture buffer.
    let key: Range<Int>
    let hash: UInt64
    let origin: Origin
    var rowid: Int64
    var causalLength: UInt64
    var sentinel: SentinelClock?
    /// Set while the row is a plain insert without later changes. Its column versions are then 1, its sequence numbers start here, and
    /// `freshValues` has its values in order. This avoids allocating cells for the most common kind of row.
    var freshSequence: UInt64?
    var freshValues: Range<Int> = 0..<0
    /// In ascending order of column; empty while `freshSequence` is set.
    var cells: [Cell] = []

    var exists: Bool { causalLength & 1 == 1 }
    /// The transaction has written the row's first `cells`, and nothing else shows that it has created the row.
    var isNewWithoutSentinel: Bool { origin == .none && sentinel == nil && !cells.isEmpty }
}

/// The net effect of a local transaction: one `PendingRow` for each primary key that it touched, and its version numbers.
struct FoldedTransaction {
    var rows: [PendingRow] = []
    var version: UInt64
    /// The site number of the local actor.
    var site: Int
    /// Sequence numbers that were used, those of overwritten cells included.
    var nextSequence: UInt64 = 0
    /// The ids of the versions that wrote the rows that were deleted, or the tombstones that were replaced, in tables with a retention.
    private(set) var replacedVersions: [Int64] = []

    init(version: UInt64, site: Int, nextSequence: UInt64) { (self.version, self.site, self.nextSequence) = (version, site, nextSequence) }

    mutating func noteReplaced(site: Int, version: UInt64) {
        let id = Bookkeeping.versionID(site, version)
        if replacedVersions.last != id { replacedVersions.append(id) }
    }

    /// True when the transaction wrote this cell or sentinel.
    func wrote(_ sentinel: SentinelClock) -> Bool { sentinel.site == site && sentinel.version == version }
    func wrote(_ cell: CellClock) -> Bool { cell.site == site && cell.version == version }
}
