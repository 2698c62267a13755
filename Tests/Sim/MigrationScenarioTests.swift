// Goal: a scenario tests an application as it is deployed, with its dialect, migrations, transactions, services and keys.
// Method: small scenarios whose rules show what was written, and the files of scenarios/migrations.

import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimScenario

@Suite struct MigrationScenarioTests {
    private static let head = """
        format = 1
        name = "app"
        about = "Two nodes for tests."
        [run]
        duration = "4s"
        warmup = "1s"
        drain = "1s"
        [topology]
        nodes = 2
        join = { via = "first", over = "10ms" }

        """
    private static let postgres = """
        [schema]
        dialect = "postgres"
        sql = '''
        CREATE TABLE t (id serial PRIMARY KEY, n integer, u uuid DEFAULT gen_random_uuid(), made timestamptz DEFAULT now());
        INSERT INTO t (n) VALUES (0);
        '''

        """

    private static func workload(_ sql: String, _ keys: String = "rate = '10/s'") -> String {
        "[[workload]]\nkind = 'sql'\n\(keys)\nsql = \"\(sql)\"\n"
    }

    private static func rule(_ query: String = "SELECT 1 WHERE false") -> String { "[[check]]\nat-rest = 'empty'\nquery = \"\(query)\"\n" }
    private static func ddl(_ sql: String) -> String { "[[fault]]\nkind = 'ddl'\nselect = 'node:0'\nat = '2s'\nsql = \"\(sql)\"\n" }

    private func scenario(_ parts: [String]) throws -> Scenario { try Scenario.parse(Self.head + parts.joined(), file: "app.toml") }
    private func run(_ parts: String...) throws -> SimulationReport { Simulation(scenario: try scenario(parts), seed: 1).run() }
    private func example(_ name: String) throws -> Scenario { try Scenario.load(path: "\(ScenarioLibrary.root)migrations/\(name).toml") }

    @Test("migrations: a drop during a partition strands writes, which a rule finds and why describes")
    func stranded() throws {
        let run = FailingRun(scenario: try example("drop-column"), seed: 1, mutant: nil)
        let journal = RunJournal(run, check: nil)
        #expect(journal.failure?.name == "at-rest empty (every user has a contact)")
        let count = try #require(journal.failure?.answers).groups.map { if case .rows(let table) = $0.reply { table.count } else { 0 } }
        let sentences = StrandedWrites.sentences(run, journal)
        #expect(sentences.contains { $0.contains("users.email without seeing \(count[0]) transactions of node:2") }, "\(sentences)")
    }

    @Test("migrations: the same change in two steps loses nothing")
    func twoSteps() throws {
        let report = Simulation(scenario: try example("drop-column-in-two-steps"), seed: 1).run()
        #expect(report.checks.allSatisfy { $0.valid && $0.isJudged } && report.metric("host.unseen_writes") == 0, "\(report.checks)")
    }

    @Test("migrations: the canonical form needs no folder, and repeats identities, times and UUIDs")
    func selfContained() throws {
        let original = try example("application")
        let copy = try Scenario.parse(original.canonical, file: "/nowhere/scenario.toml")
        let reports = [original, copy].map { Simulation(scenario: $0, seed: 1).run() }
        #expect(reports[0].checks.allSatisfy { $0.valid && $0.isJudged }, "\(reports[0].checks)")
        #expect(reports[0] == reports[1])
    }

    @Test("PostgreSQL: identities, now() and UUIDs are those of the node, and its syntax is not taken for parameters")
    func values() throws {
        let sql =
            "INSERT INTO t (n) SELECT 3-{n: -1..-1} WHERE $x$;{$x$ ILIKE ';_' AND NOT '{}'::jsonb ? 'a' AND {node} = ANY(ARRAY[{node}])"
        let report = try run(
            Self.postgres, Self.workload(sql, "once = '1500ms'\nat = 'node:0'"), Self.workload(sql, "once = '2500ms'\nat = 'node:1'"),
            Self.rule("SELECT count(DISTINCT u), sum(n), min(id)::numeric AS min, date_trunc('second', max(made)) AS last FROM t"))
        #expect(report.checks[0].detail.hasSuffix("(count = 3, sum = 8, min = 1.0, last = '2026-01-01 00:00:02+00')"), "\(report.checks)")
    }

