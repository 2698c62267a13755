/// The CRDT metadata of one row: how often it was deleted and re-inserted, and which write produced each cell.
///
/// A write is identified by a site (an index into the node's list of actors), a version of that actor, and a sequence number within the
/// version.
public struct RowClock: Hashable, Sendable {
    /// 0 if the row is unknown, odd if it exists, even if it is deleted.
    public var causalLength: UInt64
    /// The write that last inserted, deleted or re-inserted the row, if that was recorded.
    public var sentinel: SentinelClock?
    /// The clocks of the cells, in ascending order of column. Empty for a deleted row.
    public var cells: [CellClock]

    public init(causalLength: UInt64 = 0, sentinel: SentinelClock? = nil, cells: [CellClock] = []) {
        self.causalLength = causalLength
        self.sentinel = sentinel
        self.cells = cells
    }

    public var exists: Bool { causalLength & 1 == 1 }

    /// Where the cell of `column` is in `cells`, or where it would be inserted.
    public func position(of column: Int) -> (index: Int, isPresent: Bool) {
        // In a row that has a cell for every column, each cell is at its column's index.
        if column < cells.count, cells[column].column == column { return (column, true) }
        var (low, high) = (0, cells.count)
        while low < high {
            let middle = (low + high) / 2
            if cells[middle].column < column { low = middle + 1 } else { high = middle }
        }
        return (low, low < cells.count && cells[low].column == column)
    }
}

/// Identifies the write that inserted or deleted a row. It corresponds to the clock of cr-sqlite's sentinel column.
public struct SentinelClock: Hashable, Sendable {
    public var site: Int
    public var version: UInt64
    public var sequence: UInt64
    /// True if a cell of a re-inserted row arrived before the insertion itself. Any real sentinel replaces this placeholder.
    public var isDerived: Bool

    public init(site: Int, version: UInt64, sequence: UInt64, isDerived: Bool = false) {
        self.site = site
        self.version = version
        self.sequence = sequence
        self.isDerived = isDerived
    }
}

/// The CRDT metadata of one cell: its column version, and the write that produced its value.
public struct CellClock: Hashable, Sendable {
    public var column: Int
    public var columnVersion: UInt64
    public var site: Int
    public var version: UInt64
    public var sequence: UInt64

    @inlinable
    public init(column: Int, columnVersion: UInt64, site: Int, version: UInt64, sequence: UInt64) {
        self.column = column
        self.columnVersion = columnVersion
        self.site = site
        self.version = version
        self.sequence = sequence
    }
}

/// The result of merging an incoming row into the local one: what the store has to write.
public struct MergeDecision: Hashable, Sendable {
    public enum RowAction: Hashable, Sendable {
        /// The row's existence does not change. Any winning cells are written to the existing row.
        case keep
        /// The row does not exist: insert it with the winning cells and default values for the other columns.
        case insert
        /// The local row missed its deletion: delete it, then insert it with the winning cells and default values for the other columns.
        case replace
        case delete
    }

    public var action: RowAction = .keep
    /// The indexes of the incoming cells whose values must be written, ascending.
    public var winners: [Int] = []
    /// True when the row's clock changed and has to be stored.
    public var changesClock = false
    /// How many of the incoming changes won, counted as cr-sqlite's `crsql_rows_impacted`.
    public var impact = 0

    public init() {}
}

/// The CRDT merge rule, as a pure function of the local row and one incoming row (`Sources/Store/merge-rules.md`).
public enum Merge {
    /// - Parameters:
    ///   - local: the row's clock, updated in place. Its `causalLength` is 0 if the row is unknown.
    ///   - incoming: everything that the version wrote to the row, with columns numbered as in `local`.
    ///   - site: the index of the incoming version's actor in `sites`.
    ///   - reversesTies: a deliberate bug for the simulator's tests: at equal column versions the lesser value wins.
    ///   - keepsMissedValues: behave like cr-sqlite, which merges cell by cell, for comparisons with it. A row that missed its deletion
    ///     keeps its values, ranked below the re-inserted row's cells. Nodes then diverge in columns that the re-insertion did not write.
    ///   - localValue: returns the local value of a column. It is called only when column versions are equal.
    public static func merge<Failure: Error>(
        into local: inout RowClock, _ incoming: RowChange, site: Int, version: UInt64, sites: [ActorID], reversesTies: Bool = false,
        keepsMissedValues: Bool = false, localValue: (_ column: Int) throws(Failure) -> Value
    ) throws(Failure) -> MergeDecision {
        var decision = MergeDecision()
        if incoming.causalLength < local.causalLength { return decision }
        if incoming.causalLength & 1 == 0 {
            mergeDeletion(into: &local, incoming, site: site, version: version, sites: sites, &decision)
            return decision
        }
        mergeExistence(
            into: &local, incoming, site: site, version: version, sites: sites, keepsMissedValues: keepsMissedValues, &decision)
        for (index, cell) in incoming.cells.enumerated() {
            let clock = CellClock(
                column: cell.column, columnVersion: cell.columnVersion, site: site, version: version, sequence: cell.sequence)
            let position = local.position(of: cell.column)
            guard position.isPresent else {
                local.cells.insert(clock, at: position.index)
                decision.winners.append(index)
                continue
            }
            let present = local.cells[position.index]
            if cell.columnVersion < present.columnVersion { continue }
            if cell.columnVersion == present.columnVersion {
                switch cell.value.mergeOrdering(to: try localValue(cell.column)) {
                case .less: if !reversesTies { continue }
                case .equal: if !outranks((site, version), (present.site, present.version), sites) { continue }
                case .greater: if reversesTies { continue }
                }
            }
            local.cells[position.index] = clock
            decision.winners.append(index)
        }
        decision.impact += decision.winners.count
        if !decision.winners.isEmpty { decision.changesClock = true }
        return decision
    }

