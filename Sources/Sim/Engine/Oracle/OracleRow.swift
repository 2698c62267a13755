import PatinaProtocol

/// The net change of one version to one row: the resulting causal length, and the cells and sentinel that the version wrote.
public struct OracleEvent: Hashable, Sendable {
    public var row: OracleRowName
    /// Index of the writer among the oracle's actors.
    public var writer: Int
    public var version: UInt64
    /// Odd: the row exists; even: it is deleted.
    public var length: UInt64
    /// The sequence number of the sentinel, if the version wrote one when it created or deleted the row.
    public var sentinel: UInt64?
    public var cells: [Cell]
    /// The commit time in nanoseconds since 1970. Used only when tombstones expire.
    package var written: Int64 = 0

    public init(row: OracleRowName, writer: Int, version: UInt64, length: UInt64, sentinel: UInt64?, cells: [Cell]) {
        self.row = row
        self.writer = writer
        self.version = version
        self.length = length
        self.sentinel = sentinel
        self.cells = cells
    }

    public struct Cell: Hashable, Sendable {
        /// Index among the table's columns outside the key.
        public var column: Int
        public var columnVersion: UInt64
        public var sequence: UInt64
        public var value: Value

        public init(column: Int, columnVersion: UInt64, sequence: UInt64, value: Value) {
            self.column = column
            self.columnVersion = columnVersion
            self.sequence = sequence
            self.value = value
        }
    }
}

/// The write that produced a cell or sentinel in the oracle.
public struct OracleOrigin: Hashable, Sendable {
    /// Index among the oracle's actors.
    public var writer: Int
    public var version: UInt64
    public var sequence: UInt64
}

/// The state that a row must have on a node, according to the `Oracle`, the reference model of the merge.
public struct OracleRow: Hashable, Sendable {
    /// The causal length; 0 if the node has never seen the row.
    public var length: UInt64 = 0
    public var sentinel: OracleOrigin?
    /// True if the sentinel is a placeholder for one that has not arrived yet.
    public var sentinelIsDerived = false
    /// One entry per column; nil if no write is known and the row has the default. Empty if the row does not exist.
    public var cells: [Cell?] = []

    public var exists: Bool { length % 2 == 1 }

    public struct Cell: Hashable, Sendable {
        public var columnVersion: UInt64
        public var value: Value
        public var origin: OracleOrigin
    }
}

/// The merge rule in declarative form: it picks the winner among all known writes instead of merging them one by one.
struct OracleRule {
    /// Ranks of the actors: the greater identity has the greater rank.
    let ranks: [Int]
    var mutation: OracleMutation?
    /// A node that inserts a row this many nanoseconds after its deletion may have dropped the tombstone. Nil if tombstones never expire.
    var reach: Int64?

    /// Computes a row from its events, given in the order in which the node received them.
    ///
    /// The order matters only for a placeholder sentinel, which is derived from the first event.
    func row(from events: ArraySlice<OracleEvent>, columns: Int) -> OracleRow {
        let events = remembered(events)
        let length = mutation == .ignoreCausalLength ? (events.last?.length ?? 0) : (events.map(\.length).max() ?? 0)
        var row = OracleRow()
        guard length > 0, let first = events.firstIndex(where: { $0.length == length }) else { return row }
        row.length = length
        let present = events.filter { $0.length == length }

        for event in present {
            guard let sequence = event.sentinel, mutation != .dropSentinel else { continue }
            let origin = OracleOrigin(writer: event.writer, version: event.version, sequence: sequence)
            if row.sentinel == nil || beats(origin, row.sentinel!) { row.sentinel = origin }
        }
        if length % 2 == 0 { return row }
        if row.sentinel == nil, length > 1, let sequence = events[first].cells.map(\.sequence).min() {
            row.sentinel = OracleOrigin(writer: events[first].writer, version: events[first].version, sequence: sequence)
            row.sentinelIsDerived = true
        }

        row.cells = Array(repeating: nil, count: columns)
        for event in present {
            for write in event.cells {
                let cell = OracleRow.Cell(
                    columnVersion: write.columnVersion, value: write.value,
                    origin: OracleOrigin(writer: event.writer, version: event.version, sequence: write.sequence))
                if let other = row.cells[write.column], !beats(cell, other) { continue }
                row.cells[write.column] = cell
            }
        }
        return row
    }

    /// Drops the events up to an expired delete: one after which, much later, a node that did not know of it inserted the row again.
    private func remembered(_ events: ArraySlice<OracleEvent>) -> ArraySlice<OracleEvent> {
        guard let reach else { return events }
        let forgotten = events.filter { deletion in
            guard deletion.length % 2 == 0 else { return false }
            // Of two deletions with the same causal length, only the later one counts.
            guard !events.contains(where: { $0.length == deletion.length && $0.written > deletion.written }) else { return false }
            let expiry = deletion.written + reach
            return events.contains { $0.length < deletion.length && $0.written > expiry && !isUpdate($0) }
        }
        guard !forgotten.isEmpty else { return events }
        return events.filter { event in forgotten.allSatisfy { event.length > $0.length || event.written > $0.written + reach } }[...]
    }

    /// An update starts no new row, so it loses against a deletion however late it is (`Sources/Store/merge-rules.md`, "Tombstone GC").
    private func isUpdate(_ event: OracleEvent) -> Bool {
        guard event.sentinel == nil else { return false }
        return event.length > 1 || event.cells.contains { $0.columnVersion != 1 }
    }

    private func beats(_ left: OracleRow.Cell, _ right: OracleRow.Cell) -> Bool {
        if left.columnVersion != right.columnVersion {
            return (left.columnVersion > right.columnVersion) != (mutation == .lesserColumnVersion)
        }
        let order = mutation == .ignoreValues ? 0 : OracleValueOrder.compare(left.value, right.value)
        if order != 0 { return (order > 0) != (mutation == .lesserValue) }
        return beats(left.origin, right.origin)
    }

    private func beats(_ left: OracleOrigin, _ right: OracleOrigin) -> Bool {
        (ranks[left.writer] > ranks[right.writer]) != (mutation == .reverseTieBreak && left.writer != right.writer)
    }
}

/// A bug to inject into the oracle, to verify that a comparison with it can fail.
package enum OracleMutation: String, CaseIterable, Sendable {
    /// The lesser actor wins a tie.
    case reverseTieBreak
    /// The lesser value wins when column versions are equal.
    case lesserValue
    /// The actor alone decides when column versions are equal.
    case ignoreValues
    /// The lesser column version wins.
    case lesserColumnVersion
    /// The last to arrive decides whether the row exists.
    case ignoreCausalLength
    /// Real sentinels are not kept.
    case dropSentinel
    /// An UPDATE that changes nothing raises the column version.
    case countUnchanged
    /// ROLLBACK TO reuses sequence numbers.
    case reuseSequences
    /// A key change does not raise column versions.
    case keyChangeKeepsColumnVersions
    /// REPLACE overwrites the row instead of deleting it first.
    case replaceInPlace
    /// A failed transaction uses up a version.
    case failureCounts
}
