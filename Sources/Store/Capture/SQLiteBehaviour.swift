import CSQLite
import PatinaCore

/// Undocumented SQLite behaviour that the store relies on. It is probed once per process, before a database is opened.
struct SQLiteBehaviour: Hashable {
    var hook: HookBehaviour

    private static let found: Result<SQLiteBehaviour, StoreError> = {
        do throws(StoreError) { return .success(try SQLiteBehaviour(SQLiteProbe.run())) } catch { return .failure(error) }
    }()

    /// Throws `StoreError.sqlite` when the linked SQLite behaves in an unknown way.
    static func ofLibrary() throws(StoreError) -> SQLiteBehaviour { try found.get() }

    /// Evaluates the observations of a probe.
    init(_ probe: SQLiteProbe) throws(StoreError) {
        func refuse(_ what: String) -> StoreError {
            .sqlite(
                code: SQLITE_MISUSE,
                message: "SQLite \(probe.version) cannot be used: \(what). Install another version of SQLite, or a newer Patina", sql: nil)
        }
        func numbering(_ values: [Value], _ use: String) throws(StoreError) -> (HookBehaviour.Numbering, isReal: Bool) {
            for (place, numbering) in [(SQLiteProbe.declared, HookBehaviour.Numbering.declared), (SQLiteProbe.stored, .stored)]
            where place < values.count {
                if values[place] == .integer(SQLiteProbe.number) { return (numbering, false) }
                if values[place] == .real(Double(SQLiteProbe.number)) { return (numbering, true) }
            }
            throw refuse("the preupdate hook numbers the columns of \(use) in an unknown way")
        }
        func uses(_ seen: SQLiteProbe.Seen, _ kind: String) throws(StoreError) -> HookBehaviour.Uses {
            let old = try numbering(seen.old, "old rows in tables \(kind)")
            let inserted = try numbering(seen.inserted, "inserted rows in tables \(kind)")
            let updated = try numbering(seen.updated, "updated rows in tables \(kind)")
            if inserted.isReal || updated.isReal { throw refuse("the preupdate hook converts new values in tables \(kind)") }
            return HookBehaviour.Uses(old: old.0, inserted: inserted.0, updated: updated.0, misreadsOld: old.isReal)
        }
        let (withRowid, withoutRowid) = (
            try uses(probe.withRowid, "with a rowid"), try uses(probe.withoutRowid, "without a rowid")
        )
        func hides(_ values: [Value], _ numbering: HookBehaviour.Numbering) throws(StoreError) -> Bool {
            let place = numbering == .declared ? SQLiteProbe.declaredBehindKey : SQLiteProbe.storedBehindKey
            switch place < values.count ? values[place] : .null {
            case .integer(SQLiteProbe.number): return false
            case .integer(SQLiteProbe.rowid): return true
            default: throw refuse("the preupdate hook shows the columns behind an INTEGER PRIMARY KEY in an unknown way")
            }
        }
        let hidden = [
            try hides(probe.behindKey.old, withRowid.old), try hides(probe.behindKey.inserted, withRowid.inserted),
            try hides(probe.behindKey.updated, withRowid.updated),
        ]
        hook = HookBehaviour(withRowid: withRowid, withoutRowid: withoutRowid, hidesBehindKey: hidden.contains(true))

        let (rowid, next) = (SQLiteProbe.rowid, SQLiteProbe.rowid + 1)
        guard probe.rowids == [rowid, rowid, rowid, rowid, next, next] else {
            throw refuse("the preupdate hook does not report the rowids of the rows that change")
        }
        guard probe.runsTriggers else { throw refuse("temporary triggers do not run before the preupdate hook") }
        guard [.integer(3), .real(3)].contains(probe.wholeReal) else {
            throw refuse("the preupdate hook shows REAL columns in an unknown way")
        }
        let shortRecord: [Value] = [.integer(rowid), .null, .text(SQLiteProbe.defaultText)]
        guard probe.copiedShortRecord == shortRecord, probe.deletedShortRecord == shortRecord else {
            throw refuse("the preupdate hook shows columns that were added in an unknown way")
        }
        guard probe.deletedRows == 2 else { throw refuse("the preupdate hook does not show each row that a DELETE removes") }
        guard probe.reportsFailures else { throw refuse("it does not notify virtual tables when a failed statement is rolled back") }
        guard probe.ignoresChecks else {
            throw refuse("ignore_check_constraints does not apply to exactly the statements compiled under it")
        }
        guard probe.isThreadSafe else { throw refuse("it was built for a single thread") }
    }
}

extension HookNumbering {
    /// Throws when the linked SQLite numbers columns in an unknown way.
    init(_ shape: TableShape) throws(StoreError) { self.init(shape, try SQLiteBehaviour.ofLibrary().hook) }
}
