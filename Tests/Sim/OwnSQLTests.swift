// Goal: transactions and rules in SQL do what the manual says, errors in them are reported with their line, and the application bugs fail
// and pass as their page says.
// Method: small scenarios whose rules show what was written; the files of scenarios/mistakes with their first seed.

import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimScenario

@Suite struct OwnSQLTests {
    private static let head = """
        format = 1
        name = "own"
        about = "Two nodes for tests."
        [run]
        duration = "4s"
        warmup = "1s"
        drain = "2s"
        [topology]
        nodes = 2
        join = { via = "first", over = "10ms" }
        [schema]
        sql = '''
        CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, a, b);
        CREATE TABLE stamped (id INTEGER NOT NULL PRIMARY KEY, made TEXT DEFAULT CURRENT_TIMESTAMP);
        '''

        """
    private static let workload = "[[workload]]\nkind = \"sql\"\nrate = \"30/s\"\n"
    private static let insertion = workload + "sql = \"INSERT INTO t (id, a) VALUES ({id}, {node})\"\n"
    private static let atRest = "[[check]]\nat-rest = \"empty\"\n"
    private static let harmless = atRest + "query = \"SELECT 1 WHERE 0\"\n"

    private func scenario(_ text: String) throws -> Scenario { try Scenario.parse(Self.head + text, file: "own.toml") }
    private func run(_ text: String) throws -> SimulationReport { Simulation(scenario: try scenario(text), seed: 1).run() }

    @Test("own SQL: a mistake of applications fails as written, and holds when repaired", arguments: ScenarioLibrary.files(in: "mistakes"))
    func mistakes(name: String) throws {
        let path = "\(ScenarioLibrary.root)mistakes/\(name).toml"
        let scenario = try Scenario.load(path: path)
        let report = Simulation(scenario: scenario, seed: 1).run()
        let declared = try FileAccess.read(path).split(separator: "\n").filter { $0.hasPrefix("# fails: ") }.map { String($0.dropFirst(9)) }
        #expect(declared.count == (name.hasSuffix("-repaired") ? 0 : 1))
        #expect(report.checks.filter { !$0.valid }.map(\.name) == declared, "\(report.failures)")
        #expect(report.checks.allSatisfy { $0.isJudged })
        #expect(try Scenario.parse(scenario.canonical, file: path).hash == scenario.hash)
        #expect(try FileAccess.read(ScenarioLibrary.root + "../docs/guides/application-design.md").contains("mistakes/\(name).toml"))
    }

    @Test("own SQL: the latest write wins only if its writer has the setting, whose tables must exist")
    func latestWriteWins() throws {
        let path = "\(ScenarioLibrary.root)mistakes/later-write-lost-repaired.toml"
        let text = try FileAccess.read(path)
        let without = try Scenario.parse(text + "[[node.where]]\nselect = \"node:1\"\ndb.latest_write_wins = []\n", file: path)
        let failed = Simulation(scenario: without, seed: 1).run().checks.filter { !$0.valid }
        #expect(failed.map(\.name) == ["at-rest empty (the features are off)"])
        for (wrong, message) in [("[\"flag\"]", "the schema has no table \"flag\""), ("[1]", "must be a list of tables")] {
            let error = #expect(throws: ScenarioError.self) { try Scenario.parse(text.replacing("[\"flags\"]", with: wrong), file: path) }
            #expect(error?.description.contains(message) == true)
        }
    }

    @Test(
        "own SQL: each kind of rule objects, and says where, when and to which rows",
        arguments: [
            ("rule-always", "the invariant is violated on node:2, 1 row: (id = 1)"),
            ("rule-eventually", "not within 1s after 2.000000s: the invariant is violated on node:0, 1 row: (notes = 0)"),
            ("rule-at-rest", "at 8.000000s the invariant is violated on node:0"), ("rule-of-the-whole", "1 row: (node = 0, notes = "),
            ("rule-of-every-kind", "the invariant is violated on node:2, 1 row: (awaited = 0)"), ("counter-forgotten", "counted = "),
            ("statement-fails", "cannot run workload.0: malformed JSON"),
        ])
    func problems(name: String, words: String) throws {
        let simulation = Simulation(scenario: try Scenario.load(path: "\(ScenarioLibrary.root)negative/\(name).toml"), seed: 1)
        let report = simulation.run()
        #expect(report.checks.filter { !$0.valid }.map(\.name) == (try NegativeScenarios.fails(name)))
        #expect(report.failures.contains(words), "\(report.failures)")
        #expect(simulation.referee.checks.firstViolation != nil)
    }

