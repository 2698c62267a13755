import CSQLite
import PatinaCore

/// Undocumented SQLite behaviour that the store relies on. It is probed once per process, before a database is opened.
struct SQLiteHabits: Hashable {
    var hook: HookHabits

    private static let found: Result<SQLiteHabits, StoreError> = {
        do throws(StoreError) { return .success(try SQLiteHabits(SQLiteTrial.run())) } catch { return .failure(error) }
    }()

    /// Throws `StoreError.sqlite` when the linked SQLite behaves in an unknown way.
    static func ofLibrary() throws(StoreError) -> SQLiteHabits { try found.get() }

    /// Evaluates the observations of a probe.
    init(_ trial: SQLiteTrial) throws(StoreError) {
        func refuse(_ what: String) -> StoreError {
            .sqlite(
                code: SQLITE_MISUSE,
                message: "SQLite \(trial.version) cannot be used: \(what). Install another version of SQLite, or a newer Patina", sql: nil)
        }
        func numbering(_ values: [Value], _ use: String) throws(StoreError) -> (HookHabits.Numbering, isReal: Bool) {
            for (place, numbering) in [(SQLiteTrial.declared, HookHabits.Numbering.declared), (SQLiteTrial.stored, .stored)]
            where place < values.count {
                if values[place] == .integer(SQLiteTrial.number) { return (numbering, false) }
                if values[place] == .real(Double(SQLiteTrial.number)) { return (numbering, true) }
            }
            throw refuse("the preupdate hook numbers the columns of \(use) in an unknown way")
        }
        func uses(_ seen: SQLiteTrial.Seen, _ kind: String) throws(StoreError) -> HookHabits.Uses {
            let old = try numbering(seen.old, "old rows in tables \(kind)")
            let inserted = try numbering(seen.inserted, "inserted rows in tables \(kind)")
            let updated = try numbering(seen.updated, "updated rows in tables \(kind)")
            if inserted.isReal || updated.isReal { throw refuse("the preupdate hook converts new values in tables \(kind)") }
            return HookHabits.Uses(old: old.0, inserted: inserted.0, updated: updated.0, misreadsOld: old.isReal)
        }
        let (withRowid, withoutRowid) = (
            try uses(trial.withRowid, "with a rowid"), try uses(trial.withoutRowid, "without a rowid")
        )
        func hides(_ values: [Value], _ numbering: HookHabits.Numbering) throws(StoreError) -> Bool {
            let place = numbering == .declared ? SQLiteTrial.declaredBehindKey : SQLiteTrial.storedBehindKey
            switch place < values.count ? values[place] : .null {
            case .integer(SQLiteTrial.number): return false
            case .integer(SQLiteTrial.rowid): return true
            default: throw refuse("the preupdate hook shows the columns behind an INTEGER PRIMARY KEY in an unknown way")
            }
        }
        let hidden = [
            try hides(trial.behindKey.old, withRowid.old), try hides(trial.behindKey.inserted, withRowid.inserted),
            try hides(trial.behindKey.updated, withRowid.updated),
        ]
        hook = HookHabits(withRowid: withRowid, withoutRowid: withoutRowid, hidesBehindKey: hidden.contains(true))

        let (rowid, next) = (SQLiteTrial.rowid, SQLiteTrial.rowid + 1)
        guard trial.rowids == [rowid, rowid, rowid, rowid, next, next] else {
            throw refuse("the preupdate hook does not report the rowids of the rows that change")
        }
        guard trial.runsTriggers else { throw refuse("temporary triggers do not run before the preupdate hook") }
        guard [.integer(3), .real(3)].contains(trial.wholeReal) else {
            throw refuse("the preupdate hook shows REAL columns in an unknown way")
        }
        let shortRecord: [Value] = [.integer(rowid), .null, .text(SQLiteTrial.defaultText)]
        guard trial.copiedShortRecord == shortRecord, trial.deletedShortRecord == shortRecord else {
            throw refuse("the preupdate hook shows columns that were added in an unknown way")
        }
        guard trial.deletedRows == 2 else { throw refuse("the preupdate hook does not show each row that a DELETE removes") }
        guard trial.tellsOfFailures else { throw refuse("it does not notify virtual tables when a failed statement is rolled back") }
        guard trial.ignoresChecks else { throw refuse("ignore_check_constraints does not apply to exactly the statements compiled under it") }
        guard trial.isThreadSafe else { throw refuse("it was built for a single thread") }
    }
}

extension HookNumbering {
    /// Throws when the linked SQLite numbers columns in an unknown way.
    init(_ shape: TableShape) throws(StoreError) { self.init(shape, try SQLiteHabits.ofLibrary().hook) }
}
