// Goal: schema files and the shared schema redefine a table in place for the same changes, and those leave its indexes intact.
// Method: a store of each mode makes the same change to a column that its records lack. A rebuilt table has another root page.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct InPlaceRulesTests {
    private static let cases: [(old: String, new: String, action: String, isInPlace: Bool)] = [
        ("v TEXT", "v VARCHAR(9)", "ALTER v TYPE VARCHAR(9)", true),
        ("v TEXT", "v INTEGER", "ALTER v TYPE INTEGER", false),
        ("v TEXT", "v TEXT COLLATE NOCASE", "ALTER v TYPE TEXT COLLATE NOCASE", false),
        ("v INT NOT NULL DEFAULT 1", "v INT DEFAULT 1", "ALTER v DROP NOT NULL", true),
        ("v INT DEFAULT 1", "v INT NOT NULL DEFAULT 1", "ALTER v SET NOT NULL", false),
        ("v INT DEFAULT 1", "v INT DEFAULT '1'", "ALTER v SET DEFAULT '1'", true),
        ("v INT DEFAULT 1", "v INT DEFAULT 2", "ALTER v SET DEFAULT 2", false),
        ("v", "v, w DEFAULT 2", "ADD w DEFAULT 2", true),
        ("v", "v, w DEFAULT CURRENT_TIME", "ADD w DEFAULT CURRENT_TIME", false),
        ("v", "v, w AS (id) STORED", "ADD w AS (id) STORED", false),
        ("v", "v, \"true\" DEFAULT 0", "ADD \"true\" DEFAULT 0", false),
    ]

    @Test("in-place changes: both schema modes rebuild a table for the same ones (case)", arguments: cases.indices)
    func sameDecision(number: Int) throws {
        let (change, harness) = (Self.cases[number], StoreHarness("in-place-\(number)"))
        func schema(_ columns: String...) -> [String] {
            let all = (["id INTEGER NOT NULL PRIMARY KEY", "flag"] + columns).joined(separator: ", ")
            return ["CREATE TABLE t (\(all));", "CREATE INDEX i ON t (flag = true);"]
        }
        let (files, shared) = (try harness.store(1, schema: schema().joined()), try harness.shared(2))
        func alter(_ columns: String, _ action: String) throws -> [[String]] {
            _ = try files.applySchema([SchemaFile(path: "s", text: schema(columns).joined())], allowDestructive: true)
            try shared.run("ALTER TABLE t \(action)")
            return try [files, shared].map { try $0.text("SELECT rootpage FROM sqlite_schema WHERE name = 't'") }
        }
        _ = try shared.transact(schema().map { Statement($0) })
        for store in [files, shared] { try store.fill("t", 3, with: "i, i % 2") }
        let (before, after) = (try alter(change.old, "ADD \(change.old)"), try alter(change.new, change.action))
        let wasInPlace = zip(before, after).map { $0.0 == $0.1 }
        #expect(wasInPlace == [change.isInPlace, change.isInPlace], "\(change.action)")
        for store in [files, shared] {
            try store.finishUpkeep()
            #expect(try store.connection.integer("SELECT integrity_check = 'ok' FROM pragma_integrity_check") == 1)
        }
    }

    @Test("in-place changes: a rename that would change the meaning of an index is refused")
    func renameToLiteral() throws {
        let harness = StoreHarness("in-place-rename")
        let store = try harness.shared(1)
        try store.run("CREATE TABLE t (id INTEGER PRIMARY KEY, flag, v)", "CREATE INDEX i ON t (flag = true)")
        #expect(throws: StoreError.self) { try store.run("ALTER TABLE t RENAME v TO \"true\"") }
        try store.run("ALTER TABLE t RENAME v TO \"false\"", "ALTER TABLE t ADD \"true\"")
        #expect(throws: StoreError.self) { try store.run("ALTER TABLE t RENAME \"true\" TO v") }
    }
}
