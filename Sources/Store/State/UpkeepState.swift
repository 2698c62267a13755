import PatinaCore

/// Where a pass over the waiting versions stands. They are tried in the order in which they were written: where deletions are forgotten, a
/// row that was deleted and inserted anew is told from its former self by that alone.
struct WaitingPlace: Hashable {
    static let start = WaitingPlace(written: .min, site: -1, version: 0)

    /// As a database has it.
    var written: Int64
    var site: Int
    var version: UInt64
}

/// What there is to do for `Store.upkeep`. After opening a database it is assumed that there is something.
struct UpkeepState {
    /// In the order in which they are done.
    enum Work: CaseIterable { case waiting, held, cleanup }

    /// What comes first, if there is any of it. Behind a step that failed it is the turn of the others: a full disk may get room by them.
    var turn = Work.waiting
    /// The waiting version that was tried last; nil when all of them were tried with the present schema.
    var retried: WaitingPlace? = .start
    /// In this pass over them, some fitted the schema and were not merged all the same; and others were merged.
    var hasFailed = false
    var hasMerged = false
    /// The step of some has failed, as on a full disk. They are tried again when the others were.
    var hasPassedOver = false
    /// Where the pass over what no table takes stands; nil when all of it was tried with the present schema.
    var held: HeldCursor? = HeldCursor()
    var mayHaveCleanup = true
    /// Versions were refused for want of a table or column, and peers can bring them again.
    var hasRefused = false
    /// The schema has changed since.
    var mayTakeRefused = false

    static let nothing = UpkeepState(retried: nil, held: nil, mayHaveCleanup: false)

    /// All work, beginning with what has its turn.
    var turns: [Work] {
        let start = Work.allCases.firstIndex(of: turn) ?? 0
        return Array(Work.allCases[start...] + Work.allCases[..<start])
    }

    mutating func schemaChanged() {
        turn = .waiting
        retried = .start
        held = HeldCursor()
        mayHaveCleanup = true
        mayTakeRefused = hasRefused
    }
}

/// Where a pass over what no table takes as it is stands.
struct HeldCursor {
    /// The version and sequence number behind which rows have not been tried; nil when all were.
    var row: (site: Int, version: UInt64, sequence: Int64)? = (-1, 0, 0)
    /// The table and key behind which values have not been tried.
    var value: (table: Int64, key: [UInt8]) = (-1, [])
    /// Conversions are looked at as well: those that were overwritten go.
    var isThorough = false
}
