// Goal: every schema file is accepted and right, or refused with everything that is wrong and with statements that are accepted.
// Method: one small file for each rule. Each rewritten file is validated again, and has to be accepted.

import PatinaProtocol
import Testing

@testable import PatinaSchema
@testable import PatinaStore

@Suite("Schema rules")
struct SchemaRulesTests {
    private func check(_ text: String) throws -> SchemaCheck { try SchemaCheck([SchemaFile(path: "s.sql", text: text)]) }

    // MARK: Accepted

    @Test(
        "schema rules: what merging can keep is accepted",
        arguments: [
            "CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE t (id INTEGER PRIMARY KEY, p INT REFERENCES p (id) ON DELETE CASCADE)",
            "CREATE TABLE t (id INTEGER PRIMARY KEY, p, q, FOREIGN KEY (p, q) REFERENCES gone (a, b) DEFERRABLE INITIALLY DEFERRED)",
            "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT NOT NULL DEFAULT '' CHECK (v <> ''), CHECK (length(v) < 9))",
            "CREATE TABLE t (id NOT NULL ON CONFLICT IGNORE PRIMARY KEY ON CONFLICT REPLACE, v NOT NULL ON CONFLICT IGNORE DEFAULT 1)",
            "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY UNIQUE, v, UNIQUE (id), UNIQUE (v, id))",
            "CREATE TABLE t (id INTEGER PRIMARY KEY, v, UNIQUE (v, id)); CREATE UNIQUE INDEX u ON t (id, v)",
            "CREATE TABLE t (a TEXT, b TEXT, v, PRIMARY KEY (a, b), UNIQUE (v, b, a)) WITHOUT ROWID",
            "CREATE TABLE t (id INTEGER PRIMARY KEY COLLATE NOCASE, v TEXT COLLATE NOCASE); CREATE INDEX i ON t (v COLLATE RTRIM)",
            "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, a NOT NULL DEFAULT CURRENT_TIMESTAMP, b NOT NULL DEFAULT (unixepoch()))",
            "CREATE TABLE t (id INTEGER PRIMARY KEY, r NOT NULL DEFAULT (randomblob(16)), n NOT NULL DEFAULT (60*60), s DEFAULT '(none)')",
            "CREATE TABLE t (id INTEGER PRIMARY KEY, j TEXT NOT NULL DEFAULT '{}', k TEXT AS (json_extract(j, '$.k')) STORED) STRICT",
            "CREATE TABLE t (id INTEGER PRIMARY KEY, doc TEXT); CREATE INDEX i ON t (json_extract(doc, '$.k')) WHERE doc IS NOT NULL",
            "CREATE TABLE t (k TEXT PRIMARY KEY NOT NULL, v); CREATE INDEX i ON t (json_extract(k, '$.a'))",
            "CREATE TABLE main.t (id INTEGER PRIMARY KEY)",
            "\u{FEFF}CREATE TABLE t (id INTEGER PRIMARY KEY)",
        ])
    func accepted(text: String) throws {
        let check = try check(text)
        #expect(check.refusal == nil)
        #expect(check.tables.count > 0 && check.tables.allSatisfy(\.isAccepted))
    }

    @Test("schema rules: names may be written in every way that SQLite knows")
    func names() throws {
        let text = """
            /* CREATE TABLE */ create table -- of
            'my table' /* ( */ (
                'from' TEXT NOT NULL, [a[b] INT, "x""y" , `or``der`, "it's" TEXT DEFAULT ')', -- PRIMARY KEY (
                primary key ('from')
            );
            CREATE INDEX 'an index' ON [my table] ("x""y");
            """
        let script = try SchemaScript([SchemaFile(path: "s.sql", text: text)])
        let table = try #require(script.tables.first)
        #expect(table.shape.name == "my table" && table.line == 1)
        #expect(table.columnTexts["from"] == "'from' TEXT NOT NULL" && table.columnTexts["a[b"] == "[a[b] INT")
        #expect(table.columnTexts["x\"y"] == "\"x\"\"y\"" && table.columnTexts["or`der"] == "`or``der`")
        #expect(Set(table.columnLines.sortedKeys).isSuperset(of: table.shape.columns.map(\.name)))
        #expect(table.columnLines["it's"] == 3 && table.shape.createdIndexes.map(\.name) == ["an index"])
    }

    // MARK: Refused and rewritten

