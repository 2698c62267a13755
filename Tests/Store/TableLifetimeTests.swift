// Goal: a table keeps its settings through a rename, and gives its declarations' space back when it is purged.
// Method: stores with a shared schema run the DDL, and are then observed through their writes and records.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct TableLifetimeTests {
    @Test("table lifetime: latest_write_wins and local_keys survive a copy and renames, even if a new table takes the name")
    func settings() throws {
        let harness = StoreHarness("lifetime-settings")
        let stores = try [1, 2].map { number in try harness.shared(number) { ($0.latestWriteWins, $0.localKeys) = (["Flags"], ["flags"]) } }
        let (a, b) = (stores[0], stores[1])
        try a.run(
            "CREATE TABLE copy (id INTEGER PRIMARY KEY, v)", "ALTER TABLE copy RENAME TO flags", "INSERT INTO flags (v) VALUES (0)",
            "ALTER TABLE flags RENAME TO between_names", "ALTER TABLE between_names RENAME TO features", "CREATE TABLE flags (other)")
        try harness.converge(a, b)
        for value in [70, 80, 90] { try a.run("UPDATE features SET v = \(value)") }
        harness.clock.nanoseconds += 1_000_000_000
        try b.run("UPDATE features SET v = 2", "INSERT INTO features (v) VALUES (3)")
        try harness.converge(a, b)
        #expect(try a.text("SELECT * FROM features") == ["1|2", "2|3"])

        try a.run("ALTER TABLE features SET ANNOTATION 'comment' 'x'")
        let schema = try a.declaredSchema()
        let text = schema.tables.flatMap { $0.createStatements(in: schema, annotated: true) }.joined(separator: ";")
        #expect(!text.contains("former"))
        #expect(SchemaDiff(from: schema, to: try DeclaredSchema(files: [SchemaFile(path: "s", text: text)]), drops: true).isEmpty)
    }

    @Test("table lifetime: at the limit of the declarations, drops and purges still work, and make room")
    func limit() throws {
        let harness = StoreHarness("lifetime-limit")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        try a.run("CREATE TABLE big (id INTEGER PRIMARY KEY, a, b)", "CREATE TABLE kept (id INTEGER PRIMARY KEY, a)")
        // Annotations of this size would take long to parse, so they are stored directly.
        let id = try #require(a.declaredSchema().table(named: "big")).id
        let value = [UInt8](repeating: 1, count: ClusterRecord.valueByteLimit)
        let padding = (0...ClusterRecord.Kind.schema.byteLimit / value.count).map {
            ClusterRecordChange.put(ClusterRecord(kind: .schema, key: "\(id)\u{1F}ca@\u{1F}a\($0)", value: value))
        }
        _ = try a.sharedSchema.changeSchema { runner throws(StoreError) in
            try runner.write(padding)
            return []
        }
        a.replica.noticeSchemaRecords()
        #expect(try a.sharedSchemaStatus().usedPercent == 100)
        #expect(throws: StoreError.self) { try a.run("CREATE TABLE more (v)") }
        try a.run("DROP TABLE big", "ALTER TABLE kept DROP a")
        try harness.expireDrops(in: a)
        #expect(try a.sharedSchemaStatus().usedPercent == 0)
        try a.run("CREATE TABLE big (id INTEGER PRIMARY KEY, c)", "INSERT INTO big VALUES (1, 2)")
        try harness.converge(a, b)
        #expect(try b.text("SELECT * FROM big") == ["1|2"] && b.sharedSchemaStatus().lost.isEmpty)
    }
}
