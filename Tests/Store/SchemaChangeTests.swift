import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaStore

/// Every change of a schema is applied or refused with the reason; nothing is called a change that SQLite does not see.
@Suite("Schema changes")
struct SchemaChangeTests {
    private func apply(_ store: Store, _ text: String, destructive: Bool = false) throws -> SchemaReport {
        try store.applySchema([SchemaFile(path: "s.sql", text: text)], allowDestructive: destructive)
    }

    @Test(
        "schema changes: another way to write the same table is none",
        arguments: [
            ("v varchar(20)", "v VARCHAR (20)"), ("v TEXT DEFAULT 'x'", "v TEXT DEFAULT \"x\""),
            ("v TEXT DEFAULT 'x'", "v TEXT DEFAULT ('x')"),
            ("v BOOLEAN DEFAULT true", "v boolean DEFAULT TRUE"), ("v TEXT DEFAULT null", "v TEXT"),
            ("v INTEGER DEFAULT 60", "v INTEGER DEFAULT (60)"),
            ("v TEXT NOT NULL DEFAULT ''", "v TEXT DEFAULT '' /* none */ NOT\n NULL"),
            ("v TEXT DEFAULT CURRENT_TIMESTAMP", "v text default (current_timestamp)"),
            ("\"v\" TEXT", "[v] TEXT"), ("v TEXT", "V TEXT -- a comment\n"), ("v TEXT CHECK (v <> 'A')", "v TEXT, check(\"V\"<>'A')"),
            ("v INTEGER, w AS (v + 1)", "v INTEGER, w GENERATED ALWAYS AS (\"v\"+1) VIRTUAL"),
            ("v TEXT COLLATE nocase", "v TEXT COLLATE NOCASE"),
            ("v TEXT NOT NULL ON CONFLICT ABORT DEFAULT 'x'", "v TEXT DEFAULT 'x' NOT NULL"),
        ])
    func sameMeaning(one: String, other: String) throws {
        let harness = StoreHarness("schema-same-\(one)-\(other)")
        for (number, pair) in [(one, other), (other, one)].enumerated() {
            let store = try harness.store(
                number + 1, schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, \(pair.0)); CREATE INDEX i ON t (v)")
            defer { store.close() }
            try store.run("INSERT INTO t (id) VALUES ('a')")
            #expect(
                try apply(store, "CREATE TABLE \"t\" (id TEXT NOT NULL PRIMARY KEY, \(pair.1));\nCREATE INDEX i ON \"t\"(\"v\" ASC)")
                    .isEmpty)
        }
    }

    @Test(
        "schema changes: columns stand in the declared order at every node, so that INSERT without names writes the same",
        arguments: [
            ("id INTEGER PRIMARY KEY, a, b", "id INTEGER PRIMARY KEY, a, middle, b", ""),
            ("id INTEGER PRIMARY KEY, a, b", "b, a, id INTEGER PRIMARY KEY", ""),
            ("id TEXT NOT NULL PRIMARY KEY, a, b", "id TEXT NOT NULL PRIMARY KEY, new DEFAULT 5, b, a", ""),
            ("id TEXT NOT NULL PRIMARY KEY, a, b", "a, id TEXT NOT NULL PRIMARY KEY, b", " WITHOUT ROWID"),
            ("g AS (a), id INTEGER PRIMARY KEY, a, b", "id INTEGER PRIMARY KEY, b, g AS (a), a", ""),
            ("id INTEGER PRIMARY KEY, a, b, g AS (a)", "g AS (a), id INTEGER PRIMARY KEY, a, b", ""),
            ("id INTEGER PRIMARY KEY, a, b, gone", "id INTEGER PRIMARY KEY, b, new, a", ""),
        ])
    func order(before: String, after: String, options: String) throws {
        func table(_ columns: String) -> String { "CREATE TABLE t (\(columns))\(options); CREATE INDEX i ON t (b)" }
        let harness = StoreHarness("schema-order-\(before)-\(after)")
        let (old, new) = (try harness.store(1, schema: table(before)), try harness.store(2, schema: table(after)))
        defer { for store in [old, new] { store.close() } }
        try old.run("INSERT INTO t (id, a, b) VALUES (1, 'a', 'b'), (2, 'aa', 'bb')")
        try old.run("UPDATE t SET b = 'c' WHERE id = 2")
        #expect(try !apply(old, table(after), destructive: true).isEmpty)
        #expect(try apply(old, table(after)).isEmpty)
        new.take(try old.serve([.versions(old.actor, 1...2)]).chunks)
        let columns = try new.rows("SELECT name FROM pragma_table_xinfo('t')")
        #expect(try old.rows("SELECT name FROM pragma_table_xinfo('t')") == columns)
        let count = try new.text("SELECT name FROM pragma_table_info('t')").count
        func insert(from first: Int) -> String {
            "INSERT INTO t VALUES (\((first..<(first + count)).map(String.init).joined(separator: ", ")))"
        }
        new.take(try old.run(insert(from: 10)).chunks)
        old.take(try new.run(insert(from: 20)).chunks)
        #expect(try old.text("SELECT * FROM t ORDER BY id") == new.text("SELECT * FROM t ORDER BY id"))
        #expect(try old.contentFingerprint() == new.contentFingerprint())
        try old.finishUpkeep()
        for store in [old, new] { try store.expectSound() }
    }

    @Test(
        "schema changes: an index that names a column twice is made without the second time, and finds its rows",
        arguments: [
            ("b, b", "b"), ("b, a, b DESC", "b, a"), ("a, b COLLATE binary, b", "a, b COLLATE binary"),
            ("b, b COLLATE NOCASE", "b, b COLLATE NOCASE"), ("b /* twice */ , \"B\" ASC", "b"), ("b + 0, b + 0", "b + 0, b + 0"),
        ])
    func repeatedColumns(columns: String, made: String) throws {
        let table = "CREATE TABLE t (a, b, c, d, e, PRIMARY KEY (a, b, c, d)) WITHOUT ROWID;"
        let store = try StoreHarness("schema-repeated-\(columns)").store(schema: table + "CREATE INDEX i ON t (\(columns)) WHERE e > 0")
        defer { store.close() }
        #expect(try store.text("SELECT sql FROM sqlite_schema WHERE name = 'i'") == ["CREATE INDEX i ON t (\(made)) WHERE e > 0"])
        #expect(try apply(store, table + "CREATE INDEX i ON t (\(columns)) WHERE e > 0").isEmpty)
        try store.run("INSERT INTO t VALUES (123, 2, 3, 4, 5)")
        #expect(try store.text("SELECT e FROM t WHERE (a, b) IN (SELECT 123, 2)") == ["5"])
        // One from an earlier version is replaced.
        try store.connection.execute("DROP INDEX i")
        try store.connection.execute("CREATE INDEX i ON t (b, b)")
        try store.replica.reloadCatalog()
        #expect(try apply(store, table + "CREATE INDEX i ON t (b, b)").createdIndexes == ["i"])
        #expect(try store.text("SELECT e FROM t WHERE (a, b) IN (SELECT 123, 2)") == ["5"])
    }

    /// What changes without a loss, and whether the rows stay where they are.
    private static let harmless: [(before: String, after: String, staysInPlace: Bool)] = [
        ("v varchar(20)", "v varchar(40)", true), ("v INTEGER", "v INTEGER CHECK (v > 5)", true),
        ("v INTEGER CHECK (v > 0)", "v INTEGER", true),
        ("v INTEGER", "v INTEGER, CONSTRAINT large CHECK (v > 5)", true), ("v TEXT", "v TEXT COLLATE NOCASE", false),
        ("v TEXT NOT NULL DEFAULT 'x'", "v TEXT DEFAULT 'x'", true),
        ("v TEXT NOT NULL DEFAULT 'x'", "v TEXT NOT NULL ON CONFLICT REPLACE DEFAULT 'x'", true),
        ("v INTEGER, w AS (v + 1)", "v INTEGER, w AS (v + 2)", false), ("v INTEGER, w AS (v + 1)", "v INTEGER", false),
        ("v INTEGER", "w AS (v || '!'), v INTEGER", false), ("v INTEGER", "v INTEGER, u INTEGER DEFAULT 5 CHECK (u > 9)", true),
        ("v INTEGER", "u INTEGER DEFAULT 5, v INTEGER", false), ("v INTEGER", "v INTEGER, w AS (v + 1) STORED", false),
        ("v INTEGER, w AS (v + 1) STORED", "v INTEGER", false),
        ("v INTEGER", "v INTEGER DEFAULT 7", false), ("v INTEGER", "v INTEGER NOT NULL DEFAULT 7", false),
        ("v INTEGER", "v INTEGER, u TEXT DEFAULT ('a' || 'b')", false),
    ]

    @Test("schema changes: what loses nothing is applied without the destructive flag", arguments: harmless.indices, [0, 1, 2])
    func lossless(index: Int, form: Int) throws {
        let (before, after, staysInPlace) = Self.harmless[index]
        func table(_ columns: String) -> String {
            let key = ["id INTEGER PRIMARY KEY", "id TEXT NOT NULL PRIMARY KEY", "id TEXT NOT NULL PRIMARY KEY"][form]
            return "CREATE TABLE t (\(key), \(columns))\(form == 2 ? " WITHOUT ROWID" : ""); CREATE INDEX i ON t (v)"
        }
        let harness = StoreHarness("schema-lossless-\(index)-\(form)")
        let store = try harness.store(1, schema: table(before))
        defer { store.close() }
        try store.run("INSERT INTO t (id, v) VALUES (1, 1), (2, 2), (3, 3)")
        let place = try store.text("SELECT rootpage FROM sqlite_schema WHERE name = 't'")
        let report = try apply(store, table(after))
        #expect(!report.isEmpty && report.createdTables.isEmpty)
        #expect(try (store.text("SELECT rootpage FROM sqlite_schema WHERE name = 't'") == place) == staysInPlace)
        #expect(try apply(store, table(after)).isEmpty)
        #expect(try store.text("SELECT id, v FROM t ORDER BY id") == ["1|1", "2|2", "3|3"])
        #expect(try store.text("SELECT count(*) FROM t INDEXED BY i WHERE v > 0") == ["3"])
        // A node that joins later has the same, and answers the same.
        let late = try harness.store(2, schema: table(after))
        defer { late.close() }
        late.take(try store.serve([.versions(store.actor, 1...1)]).chunks)
        for sql in [
            "INSERT INTO t (id, v) VALUES (4, 1)", "INSERT INTO t (id, v) VALUES (5, NULL)", "INSERT INTO t (id, v) VALUES (6, 10)",
        ] {
            #expect(((try? store.run(sql)) == nil) == ((try? late.run(sql)) == nil), "\(sql)")
        }
        try store.finishUpkeep()
        try store.expectSound()
    }

    @Test("schema changes: another affinity needs the destructive flag, and keys keep theirs")
    func affinities() throws {
        let store = try StoreHarness("schema-affinities").store(schema: "CREATE TABLE t (id varchar(10) NOT NULL PRIMARY KEY, v INTEGER)")
        defer { store.close() }
        try store.run("INSERT INTO t VALUES ('a', 1)")
        let text = "CREATE TABLE t (id varchar(10) NOT NULL PRIMARY KEY, v TEXT)"
        #expect(throws: StoreError.self) { try apply(store, text) }
        #expect(try apply(store, text, destructive: true).changedColumns == ["t.v"])
        #expect(throws: StoreError.self) { try apply(store, "CREATE TABLE t (id BLOB NOT NULL PRIMARY KEY, v TEXT)", destructive: true) }
        #expect(try apply(store, "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v TEXT)").changedColumns == ["t.id"])
        #expect(try store.rows("SELECT v FROM t") == [[.text([UInt8(ascii: "1")])]])
        try store.expectSound()
    }

    @Test("schema changes: a table that was there gets the declared constraints, and one with a trigger is refused")
    func adoption() throws {
        let store = try StoreHarness("schema-adoption-constraints").store()
        defer { store.close() }
        let connection = store.connection
        try connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT UNIQUE, n INTEGER CHECK (n > 0))")
        try connection.execute("CREATE UNIQUE INDEX u ON t (n)")
        try connection.execute("INSERT INTO t VALUES (1, 'a', 1), (7, 'b', 2)")
        try connection.execute("CREATE TABLE other (id INTEGER PRIMARY KEY, v)")
        try connection.execute("CREATE TRIGGER copies AFTER INSERT ON other BEGIN INSERT INTO t VALUES (NULL, new.v, 5); END")
        do {
            _ = try apply(
                store, "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT, n INTEGER);\nCREATE TABLE other (id INTEGER PRIMARY KEY, v)")
            Issue.record("a table with a trigger was taken over")
        } catch {
            #expect("\(error)".hasPrefix("s.sql:2: table 'other' exists, is not replicated yet, and has the trigger 'copies'"))
        }
        let report = try apply(store, "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT, n INTEGER)")
        #expect(report.adoptedTables == ["t"] && report.adoption?.versions == 1...1)
        try store.run("INSERT INTO t VALUES (8, 'a', -1), (9, 'a', 1)")
        #expect(try store.text("SELECT * FROM t ORDER BY id") == ["1|a|1", "7|b|2", "8|a|-1", "9|a|1"])
        try store.finishUpkeep()
        try store.expectSound()
    }

    @Test("schema changes: what a reload that changes nothing costs grows with the tables")
    func cost() throws {
        func steps(tables: Int) throws -> Int {
            let text = (0..<tables).map { table in
                """
                CREATE TABLE t\(table) (id TEXT NOT NULL PRIMARY KEY, a, b INTEGER NOT NULL DEFAULT 5);
                CREATE INDEX i\(table) ON t\(table) (a);
                """
            }.joined(separator: "\n")
            let store = try StoreHarness("schema-cost-\(tables)").store(schema: text)
            defer { store.close() }
            let counter = StepCounter(store.connection)
            defer { counter.stop() }
            #expect(try apply(store, text).isEmpty)
            return counter.steps
        }
        let (few, many) = (try steps(tables: 20), try steps(tables: 100))
        #expect(few > 0 && many < few * 6)
    }

    @Test("schema changes: the guards of many new tables cost less than the tables")
    func costOfGuards() throws {
        let text = (0..<100).map { "CREATE TABLE t\($0) (id INTEGER PRIMARY KEY, a, b); CREATE INDEX i\($0) ON t\($0) (a);" }
        func steps(guards: Bool) throws -> Int {
            var options = StoreOptions()
            options.simulated = true
            options.guardsTables = guards
            let store = try Store(.memory(name: "schema-guards-\(guards)"), options: options)
            defer { store.close() }
            var steps = 0
            // Unlike a trace this also sees how SQLite looks through its schema.
            return try withUnsafeMutablePointer(to: &steps) { steps in
                sqlite3_progress_handler(
                    store.connection.handle, 100,
                    { steps in
                        steps?.assumingMemoryBound(to: Int.self).pointee += 1
                        return 0
                    }, steps)
                defer { sqlite3_progress_handler(store.connection.handle, 0, nil, nil) }
                _ = try apply(store, text.joined(separator: "\n"))
                return steps.pointee
            }
        }
        let (without, with) = (try steps(guards: false), try steps(guards: true))
        #expect(without > 0 && with < without * 2, "\(without), \(with)")
    }
}

/// Counts the instructions of SQLite's virtual machine on one connection.
private final class StepCounter {
    private let connection: Connection
    private(set) var steps = 0

    init(_ connection: Connection) {
        self.connection = connection
        let context = Unmanaged.passUnretained(self).toOpaque()
        sqlite3_trace_v2(
            connection.handle, UInt32(SQLITE_TRACE_PROFILE),
            { _, context, statement, _ in
                guard let context, let statement else { return 0 }
                let counter = Unmanaged<StepCounter>.fromOpaque(context).takeUnretainedValue()
                counter.steps += Int(sqlite3_stmt_status(OpaquePointer(statement), SQLITE_STMTSTATUS_VM_STEP, 1))
                return 0
            }, context)
    }

    func stop() { sqlite3_trace_v2(connection.handle, 0, nil, nil) }
}
