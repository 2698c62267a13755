import PatinaCore

/// A position in a pass over the deferred versions. They are retried in timestamp order, because with tombstone collection only that order
/// distinguishes the incarnations of a row.
struct DeferredPosition: Hashable {
    static let start = DeferredPosition(written: .min, site: -1, version: 0)

    /// The timestamp, as it is stored.
    var written: Int64
    var site: Int
    var version: UInt64
}

/// The background schema work that is due (`Store.upkeep`). After opening a database, all kinds are assumed to be due.
struct SchemaWorkState {
    /// The kinds of work, in the order in which they are done.
    enum Work: CaseIterable { case waiting, held, rebuild, cleanup }

    /// The kind of work to try first. After a failed step the others get their turn, since they may free space on a full disk.
    var turn = Work.waiting
    /// The deferred version that was retried last; nil when all were retried with the current schema.
    var retried: DeferredPosition? = .start
    /// In this pass, some versions fitted the schema but still failed, and others were merged.
    var hasFailed = false
    var hasMerged = false
    /// A step has failed, for example on a full disk. Its versions are retried after the others.
    var hasPassedOver = false
    /// The position of the pass over held values and rows; nil when all were retried with the current schema.
    var held: HeldCursor? = HeldCursor()
    var mayHaveCleanup = true
    /// Versions that need a missing table or column were refused, and peers can send them again.
    var hasRefused = false
    /// Versions were withheld because of deferred ones. They may never be sent again, so this does not stop tombstone collection.
    var hasWithheld = false
    /// The schema has changed since then.
    var mayTakeRefused = false

    static let nothing = SchemaWorkState(retried: nil, held: nil, mayHaveCleanup: false)

    /// All kinds of work, starting with `turn`.
    var turns: [Work] {
        let start = Work.allCases.firstIndex(of: turn) ?? 0
        return Array(Work.allCases[start...] + Work.allCases[..<start])
    }

    mutating func schemaChanged() {
        turn = .waiting
        retried = .start
        held = HeldCursor()
        mayHaveCleanup = true
        mayTakeRefused = hasRefused || hasWithheld
    }
}

/// A position in a pass over the held rows and values.
struct HeldCursor {
    /// The last held row that was retried; nil when all were.
    var row: (site: Int, version: UInt64, sequence: Int64)? = (-1, 0, 0)
    /// The table and key of the last held values that were retried.
    var value: (table: Int64, key: [UInt8]) = (-1, [])
    /// The pass also visits converted values, and deletes the overwritten ones.
    var isThorough = false
    /// The pass visits only the updates that wait for their inserts.
    var hasOnlyWaiting = false
}