    @Test(
        "interactive transactions: a plain read loses updates on one node, and a lock does not",
        arguments: [("", "", false), ("", "FOR UPDATE", true), ("ISOLATION LEVEL SERIALIZABLE", "", true)])
    func locks(level: String, lock: String, holds: Bool) throws {
        let sql =
            "BEGIN \(level); SELECT n FROM t WHERE id = 1 \(lock); UPDATE t SET n = {read.n} + 1 WHERE id = 1; "
            + "INSERT INTO t DEFAULT VALUES; COMMIT"
        let report = try run(
            Self.postgres, Self.workload(sql, "rate = '15/s'\nat = 'node:0'\nthink = '20ms'"),
            Self.rule("SELECT n FROM t WHERE n <> (SELECT count(*) - 1 FROM t)"))
        #expect(report.checks.map(\.valid) == [holds, true] && report.checks.allSatisfy(\.isJudged), "\(report.checks)")
        #expect(holds || report.checks[0].answers != nil)
    }

    @Test("interactive transactions: statements are apart by the think time, and a missing row rolls everything back")
    func dialogue() throws {
        let once = "once = '2s'\nthink = '100ms'"
        let report = try run(
            Self.workload(
                "BEGIN; INSERT INTO items (id, amount) VALUES (1, {elapsed}) RETURNING amount; "
                    + "UPDATE items SET amount = {elapsed} - {read.amount}; COMMIT", once),
            Self.workload("BEGIN; INSERT INTO items (id) VALUES (2); SELECT 1 AS a WHERE 0; SELECT {read.a}; COMMIT", once),
            Self.rule("SELECT id, amount FROM items"))
        #expect(report.checks[0].detail.hasSuffix("1 row: (id = 1, amount = 100)"), "\(report.checks)")
    }

    @Test("migrations: SQLite's dialect may use a new column, and the oracle leaves a replaced one alone")
    func newColumn() throws {
        let report = try run(
            "[schema]\nsql = 'CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL)'\n",
            Self.ddl("ALTER TABLE notes RENAME COLUMN text TO title; ALTER TABLE notes ADD COLUMN text TEXT"),
            Self.workload("INSERT INTO notes (id, text) VALUES ({id}, 'a')"), Self.workload("UPDATE notes SET title = 'b'"),
            Self.rule("SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM notes WHERE title = 'b')"), "[[check]]\nalways = 'matches-oracle'")
        #expect(report.valid && report.checks[1].isJudged, "\(report.checks)")
    }

    @Test("services and keys: their workloads reach the other node's tables", arguments: ["", postgres])
    func servicesAndKeys(schema: String) throws {
        let report = try run(
            schema, "[[workload]]\nkind = 'kv'\nrate = '5/s'\nat = 'node:0'\nrow = '9B'\nkeys = { dist = 'uniform', n = 1 }\n",
            "[[workload]]\nkind = 'register'\nrate = '5/s'\nat = 'node:0'\n",
            "[[check]]\nalways = 'empty'\nat = 'node:1'\nquery = 'SELECT node, name FROM __patina_services'\n",
            Self.rule("SELECT key, length(value) AS bytes FROM consul_kv"))
        #expect(report.checks.map { $0.facts?.rows } == [[["node = 'node-0'", "name = 'web'"]], [["key = 'app/0'", "bytes = 9"]]])
    }

    @Test("rules: one that a running node cannot answer to the end does not pass")
    func partlyRan() throws {
        let report = try run(
            Self.postgres, Self.ddl("ALTER TABLE t ADD m integer"), Self.ddl("ALTER TABLE t RENAME n TO k"),
            "[[fault]]\nkind = 'partition-halves'\nat = '1500ms'\n",
            "[[check]]\nalways = 'empty'\nquery = 'SELECT n FROM t WHERE false'\n",
            "[[check]]\neventually = 'empty'\nafter = '2s'\nwithin = '500ms'\nquery = 'SELECT m FROM t WHERE false'\n")
        let causes = ["node:0 cannot run the query", "node:1 cannot run the query"]
        #expect(zip(report.checks, causes).allSatisfy { !$0.isJudged && $0.detail.contains($1) }, "\(report.checks)")
        #expect(report.verdict == .noVerdict)
    }

    @Test("workloads: one that changes nothing, or is always rejected, proves nothing")
    func idleWorkloads() throws {
        let schema = "[schema]\nshared = true\n"
        #expect(try run(schema, Self.workload("DELETE FROM items"), Self.rule()).checks.map(\.isJudged) == [false, false])
        let rejected = try run(schema, Self.workload("INSERT INTO items (id) VALUES (1), (1)"), Self.rule())
        #expect(rejected.verdict == .noVerdict && !rejected.valid && rejected.writes.acknowledged == 0 && rejected.writes.rejected > 0)
    }