    @Test(
        "schema rules: what merging cannot keep is refused, and the rewritten file is accepted",
        arguments: [
            Sample("CREATE TABLE t (v TEXT)", "no primary key", "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)"),
            Sample(
                "CREATE TABLE t (\n  id TEXT, -- which\n  v\n)", "no primary key",
                "CREATE TABLE t (\n  id TEXT NOT NULL PRIMARY KEY, -- which\n  v\n)"),
            Sample("CREATE TABLE t (Id INTEGER, v)", "no primary key", "CREATE TABLE t (Id INTEGER PRIMARY KEY, v)"),
            Sample("CREATE TABLE t (a TEXT NOT NULL UNIQUE, v)", "no primary key", "CREATE TABLE t (a TEXT NOT NULL PRIMARY KEY, v)"),
            Sample(
                "CREATE TABLE t (a NOT NULL, b NOT NULL);\nCREATE UNIQUE INDEX u ON t (a, b)", "no primary key",
                "CREATE TABLE t (a NOT NULL, b NOT NULL, PRIMARY KEY (a, b));\nCREATE UNIQUE INDEX u ON t (a, b)"),
            Sample("CREATE TABLE t (id TEXT PRIMARY KEY)", "must be NOT NULL", "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY)"),
            Sample("CREATE TABLE t (id TEXT NULL PRIMARY KEY)", "must be NOT NULL", "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY)"),
            Sample("CREATE TABLE t (id INTEGER PRIMARY KEY DESC, v)", "must be NOT NULL", "CREATE TABLE t (id INTEGER PRIMARY KEY, v)"),
            Sample(
                "CREATE TABLE t (a, b, PRIMARY KEY (a, b))", "must be NOT NULL",
                "CREATE TABLE t (a NOT NULL, b NOT NULL, PRIMARY KEY (a, b))"),
            Sample(
                "CREATE TABLE t (id TEXT NOT NULL COLLATE NOCASE PRIMARY KEY)", "collation NOCASE",
                "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY)"),
            Sample(
                "CREATE TABLE t (a TEXT, b TEXT, PRIMARY KEY (a, b COLLATE rtrim DESC)) WITHOUT ROWID", "collation RTRIM",
                "CREATE TABLE t (a TEXT, b TEXT, PRIMARY KEY (a, b)) WITHOUT ROWID"),
            Sample(
                "CREATE TABLE t (a TEXT NOT NULL COLLATE NOCASE, PRIMARY KEY (a COLLATE BINARY))", "collation NOCASE",
                "CREATE TABLE t (a TEXT NOT NULL, PRIMARY KEY (a))"),
            Sample(
                "CREATE TABLE t (id INTEGER PRIMARY KEY, mail TEXT UNIQUE NOT NULL DEFAULT '')", "UNIQUE",
                "CREATE TABLE t (id INTEGER PRIMARY KEY, mail TEXT NOT NULL DEFAULT '');\nCREATE INDEX t_mail ON t (mail)"),
            Sample(
                """
                CREATE TABLE "order" (
                    id INTEGER PRIMARY KEY,
                    a TEXT,
                    b TEXT, -- the second
                    CONSTRAINT one UNIQUE (a, b COLLATE NOCASE) ON CONFLICT REPLACE,
                    CHECK (a <> b)
                );
                """, "UNIQUE",
                """
                CREATE TABLE "order" (
                    id INTEGER PRIMARY KEY,
                    a TEXT,
                    b TEXT, -- the second
                    CHECK (a <> b)
                );
                CREATE INDEX order_a_b ON "order" (a, b COLLATE NOCASE);
                """),
            Sample(
                "CREATE TABLE t (\n  id INTEGER PRIMARY KEY,\n  a, -- first\n  UNIQUE (a)\n);\nCREATE INDEX t_a ON t (a DESC);", "UNIQUE",
                "CREATE TABLE t (\n  id INTEGER PRIMARY KEY,\n  a -- first\n);\n"
                    + "CREATE INDEX t_a_2 ON t (a);\nCREATE INDEX t_a ON t (a DESC);"
            ),
            Sample(
                "CREATE TABLE t (id INTEGER PRIMARY KEY, v);\nCREATE UNIQUE /* one */ INDEX IF NOT EXISTS u ON t (v) WHERE v > 0;",
                "UNIQUE",
                "CREATE TABLE t (id INTEGER PRIMARY KEY, v);\nCREATE INDEX IF NOT EXISTS u ON t (v) WHERE v > 0;"),
            Sample(
                "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v, UNIQUE (id COLLATE NOCASE, v))", "UNIQUE",
                "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v);\nCREATE INDEX t_id_v ON t (id COLLATE NOCASE, v)"),
            Sample(
                "CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT NOT NULL, b DATETIME NOT NULL CHECK (b > 1), c UUID NOT NULL)",
                "needs a default value",
                "CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT NOT NULL DEFAULT '', b DATETIME NOT NULL DEFAULT '1970-01-01 00:00:00' "
                    + "CHECK (b > 1), c UUID NOT NULL DEFAULT '')"),
            Sample(
                "CREATE TABLE t (id INTEGER PRIMARY KEY, v INT DEFAULT NULL NOT NULL)", "needs a default value",
                "CREATE TABLE t (id INTEGER PRIMARY KEY, v INT DEFAULT 0 NOT NULL)"),
            Sample(
                "CREATE TABLE t (id INTEGER PRIMARY KEY, v INT NOT NULL DEFAULT 'x') STRICT", "needs a default value",
                "CREATE TABLE t (id INTEGER PRIMARY KEY, v INT NOT NULL DEFAULT 0) STRICT"),
            Sample(
                "CREATE TABLE t (id INTEGER PRIMARY KEY, v INT NOT NULL DEFAULT CURRENT_TIMESTAMP) STRICT", "needs a default value",
                "CREATE TABLE t (id INTEGER PRIMARY KEY, v INT NOT NULL DEFAULT (unixepoch())) STRICT"),
            Sample(
                "CREATE TABLE t (id INTEGER PRIMARY KEY, j TEXT NOT NULL DEFAULT '');\nCREATE INDEX i ON t (json_extract(j, '$.k'));",
                "needs a default value",
                "CREATE TABLE t (id INTEGER PRIMARY KEY, j TEXT NOT NULL DEFAULT '{}');\nCREATE INDEX i ON t (json_extract(j, '$.k'));"),
            Sample(
                "CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT NOT NULL, b DEFAULT 'b', c AS (a -> '$'), d AS (b -> '$'))",
                "needs a default value",
                "CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT NOT NULL DEFAULT '{}', b DEFAULT NULL, c AS (a -> '$'), "
                    + "d AS (b -> '$'))"),
            Sample(
                "CREATE TABLE t (id INTEGER PRIMARY KEY, v NOT NULL DEFAULT (gen_random_uuid()))", "needs a default value",
                "CREATE TABLE t (id INTEGER PRIMARY KEY, v NOT NULL DEFAULT '')"),
            Sample(
                "CREATE TABLE t (rowid TEXT NOT NULL PRIMARY KEY, _rowid_, oid)", "rename one of them",
                "CREATE TABLE t (rowid TEXT NOT NULL PRIMARY KEY, _rowid_, oid) WITHOUT ROWID"),
            Sample(
                "CREATE TABLE t (a TEXT NOT NULL, b INT, PRIMARY KEY (lower(a), b))", "expressions prohibited in PRIMARY KEY",
                "CREATE TABLE t (a TEXT NOT NULL, b INT NOT NULL, PRIMARY KEY (a, b))"),
            Sample("CREATE TABLE b (id INTEGER PRIMARY KEY);\nCREATE TABLE t AS SELECT id FROM b;", "declare the columns", nil),
        ])
    func rewritten(sample: Sample) throws {
        let check = try check(sample.text)
        let refusal = try #require(check.refusal)
        #expect(refusal.violations.contains { $0.message.contains(sample.reason) }, "\(refusal)")
        #expect(check.remaining == nil)
        if let text = sample.rewritten { #expect(check.mended.map(\.text) == [text]) }
        #expect(!refusal.rewrites.isEmpty)
    }

    struct Sample: Sendable, CustomTestStringConvertible {
        let text: String
        let reason: String
        let rewritten: String?

        init(_ text: String, _ reason: String, _ rewritten: String?) {
            (self.text, self.reason, self.rewritten) = (text, reason, rewritten)
        }

        var testDescription: String { text }
    }

    @Test("schema rules: everything that is wrong in all files is said at once, with file and line")
    func allAtOnce() throws {
        let files = [
            SchemaFile(
                path: "a.sql",
                text: """
                    CREATE TABLE users (
                        id INTEGER PRIMARY KEY,
                        name TEXT NOT NULL,
                        mail TEXT UNIQUE
                    );
                    INSERT INTO users VALUES (1, 'a', 'b');
                    INSERT INTO users VALUES (2, 'a', 'c');
                    """),
            SchemaFile(path: "b.sql", text: "CREATE TABLE tags (tag TEXT, \"user\" INT);\n\nCREATE TABLE x (id INTEGER\n PRIMARY KEYY);"),
        ]
        let refusal = try #require(try SchemaCheck(files).refusal)
        #expect(
            refusal.violations.map { "\($0.file):\($0.line) \($0.table ?? "-")" } == [
                "a.sql:3 users", "a.sql:4 users", "a.sql:6 -", "b.sql:1 tags", "b.sql:4 x",
            ])
        #expect(refusal.rewrites.map(\.table) == ["users", "tags"])
        #expect(throws: StoreError.refusedSchema(refusal)) { try SchemaScript(files) }
        #expect("\(refusal)".hasPrefix("a.sql:3: column 'name' of table 'users' is NOT NULL and needs a default value"))
        #expect("\(refusal)".contains("\na.sql:6: unsupported command: INSERT (2 of them, up to line 7): "))
        #expect(
            "\(refusal)".hasSuffix(
                "b.sql:1: this is accepted instead:\n\nCREATE TABLE tags (id INTEGER PRIMARY KEY, tag TEXT, \"user\" INT);"))
    }

    @Test("schema rules: a refusal of hundreds of faults stays readable")
    func bounded() throws {
        let text = (0..<300).map { "CREATE TABLE t\($0) (a TEXT NOT NULL PRIMARY KEY, b TEXT NOT NULL);" }.joined(separator: "\n")
        let refusal = try #require(try check(text).refusal)
        #expect(refusal.violations.count == 300 && refusal.rewrites.count == 300)
        #expect("\(refusal)".utf8.count < 200_000 && "\(refusal)".contains("and 100 more"))
    }

    // MARK: Statements

    @Test(
        "schema rules: statements that are not of a schema are refused, and what to do is said",
        arguments: [
            ("CREATE VIEW v AS SELECT 1", "unsupported command: CREATE VIEW"),
            ("CREATE TEMP TABLE t (id INTEGER PRIMARY KEY)", "CREATE TEMPORARY TABLE"),
            ("CREATE TABLE temp.t (id INTEGER PRIMARY KEY)", "CREATE TEMPORARY TABLE"),
            (
                "CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT CASE 1 WHEN 1 THEN 2 END; SELECT 1; END;",
                "unsupported command: CREATE TRIGGER"
            ),
            ("CREATE VIRTUAL TABLE f USING fts5 (a)", "unsupported command: CREATE VIRTUAL TABLE"),
            ("PRAGMA foreign_keys = ON", "unsupported command: PRAGMA"),
            ("DROP TABLE t", "unsupported command: DROP TABLE without IF EXISTS"), ("DROP INDEX i", "DROP INDEX without IF EXISTS"),
            ("VACUUM", "unsupported command: VACUUM"), ("SET NAMES utf8", "unsupported command: SET"),
            ("CREATE INDEX i ON nowhere (v)", "missing table for index 'i'"),
            ("CREATE TABLE crsql_x (id INTEGER PRIMARY KEY)", "names with crsql are reserved"),
            ("CREATE TABLE a__PATINA_b (id INTEGER PRIMARY KEY)", "names with __patina are reserved"),
            ("CREATE TABLE t__crsql_clock (id INTEGER PRIMARY KEY)", "names with __crsql_ are reserved"),
        ])
    func unsupported(text: String, message: String) throws {
        let check = try check("CREATE TABLE other (id INTEGER PRIMARY KEY);\n\(text)")
        let refusal = try #require(check.refusal)
        #expect(refusal.violations.count == 1 && refusal.violations[0].line == 2)
        #expect(refusal.violations[0].message.contains(message), "\(refusal)")
        #expect(check.remaining == nil && check.mended[0].text == "CREATE TABLE other (id INTEGER PRIMARY KEY);\n")
    }

    @Test(
        "schema rules: what SQLite cannot parse is refused with its message, and is not repaired",
        arguments: [
            ("CREATE TABL t (id INTEGER PRIMARY KEY)", 1, "near \"TABL\": syntax error"),
            ("CREATE TABLE t (id INTEGER PRIMARY KEY,\n v,\n v)", 1, "duplicate column name: v"),
            ("CREATE TABLE t (id INTEGER PRIMARY KEY);\nCREATE INDEX i ON t (w)", 2, "no such column: w"),
            ("CREATE TABLE t (id INTEGER PRIMARY KEY", 1, "incomplete input"), ("DROP TABLE IF EXISTS a, b", 1, "near \",\": syntax error"),
        ])
    func misunderstood(text: String, line: Int, message: String) throws {
        let check = try check(text)
        let refusal = try #require(check.refusal)
        #expect(refusal.violations.map(\.description) == ["s.sql:\(line): \(message)"])
        #expect(refusal.rewrites.isEmpty && check.remaining != nil)
    }

    @Test("schema rules: a dump becomes a schema by leaving out what is named")
    func dump() throws {
        let check = try check(
            """
            PRAGMA foreign_keys=OFF;
            BEGIN TRANSACTION;
            CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT);
            INSERT INTO t VALUES(1,'a;b');
            INSERT INTO t VALUES(2,'c');
            DELETE FROM sqlite_sequence;
            CREATE INDEX i ON t (v);
            COMMIT;
            """)
        #expect(check.refusal?.violations.map(\.line) == [1, 2, 4, 6, 8])
        #expect(check.remaining == nil)
        #expect(check.mended.map(\.text) == ["CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT);\nCREATE INDEX i ON t (v);\n"])
    }

    @Test("schema rules: DROP IF EXISTS before the CREATE declares, behind it it contradicts")
    func dropAndCreate() throws {
        let create = "CREATE TABLE T (id INTEGER PRIMARY KEY, v);\nCREATE INDEX I ON t (v);\n"
        let script = try SchemaScript([
            SchemaFile(
                path: "s.sql",
                text: "DROP TABLE IF EXISTS `t`; DROP INDEX IF EXISTS i;" + create + "DROP TABLE IF EXISTS gone; DROP TABLE IF EXISTS Gone;"
            )
        ])
        #expect(script.tables.map(\.shape.name) == ["T"] && script.droppedTables.map(\.name) == ["gone"])
        let refusal = try #require(try check(create + "DROP INDEX IF EXISTS i;\nDROP TABLE IF EXISTS t").refusal)
        #expect(refusal.violations.map(\.line) == [3, 4])
        #expect(refusal.violations[0].message.contains("conflicts with a CREATE INDEX"))
        #expect(refusal.violations[1].message.contains("conflicts with a CREATE TABLE of the same name at s.sql:1"))
    }

    @Test("schema rules: a table or index that is declared twice is accepted when both say the same")
    func twice() throws {
        let first = "CREATE TABLE t (id INTEGER PRIMARY KEY, v);\nCREATE INDEX i ON t (v);\n"
        #expect(
            try check(first + "CREATE TABLE IF NOT EXISTS T (id integer primary key /* k */, v);\nCREATE INDEX i ON t(v)").refusal == nil)
        let refusal = try #require(
            try check(first + "CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, v, w);\nCREATE INDEX IF NOT EXISTS i ON t (v, id)")
                .refusal)
        #expect(refusal.violations.map(\.line) == [3, 4])
        #expect(refusal.violations[0].message.contains("declared twice, in different forms: first at s.sql:1"))
        #expect(refusal.violations[1].message.contains("declared twice, in different forms: first at s.sql:2"))
    }

    @Test("schema rules: a table that takes no row at all is refused")
    func unusable() throws {
        let refusal = try #require(try check("CREATE TABLE t (id INTEGER PRIMARY KEY, a AS (b), b AS (a))").refusal)
        #expect(refusal.violations.count == 1)
        // Some versions of SQLite say so at once, others when a row is written.
        #expect(refusal.violations[0].message.contains("generated column loop on"))
    }

    @Test("schema rules: an index may stand before its table, in an earlier file")
    func indexFirst() throws {
        let files = [
            SchemaFile(path: "a.sql", text: "CREATE INDEX i ON t (v)"),
            SchemaFile(path: "b.sql", text: "CREATE TABLE t (id INTEGER PRIMARY KEY, v)"),
        ]
        #expect(try SchemaCheck(files).refusal == nil)
    }

    @Test("schema rules: of a folder of migrations the outcome is written down")
    func migrations() throws {
        let check = try check(
            """
            CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT);
            ALTER TABLE users ADD COLUMN mail TEXT NOT NULL DEFAULT '';
            ALTER TABLE users RENAME COLUMN name TO nick;
            CREATE TABLE users_new (id INTEGER PRIMARY KEY, nick TEXT, mail TEXT NOT NULL);
            INSERT INTO users_new SELECT * FROM users;
            DROP TABLE users;
            ALTER TABLE users_new RENAME TO users;
            """)
        #expect(check.remaining == nil)
        let table = try #require(try SchemaScript(check.mended).tables.first)
        #expect(table.shape.name == "users" && table.shape.columns.map(\.name) == ["id", "nick", "mail"])
        #expect(check.mended[0].text.contains("mail TEXT NOT NULL DEFAULT ''"))
    }
}
