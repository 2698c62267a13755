import PatinaProtocol
import Testing

@testable import PatinaStore

/// A wrong answer, and what the refusal says of it.
struct Answer: Sendable, CustomTestStringConvertible {
    let reason: String
    let give: @Sendable (inout SQLiteProbe) -> Void

    init(_ reason: String, _ give: @escaping @Sendable (inout SQLiteProbe) -> Void) {
        self.reason = reason
        self.give = give
    }

    var testDescription: String { reason }
}

@Suite("What is taken for granted about SQLite")
struct SQLiteHabitsTests {
    @Test("this SQLite is suitable")
    func suitable() throws {
        _ = try SQLiteBehaviour.ofLibrary()
        #expect(try SQLiteProbe.run() == SQLiteProbe.run())
    }

    @Test("both known numberings of the preupdate hook are distinguished")
    func numberings() throws {
        var trial = try SQLiteProbe.run()
        let row: [Value] = [.integer(11), .null, .real(3), .integer(SQLiteProbe.number), .null]
        let new = SQLiteProbe.Seen(old: row, inserted: row, updated: row)
        (trial.withRowid, trial.withoutRowid) = (new, new)
        let behindKey: [Value] = [.null, .integer(SQLiteProbe.rowid), .integer(SQLiteProbe.number), .null]
        trial.behindKey = SQLiteProbe.Seen(old: behindKey, inserted: behindKey, updated: behindKey)
        let declared = HookBehaviour.Uses(old: .declared, inserted: .declared, updated: .declared, misreadsOld: false)
        #expect(try SQLiteBehaviour(trial).hook == HookBehaviour(withRowid: declared, withoutRowid: declared, hidesBehindKey: false))
        trial.withRowid.old = [.integer(11), .real(3), .real(7), .null, .null]
        trial.withRowid.inserted = [.integer(11), .integer(3), .integer(7), .null, .null]
        let hidden: [Value] = [.null, .integer(SQLiteProbe.rowid), .null]
        (trial.behindKey.old, trial.behindKey.inserted) = (hidden, hidden)
        let mixed = HookBehaviour.Uses(old: .stored, inserted: .stored, updated: .declared, misreadsOld: true)
        #expect(try SQLiteBehaviour(trial).hook.withRowid == mixed)
        #expect(try SQLiteBehaviour(trial).hook.hidesBehindKey)
    }

    @Test(
        "an answer that is not known refuses the start and names the version",
        arguments: [
            Answer("numbers the columns of old rows in tables with a rowid") { $0.withRowid.old = [] },
            Answer("numbers the columns of inserted rows in tables with a rowid") { $0.withRowid.inserted = [.integer(7), .null, .null] },
            Answer("numbers the columns of updated rows in tables with a rowid") { $0.withRowid.updated = [] },
            Answer("numbers the columns of old rows in tables without a rowid") { $0.withoutRowid.old = [] },
            Answer("numbers the columns of inserted rows in tables without a rowid") { $0.withoutRowid.inserted = [] },
            Answer("numbers the columns of updated rows in tables without a rowid") { $0.withoutRowid.updated = [] },
            Answer("converts new values in tables with a rowid") { $0.withRowid.inserted = [.null, .null, .real(7)] },
            Answer("shows REAL columns") { $0.wholeReal = .null },
            Answer("shows columns that were added") { $0.copiedShortRecord[2] = .null },
            Answer("shows columns that were added") { $0.deletedShortRecord[1] = .text(SQLiteProbe.defaultText) },
            Answer("behind an INTEGER PRIMARY KEY") { $0.behindKey.old = [.null, .null, .null] },
            Answer("behind an INTEGER PRIMARY KEY") { $0.behindKey.updated = [] }, Answer("report the rowids") { $0.rowids.removeLast() },
            Answer("temporary triggers") { $0.runsTriggers = false },
            Answer("each row that a DELETE removes") { $0.deletedRows = 0 }, Answer("is rolled back") { $0.reportsFailures = false },
            Answer("ignore_check_constraints") { $0.ignoresChecks = false }, Answer("single thread") { $0.isThreadSafe = false },
        ])
    func unknown(answer: Answer) throws {
        var trial = try SQLiteProbe.run()
        answer.give(&trial)
        trial.version = "4.5.6"
        let error = #expect(throws: StoreError.self) { try SQLiteBehaviour(trial) }
        let message = try #require(error).description
        #expect(message.hasPrefix("SQLite 4.5.6 cannot be used: ") && message.contains(answer.reason))
    }
}