    @Test("workloads: one of keys or services fails if none of its requests succeeds", arguments: ["kv", "register"])
    func failedRequests(kind: String) throws {
        let workloads = (0..<2).map { "[[workload]]\nkind = '\(kind)'\nrate = '10/s'\nat = 'node:\($0)'\nto = '2s'\n" }.joined()
        for (fault, cause) in [("crash", "node:1 was not running"), ("disk-full", "node:1 ")] {
            let report = try run(
                workloads, "[[fault]]\nkind = '\(fault)'\nselect = 'node:1'\nat = '900ms'\n", "[[check]]\nnever = 'suspected'")
            let failed = report.checks.filter { $0.name.hasPrefix("workload") }
            #expect(failed.map(\.name) == ["workload.1 runs"] && failed.allSatisfy { !$0.valid && $0.detail.contains(cause) }, "\(failed)")
        }
    }

    @Test("workloads: a built-in one leaves no verdict if the schema rejects all of its writes")
    func rejectedWrites() throws {
        let workloads = ["1s", "2500ms"].map { "[[workload]]\nkind = 'upsert'\nrate = '20/s'\nfrom = '\($0)'\n" }.joined()
        let report = try run("[schema]\nshared = true\n", workloads, Self.ddl("ALTER TABLE items RENAME TO things"), Self.rule())
        #expect(report.verdict == .noVerdict && report.missingChecks.map(\.name) == ["workload.1 runs"], "\(report.checks)")
    }

    @Test("migrations: one whose node was down leaves no verdict, even if its fault has another node")
    func missedMigration() throws {
        let crash = "[[fault]]\nkind = 'crash'\nselect = 'node:0'\nat = '1900ms'\nfor = '200ms..300ms'\n"
        let migration = Self.ddl("ALTER TABLE t ADD m integer")
        let report = try run(Self.postgres, migration, crash, Self.rule())
        #expect(report.verdict == .noVerdict && report.missingChecks.map(\.name) == ["faults strike"], "\(report.checks)")
        #expect(report.faults[0].shortfall == "node:0 was not running")
        let result = WorkerResult(report)
        #expect(result.valid && !result.hasVerdict && result.unevaluated.map(\.check) == ["faults strike"])
        #expect(try run(Self.postgres, migration.replacing("node:0", with: "node:0,1"), crash, Self.rule()).verdict == .noVerdict)
    }

    @Test("rules: one about services is evaluated without further settings")
    func servicesRule() throws {
        #expect(try run(Self.rule("SELECT 1 UNION ALL SELECT 2 FROM __patina_services")).checks[0].facts?.rows == [["1 = 1"]])
    }

    @Test("migrations: one that the rows refuse fails the seed, also in a swarm")
    func refusedByRows() throws {
        let report = try run(
            Self.postgres, Self.workload("INSERT INTO t DEFAULT VALUES"), Self.workload("UPDATE t SET m = 1"),
            Self.ddl("ALTER TABLE t ADD m integer, ALTER n SET NOT NULL"), Self.rule("SELECT m FROM t"))
        let causes = ["column \"m\" does not exist", "no transaction of workload.1 completed: column", "node:0 refused it"]
        #expect(report.checks.count == 3 && zip(report.checks, causes).allSatisfy { $0.detail.contains($1) }, "\(report.checks)")
        #expect(WorkerResult(report).failures.map(\.check) == ["migrations run"])
    }

    @Test(
        "set-up: all nodes have the earlier migrations at time 0, however they join", arguments: [("first", "1ms"), ("3 random", "900ms")])
    func setUp(via: String, latency: String) throws {
        let text = Self.head + Self.postgres + Self.workload("UPDATE t SET n = n + 1") + "[[link]]\nlatency = '\(latency)'\n"
        let rule = "[[check]]\nalways = 'empty'\nquery = 'SELECT 1 WHERE (SELECT count(*) FROM t) <> 1'\n"
        let overrides = ["topology.join.via=\(via)", "topology.join.over=1s", "run.warmup=0s"]
        let simulation = Simulation(scenario: try Scenario.parse(text + rule, file: "app.toml", overrides: overrides), seed: 1)
        #expect(simulation.now < .zero && simulation.referee.metrics.versionsAcknowledged == 0)
        let report = simulation.run()
        #expect(report.valid && report.writes.rejected == 0, "\(report.checks)")
    }