    @Test("own SQL: parameters are bound, a name is one value, and the checks of the merge look at own tables too")
    func parameters() throws {
        let report = try run(
            Self.workload + """
                sql = '''
                INSERT INTO t (id, a) VALUES ({id}, {choice: it's x;--}); -- a comment; with {braces}
                INSERT INTO t (id, a, b) VALUES (-{id}, {n: -2..2}, '{};' || {n})
                '''
                \(Self.atRest)query = '''SELECT count(DISTINCT a) AS drawn FROM t HAVING drawn <> 7'''
                \(Self.atRest)query = '''SELECT * FROM t WHERE iif(id > 0, a NOT IN ('it''s', 'x;--'), abs(a) > 2 OR b <> '{};' || a)'''
                [[check]]
                always = "matches-oracle"
                [[check]]
                always = "no-acked-write-lost"
                """)
        #expect(report.valid && report.checks.count == 5 && report.checks.allSatisfy { $0.isJudged }, "\(report.failures)")
    }

    @Test("own SQL: a client writes what it has read after it has thought, and nothing without a row")
    func reading() throws {
        let once = "[[workload]]\nkind = \"sql\"\nonce = \"1s\"\n"
        let report = try run(
            """
            \(once)read = "SELECT {elapsed} AS began"
            think = "250ms"
            sql = "INSERT INTO t VALUES (1, {read.began}, {elapsed})"
            \(once)read = "SELECT 1 WHERE 0"
            sql = "INSERT INTO t (id) VALUES (2)"
            \(Self.atRest)query = "SELECT * FROM t"
            """)
        #expect(report.checks[0].detail.hasSuffix("1 row: (id = 1, a = 1000, b = 1250)"), "\(report.failures)")
        #expect(
            report.checks[1].detail == "workload.0: 1 transaction changed data, 0 changed nothing; "
                + "workload.1: 0 transactions changed data, 1 changed nothing")
    }

    @Test("own SQL: a constraint takes the whole transaction back, and is no failure")
    func constraint() throws {
        let report = try run(
            Self.workload + "at = \"node:0\"\nsql = [\"INSERT INTO t (id) VALUES ({id})\", \"INSERT INTO t (id) VALUES (0)\"]\n"
                + Self.atRest + "query = \"SELECT count(*) AS n FROM t HAVING n <> 2\"")
        #expect(report.valid && report.checks[1].detail.hasSuffix("violated a constraint"), "\(report.checks)")
    }

    @Test("own SQL: a rule is not evaluated without writes, or if the nodes never come to rest")
    func unevaluated() throws {
        #expect(try run(Self.harmless).checks[0].detail.hasPrefix("not evaluated: nothing was written"))
        let result = try run(Self.insertion + Self.forever + Self.harmless).checks[0]
        #expect(!result.isJudged && result.isRequired && result.detail.contains("do not have the same versions"))
    }

    @Test("own SQL: an eventually rule that holds before the sides have merged must hold afterwards too")
    func eventuallyAtRest() throws {
        let report = try run(
            Self.workload + """
                sql = "INSERT INTO t (id) SELECT {id} WHERE NOT EXISTS (SELECT 1 FROM t)"
                [[fault]]
                kind = "partition-halves"
                at = "500ms"
                [[check]]
                eventually = "empty"
                after = "heal"
                within = "2s"
                query = "SELECT count(*) FROM t HAVING count(*) > 1"
                """)
        #expect(report.verdict == .failed && report.checks[0].detail.hasPrefix("it held at 2.000000s, but at rest"), "\(report.checks)")
    }

    @Test("own SQL: nodes that crash, stand still and lose power answer again afterwards", arguments: ["crash", "pause", "power-loss"])
    func faults(kind: String) throws {
        let report = try run(
            Self.workload + """
                read = "SELECT count(*) AS n FROM t"
                think = "20ms"
                sql = "INSERT INTO t (id, a) VALUES ({id}, {read.n})"
                [[fault]]
                id = "away"
                kind = "\(kind)"
                select = "node:1"
                at = "1300ms"
                for = "300ms"
                [[check]]
                eventually = "empty"
                after = "away.end"
                within = "2s"
                at = "node:1"
                query = "SELECT 1 WHERE (SELECT count(*) FROM t) < 15"
                """)
        #expect(report.valid && report.checks.allSatisfy { $0.isJudged }, "\(report.checks)")
    }

    @Test("own SQL: a failure is shrunk to less that breaks the same rule")
    func shrinking() throws {
        var command = ShrinkCommand(source: ScenarioLibrary.root + "mistakes/job-taken-twice.toml")
        command.runs = 12
        let outcome = try command.run { _ in }
        #expect(outcome.violated == "always empty (a job runs once)" && outcome.scenario.rules.count == 1 && outcome.after.faults == 0)
        #expect(!Simulation(scenario: try Scenario.parse(outcome.text, file: "small.toml"), seed: outcome.seed).run().valid)
    }

    private static let laterDefault = """
        [[fault]]
        id = "wider"
        kind = "schema-change"
        select = "*"
        at = "1500ms"
        destructive = "yes"
        sql = ["CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, a, b, c DEFAULT (random()));"]

        """

    /// The last line of each is the wrong one.
    private static let refusals: [(String, String)] =
        [
            ("UPDATE t SET a = random()", "random() is not deterministic"), ("UPDATE t SET a = CURRENT_TIMESTAMP", "{now}"),
            ("UPDATE t SET a = datetime('NOW')", "'now' is not"), ("UPDATE t SET a = unixepoch()", "without a time"),
            ("UPDATE t SET a = strftime('%s')", "without a time"), ("UPDATE t SET a = date(b, 'localtime')", "time zone"),
            ("INSERT INTO stamped (id) VALUES (1)", "stamped.made would take its default"),
            ("UPDATE t SET a = {kye}", "did you mean \"key\""), ("UPDATE t SET a = 'user-{key}'", "bound, not pasted"),
            ("UPDATE t SET a = {n: 1..2}, b = {n: 1..3}", "defined in two ways"), ("UPDATE t SET a = {n: 3..1}", "smaller one first"),
            ("UPDATE t SET a = {n:}", "no values to choose"), ("UPDATE t SET a = {key", "not closed"),
            ("UPDATE t SET a = {}", "is not one of"),
            ("UPDATE t SET a = ?1", "in braces"), ("UPDATE t SET a = {read.a}", "no read query"), ("UPDATE t SET c = 1", "no such column"),
            ("UPDATE {choice: t} SET a = 1", "syntax error"), ("DROP TABLE t", "DROP TABLE t"),
            ("UPDATE t SET a = 'u{amount: 1..5}'", "bound, not pasted"), ("UPDATE t SET a = 'u{ key }'", "bound, not pasted"),
            ("UPDATE t SET a = '[{colour: red green}]'", "json_object"), ("UPDATE t SET a = {c: 'a' 'b'}", "neither quotes nor commas"),
            ("UPDATE t SET a = {c: a, b}", "neither quotes nor commas"), ("UPDATE t SET a = {n: 1-100}", "smaller one first"),
            ("UPDATE t SET a = `current_date`()", "CURRENT_DATE is not"), (#"UPDATE t SET a = date(\"now\")"#, "use double quotes"),
        ].map { (harmless + workload + "sql = \"\($0.0)\"", $0.1) } + others

    private static let others: [(String, String)] = [
        (harmless + workload + "read = \"SELECT id FROM t\"\nsql = \"DELETE FROM t WHERE id = {read.di}\"", "the columns of read are id"),
        (harmless + insertion + "read = \"DELETE FROM t\"", "must be a SELECT"), (harmless + insertion + "think = \"1s\"", "no read"),
        (harmless + "[[workload]]\nkind = \"upsert\"\nsql = \"SELECT 1\"", "only a workload of kind sql"),
        (atRest + "query = \"SELECT * FROM u\"", "no such table"), (atRest + "query = \"SELECT {key}\"", "no parameters"),
        (atRest + "query = \"SELECT 1; SELECT 2\"", "one SELECT"), (harmless + "at = \"node:2\"", "numbered from 0 to 1"),
        (atRest + "each = \"SELECT a FROM t\"\nquery = \"SELECT * FROM t\"", "answers (node, a)"), (harmless + "within = \"1s\"", "has no"),
        (harmless + "[[check]]\neventually = \"converged\"\nwithin = \"1s\"\nafter = \"none.end\"", "no fault"),
        (atRest + #"query = 'SELECT * FROM t WHERE "c" < 0'"#, "no such column: c, in query; use double quotes"),
        (atRest + "each = 'SELECT a FROM t'\n" + #"query = 'SELECT * FROM answers WHERE "b" < 0'"#, "use double quotes"),
        (atRest + "query = \"SELECT * FROM t WHERE a = '{node}'\"", "no parameters"), (atRest + "query = 'PRAGMA page_size'", "a SELECT"),
        (harmless + laterDefault + insertion.dropLast(), "t.c would take its default"),
    ]

    @Test("own SQL: what cannot run, or would run differently each time, is refused with its line", arguments: refusals)
    func refused(text: String, words: String) throws {
        let error = try #require(throws: ScenarioError.self) { _ = try scenario(text) }
        #expect("\(error)".contains(words), "\(error)")
        #expect(error.line == (Self.head + text).split(separator: "\n", omittingEmptySubsequences: false).count, "\(error)")
    }

    @Test("own SQL: JSON in quotes, names in double quotes, a draw over two lines and newer functions of the whole are taken")
    func lookAlikes() throws {
        let report = try run(
            Self.workload + """
                sql = '''INSERT INTO "t" ("id", a, b) VALUES ({id}, '{"key": {"n": 1, "id": 2}} {n:1} {a: 1, b: 2}', {n:\r
                1..2})'''
                \(Self.atRest)each = 'SELECT "b" FROM t'
                query = '''SELECT * FROM answers WHERE concat("b", 'x') NOT IN ('1x', '2x')'''
                """)
        #expect(report.valid && report.checks.allSatisfy { $0.isJudged }, "\(report.checks)")
    }

    @Test("own SQL: reading a scenario stops a statement that writes much, and still validates the next one")
    func largeWrite() throws {
        func failingAtRow20(bytes: Int) -> String {
            Self.workload + """
                sql = '''WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20)
                INSERT INTO t SELECT i, abs(-9223372036854775807 - i / 20), zeroblob(\(bytes)) FROM n'''

                """
        }
        let large = failingAtRow20(bytes: 1 << 20)
        _ = try scenario(large + Self.harmless)
        let error = try #require(throws: ScenarioError.self) { _ = try scenario(large + failingAtRow20(bytes: 100_000) + Self.harmless) }
        #expect("\(error)".contains("integer overflow") && "\(error)".contains("zeroblob(100000)"), "\(error)")
    }

    @Test("own SQL: a misspelled column of a result fails the run, also if the dry run cannot see it", arguments: ["a", "aa"])
    func misspelledResult(column: String) throws {
        let report = try run(
            Self.workload + """
                sql = '''BEGIN; INSERT INTO t VALUES ({id}, 1, zeroblob(iif({id} IS NULL, 5000000, 1)));
                SELECT a FROM t; UPDATE t SET b = {read.\(column)}; COMMIT'''
                \(Self.harmless)
                """)
        #expect(report.valid == (column == "a"), "\(report.failures)")
        #expect(report.valid || report.failures.contains("{read.aa} is in none of the earlier results"), "\(report.failures)")
    }

    @Test("own SQL: a transaction is rejected if a schema change has taken away a column of its read")
    func vanishedResult() throws {
        let text =
            Self.head + Self.insertion + Self.workload + """
                read = "SELECT * FROM t"
                sql = "UPDATE t SET a = {read.b} WHERE id = {read.id}"
                [[fault]]
                kind = "ddl"
                select = "node:0"
                at = "3s"
                sql = "ALTER TABLE t RENAME COLUMN b TO c"
                \(Self.harmless)
                """
        let report = Simulation(scenario: try Scenario.parse(text, file: "own.toml", overrides: ["run.duration=8s"]), seed: 1).run()
        #expect(report.missingChecks.contains { $0.detail.contains("{read.b} is in none of the earlier results") }, "\(report.checks)")
    }

    private static let endless = "(WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT max(x) FROM c)"
    private static let forever = "[[fault]]\nid = \"cut\"\nkind = \"partition-halves\"\nat = \"1s\"\nfor = \"forever\"\n"
    private static let runaways: [String] = [
        "\(workload)sql = 'INSERT INTO t (id, a) VALUES ({id}, \(endless))'\n\(harmless)",
        "\(workload)read = 'SELECT \(endless)'\nsql = 'DELETE FROM t'\n\(harmless)",
        "[[check]]\nalways = 'empty'\nquery = 'SELECT \(endless)'",
        "\(forever)\(atRest)query = 'SELECT 1 FROM t a, t b, t c, t d, t e, t f, t g WHERE a.a + b.a + c.a + d.a + e.a + f.a + g.a < 0'",
        "\(atRest)each = 'SELECT a FROM t'\nquery = 'SELECT \(endless)'",
    ]

    @Test("own SQL: what never ends fails the run, in the same way each time, and other clients go on", arguments: runaways)
    func runaway(text: String) throws {
        var scenario = try scenario(Self.insertion + text)
        scenario.stepLimit = StepLimit(steps: 100_000)
        let reports = (0..<2).map { _ in Simulation(scenario: scenario, seed: 1).run() }
        #expect(reports[0].failures.contains("it takes more than 100000 steps"), "\(reports[0].checks)")
        #expect([["own SQL runs"], ["rules run"]].contains(reports[0].checks.filter { !$0.valid }.map(\.name)), "\(reports[0].checks)")
        #expect(reports[0].traceHash == reports[1].traceHash && reports[0].failures == reports[1].failures)
    }

    @Test("own SQL: the bound is for each statement, however many steps all take together")
    func manyShortOnes() throws {
        let count = "(WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 2000) SELECT max(x) FROM c)"
        var scenario = try scenario(
            "\(Self.workload)sql = 'INSERT INTO t (id, a) VALUES ({id}, \(count))'\n"
                + "[[check]]\nalways = 'empty'\nquery = 'SELECT 1 WHERE \(count) = 0'")
        scenario.stepLimit = StepLimit(steps: 100_000)
        let report = Simulation(scenario: scenario, seed: 1).run()
        #expect(report.valid && report.checks.allSatisfy { $0.isJudged }, "\(report.checks)")
    }

    @Test("own SQL: a node that comes back empty as the window opens does not answer for the others")
    func opening() throws {
        let report = try run(
            Self.insertion + """
                [[fault]]
                id = "wiped"
                kind = "wipe"
                select = "node:1"
                at = "1500ms"
                for = "200ms"
                [[check]]
                eventually = "empty"
                after = "wiped.end"
                within = "1s"
                query = "SELECT id FROM t"
                """)
        #expect(report.checks[0].detail.hasPrefix("not within 1s"), "\(report.checks)")
    }

    @Test("own SQL: a workload of which nothing comes through is not said to run")
    func nothingComesThrough() throws {
        let twice = "sql = 'INSERT INTO t (id) VALUES (-1), (-1)'\n"
        let result = try run(Self.insertion + Self.workload + twice + Self.harmless).checks[1]
        #expect(!result.isJudged && result.detail.contains("no transaction of workload.1 completed: UNIQUE constraint"), "\(result)")
    }

    @Test("own SQL: what only looks like the clock is taken")
    func taken() throws {
        let statement = "INSERT INTO stamped (id, made) VALUES ({id}, 'now' || 'random()' || datetime({now} / 1000, 'unixepoch'))"
        let rule = "query = \"SELECT * FROM stamped WHERE made NOT LIKE 'nowrandom()2026-01-01 00:00:0_'\""
        let report = try run(Self.workload + "sql = \"\(statement)\"\n" + Self.atRest + rule)
        #expect(report.valid && report.checks[0].isJudged, "\(report.checks)")
    }
}