    private static func mergeDeletion(
        into local: inout RowClock, _ incoming: RowChange, site: Int, version: UInt64, sites: [ActorID], _ decision: inout MergeDecision
    ) {
        guard let sentinel = incoming.sentinel else { preconditionFailure("a deletion without a sentinel passed the codec") }
        let clock = SentinelClock(site: site, version: version, sequence: sentinel.sequence)
        if incoming.causalLength > local.causalLength {
            if local.exists { decision.action = .delete }
            local = RowClock(causalLength: sentinel.columnVersion, sentinel: clock)
            decision.changesClock = true
            decision.impact = 1
        } else if outranks(clock, local.sentinel, sites) {
            // Two nodes deleted the same row: keep the greater actor's deletion.
            local.causalLength = sentinel.columnVersion
            local.sentinel = clock
            decision.changesClock = true
        }
    }

    /// Merges the existence, causal length and sentinel of an incoming row that exists and is at least as new as the local one.
    private static func mergeExistence(
        into local: inout RowClock, _ incoming: RowChange, site: Int, version: UInt64, sites: [ActorID], keepsMissedValues: Bool,
        _ decision: inout MergeDecision
    ) {
        let sentinel = incoming.sentinel.map { SentinelClock(site: site, version: version, sequence: $0.sequence) }
        guard incoming.causalLength > local.causalLength else {
            // Concurrent insertions. cr-sqlite keeps the first to arrive. Nodes then disagree about which version holds the row's
            // existence, and a third node may receive it from neither.
            if let sentinel, outranks(sentinel, local.sentinel, sites) {
                local.sentinel = sentinel
                decision.changesClock = true
            }
            return
        }
        if !local.exists { decision.action = .insert } else if !keepsMissedValues { decision.action = .replace }
        decision.changesClock = true
        if let sentinel, let columnVersion = incoming.sentinel?.columnVersion {
            local.causalLength = columnVersion
            local.sentinel = sentinel
            decision.impact += 1
        } else {
            let wasKnown = local.causalLength > 0
            local.causalLength = incoming.causalLength
            if wasKnown || incoming.causalLength > 1 {
                // Use the lowest sequence number, in whatever order the chunks arrived. No cell is left if this node has dropped all their
                // columns.
                let sequence = incoming.cells.reduce(UInt64.max) { min($0, $1.sequence) }
                local.sentinel = SentinelClock(
                    site: site, version: version, sequence: incoming.cells.isEmpty ? 0 : sequence, isDerived: true)
                decision.impact += 1
            }
        }
        // The row missed its deletion. Nodes that saw the deletion first have lost these values, so this node drops them too.
        guard keepsMissedValues else { return local.cells.removeAll() }
        for index in local.cells.indices { local.cells[index].columnVersion = 0 }
        // The cell that re-inserts the row is not compared with the row's old value.
        if incoming.sentinel == nil, let first = incoming.cells.first { local.cells.removeAll { $0.column == first.column } }
    }

    /// True when `sentinel` replaces `present`, both with the same causal length.
    private static func outranks(_ sentinel: SentinelClock, _ present: SentinelClock?, _ sites: [ActorID]) -> Bool {
        guard let present, !present.isDerived else { return true }
        return outranks((sentinel.site, sentinel.version), (present.site, present.version), sites)
    }

    /// The minimum jump of an actor's version numbers after its database was cloned or restored, when earlier numbers may have been used
    /// for different transactions.
    package static let leap: UInt64 = 1 << 35
    /// The least distance at which two versions of one actor may come from processes that did not know of each other's writes. A process
    /// skips this many numbers if it starts 64 ms after the last write.
    package static let skip: UInt64 = 1 << 10

    /// Breaks a tie between two equal writes: the greater actor wins. Within one actor the first to arrive wins, as in cr-sqlite, unless
    /// numbers may have been skipped in between. The actor has then repeated a write that it lost, and all nodes must keep the same one.
    private static func outranks(
        _ origin: (site: Int, version: UInt64), _ present: (site: Int, version: UInt64), _ sites: [ActorID]
    ) -> Bool {
        guard sites[origin.site] == sites[present.site] else { return sites[origin.site] > sites[present.site] }
        return origin.version > present.version && origin.version - present.version >= skip
    }
}