    @Test("set-up: the first identity is 1 only on the host that founds the cluster", arguments: [("first", true), ("3 random", false)])
    func identities(via: String, isOne: Bool) throws {
        let text = Self.head + Self.postgres + Self.rule("SELECT id FROM t WHERE id <> 1")
        let report = Simulation(scenario: try Scenario.parse(text, file: "app.toml", overrides: ["topology.join.via=\(via)"]), seed: 1)
            .run()
        #expect(report.verdict == (isOne ? .passed : .failed), "\(report.checks)")
    }

    @Test("set-up: a cluster that cannot form has no verdict, and a node that starts after the warmup stays out of it")
    func forming() throws {
        let cut = try run(Self.postgres, "[[link]]\nloss = '100%'\n", Self.rule())
        #expect(cut.missingChecks.map(\.name) == ["the application is set up"], "\(cut.checks)")
        let overrides = ["topology.join.via=first", "topology.join.over=5s", "run.duration=20s", "run.warmup=1s"]
        let late = try Scenario.parse(Self.head + Self.postgres + Self.rule(), file: "app.toml", overrides: overrides)
        #expect(Simulation(scenario: late, seed: 1).hosts.map(\.isUp) == [true, false])
    }

    @Test("settings: db.constraints and db.migrations apply as on an agent")
    func settings() throws {
        let (refusing, unique) = ("[node]\ndb.constraints = 'refuse'\n", "CREATE UNIQUE INDEX ON t (n)")
        #expect(try run(Self.postgres, Self.ddl(unique), Self.rule()).valid)
        for parts in [[Self.postgres, Self.ddl(unique)], [Self.postgres.replacing("INSERT", with: unique + "; INSERT")]] {
            #expect(try run(parts.joined(), refusing, Self.rule()).checks.filter { !$0.valid }.map(\.name) == ["migrations run"])
        }
        let drop = Self.postgres + Self.ddl("ALTER TABLE t DROP u") + "[[fault]]\nkind = 'partition-halves'\nat = '1s'\nfor = '5s'\n"
        for (value, verdict) in [("reachable-hosts", SimulationReport.Verdict.passed), ("all-hosts", .noVerdict)] {
            let overrides = ["run.duration=12s", "run.drain=5s", "node.db.migrations=\(value)"]
            let report = Simulation(scenario: try Scenario.parse(Self.head + drop + Self.rule(), file: "", overrides: overrides), seed: 1)
                .run()
            #expect(report.verdict == verdict, "\(report.checks)")
        }
    }

    @Test(
        "migrations: SQL that can never run is refused with the cause",
        arguments: [
            (workload("UPDATE t SET m = 1"), "column \"m\""), (workload("BEGIN; DELETE FROM t"), "ends with COMMIT"),
            (workload("DELETE FROM t WHERE id = $1"), "in braces"), (workload("DROP TABLE t"), "kind ddl"),
            (workload("BEGIN; SELECT n FROM t; SELECT {read.m}; COMMIT"), "earlier results are n"),
            (workload("SET TIME ZONE 'Asia/Tokyo'"), "not supported"), (workload("SELECT $a$ /*"), "unterminated"),
            (workload("LOCK TABLE s"), "does not exist"), (workload("BEGIN READ ONLY; DELETE FROM t; COMMIT"), "cannot write"),
            (workload("BEGIN; SELECT 1; DELETE FROM t; SELECT 1; SELECT 1; COMMIT", "once = '1s'\nthink = '1s..3s'"), "writer for 6s"),
            (rule("WITH d AS (DELETE FROM t RETURNING id) SELECT * FROM d"), "must be a SELECT"),
            (ddl("ALTER TABLE s ADD a int"), "the migration cannot run"), ("shared = false\n", "need the shared schema"),
            ("[node]\ndefaults = 'node'\n", "need defaults"), ("migrations = 'nowhere'\n", "not a readable folder"),
            ("migrations = '\(ScenarioLibrary.root)migrations/shop'\nuntil = 3\n", "2_shipping"),
        ])
    func refused(text: String, cause: String) throws {
        let error = try #require(throws: ScenarioError.self) { _ = try scenario([Self.postgres, text, Self.rule()]) }
        #expect(error.message.contains(cause) && error.line != nil, "\(error)")
    }
}
