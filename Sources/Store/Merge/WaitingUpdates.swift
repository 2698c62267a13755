import PatinaCore

/// The deferred versions that update a row whose insert has not been merged (`Sources/Store/merge-rules.md`, "Updates before their
/// inserts"). The limit on deferred versions bounds them. After a start, the first pass over the deferred versions finds them again.
///
/// Entries are removed only between transactions, so a rollback loses none.
final class WaitingUpdates {
    private struct RowName: Hashable {
        let table: Int64
        let hash: UInt64
    }

    private struct Wait {
        var row: RowName
        /// How often the node has yet to report that nothing is missing, before the insert counts as lost.
        var reportsLeft: Int
    }

    /// A change that may itself be the insert waits only until the node has had time to notice that it is behind.
    private static let reports = (forUpdate: 15, ifUnclear: 3)

    private var waits: [ActorVersion: Wait] = [:]
    private var versions: [RowName: [ActorVersion]] = [:]
    /// The row at which the current version's merge has stopped.
    private var absent: (wait: Wait, table: String)?
    /// The versions whose rows the current batch has written.
    var ready: [ActorVersion] = []
    /// The rows that the current batch has created from something other than a whole insert.
    var unreviewed: [(change: RowChange, table: Table, key: [Value])] = []

    var count: Int { waits.count }

    func contains(_ version: ActorVersion) -> Bool { waits[version] != nil }

    func hasExpired(_ version: ActorVersion) -> Bool { !waits.isEmpty && waits[version]?.reportsLeft == 0 }

    /// Forgets the last batch, and the versions that are not deferred any more.
    func beginBatch(_ ledger: VersionLedger) {
        (absent, ready, unreviewed) = (nil, [], [])
        guard !waits.isEmpty else { return }
        // unordered: each removal is independent of the others.
        for (version, wait) in waits where ledger[version.actor]?.partials[version.version] == nil {
            waits[version] = nil
            remove(version, from: wait.row)
        }
    }

    private func remove(_ version: ActorVersion, from row: RowName) {
        versions[row]?.removeAll { $0 == version }
        if versions[row]?.isEmpty == true { versions[row] = nil }
    }

    func beginVersion() { absent = nil }

    func noteAbsent(_ table: Table, hash: UInt64, isUnclear: Bool) {
        let reports = isUnclear ? Self.reports.ifUnclear : Self.reports.forUpdate
        absent = (Wait(row: RowName(table: table.id, hash: hash), reportsLeft: reports), table.name)
    }

    /// Makes a version wait if its merge has failed for lack of a row. Returns nil after any other failure.
    func wait(_ version: ActorVersion, after failure: MergeFailure) -> DeferralReason? {
        guard case .constraint = failure, let (wait, table) = absent.take() else { return nil }
        if waits[version]?.row != wait.row {
            if let former = waits.updateValue(wait, forKey: version) { remove(version, from: former.row) }
            versions[wait.row, default: []].append(version)
        }
        return .missingRow(table)
    }

    @inline(__always)
    func noteWritten(_ table: Table, hash: @autoclosure () -> UInt64) {
        if !versions.isEmpty, let waiting = versions[RowName(table: table.id, hash: hash())], !ready.contains(waiting[0]) {
            ready += waiting
        }
    }

    /// Counts a report that nothing is missing. Returns true if a version has stopped waiting.
    func age() -> Bool {
        // unordered: only the disjunction counts.
        let isDue = waits.values.contains { $0.reportsLeft == 1 }
        // unordered: the result has no order either.
        waits = waits.mapValues { Wait(row: $0.row, reportsLeft: max($0.reportsLeft - 1, 0)) }
        return isDue
    }
}

/// Decides whether one version may create the rows that it changes.
struct RowCreations {
    enum Rule {
        case create
        /// An update of an absent row fails, and its version is deferred.
        case wait
        /// Updates create their rows, which are examined at the end of the batch.
        case review
    }

    let rule: Rule
    let updates: WaitingUpdates
    /// See `MergeBacklog.waitsForTables`.
    let waitsForTables: Bool

    /// Only a `WriteStamp` is a greater column version.
    private static let leastStamp: UInt64 = 1 << 40

    /// Throws if the change must not create its row.
    func admit(_ row: RowChange, of table: Table, key: [Value], hash: UInt64) throws(StoreError) {
        guard rule != .create, row.sentinel == nil, row.causalLength > 1 || row.cells.count < table.columns.count,
            !ControlTable.includes(table.name)
        else { return }
        guard rule == .wait else { return updates.unreviewed.append((row, table, key)) }
        var isUnclear = false
        if row.causalLength == 1 {
            // A writer with an older schema inserts fewer columns, usually the first ones.
            let hasFirstColumn = row.cells.contains { $0.column == 0 }
            if hasFirstColumn, row.cells.contains(where: { $0.columnVersion == 1 }) { return }
            // The first write to an added column looks much like such an insert, and so does an update in a table with timestamps.
            let areFirstWrites = row.cells.allSatisfy { $0.columnVersion == 1 }
            if areFirstWrites, 2 * row.cells.count >= table.columns.count, !waitsForTables { return }
            isUnclear = areFirstWrites || hasFirstColumn && row.cells[0].columnVersion >= Self.leastStamp
        }
        updates.noteAbsent(table, hash: hash, isUnclear: isUnclear)
        throw .statementRefused(message: DeferralReason.missingRow(table.name).description, sql: "")
    }
}

extension RowClock {
    /// False if the row has a cell for every column, or shows that its insert was merged.
    func mayLackInsert(columns: Int) -> Bool {
        guard exists, sentinel?.isDerived != false, cells.count < columns else { return false }
        return causalLength > 1 || !cells.indices.contains { cells[$0].column == $0 && cells[$0].columnVersion == 1 }
    }
}
