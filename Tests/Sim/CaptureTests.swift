// Goal: a captured scenario resembles the cluster that was observed, stays short, and runs as written.
// Method: small simulated clusters are surveyed with the agents' state machine, and observations of large or odd ones are written by hand.

import PatinaProtocol
import PatinaStore
import Testing

@testable import PatinaSim

@Suite struct CaptureTests {
    private static let source = """
        format = 1
        name = "source"
        about = "A cluster to capture."
        [run]
        duration = "9s"
        warmup = "2s"
        drain = "3s"
        [topology]
        nodes = 4
        regions = [{ name = "a", weight = 2 }, { name = "b" }, { name = "c" }]
        [[link]]
        round_trip_ms = [[2], [40, 2], [100, 70.5, 2]]
        [node]
        clock.skew = "100ms"
        swim.gossip_fanout = 7
        [schema]
        rows = [{ table = "items", count = 40 }]
        [[workload]]
        kind = "upsert"
        at = "region:b"
        rate = "10/s"
        keys = { dist = "new" }
        row = "300B"
        [[workload]]
        kind = "delete"
        at = "region:c"
        rate = "5/s"
        keys = { dist = "existing" }
        [[check]]
        always = "no-acked-write-lost"
        """

    private static func observation(hosts: Int, regions: Int) -> ClusterObservation {
        let all = (0..<hosts).map { number in
            ClusterObservation.Host(
                actor: ActorID(high: 1, low: UInt64(number)), region: UInt64(number % regions + 1),
                regionName: String(repeating: "r", count: 60) + "\(number % regions)")
        }
        return ClusterObservation(window: .seconds(10), hosts: all, participants: [all[0].actor])
    }

    @Test("capture: a survey finds the round trips of all pairs of regions, the writes, the settings and skew-free latencies")
    func survey() throws {
        let scenario = try Scenario.parse(Self.source, file: "source.toml")
        #expect(try Scenario.parse(scenario.canonical, file: "canonical.toml").hash == scenario.hash)
        let observed = try SimulatedSurvey.observe(scenario, seed: 1, window: .seconds(4)).observation
        let observation = try ClusterObservation(bytes: observed.bytes)
        let network = CapturedNetwork(observation)
        #expect(network.links.map { Figure.text($0.median) } == ["2", "40", "2", "100", "70.5", "2"])
        #expect(network.links.map(\.isMeasured) == [true, true, false, true, true, false])
        let load = CapturedLoad(observation, network, stores: 4)
        let inserts = try #require(load.streams.first { $0.operation == .insert })
        #expect(inserts.region == 1 && abs(inserts.bytes / inserts.rows - 300) < 1 && (5...15).contains(inserts.transactions))
        #expect(load.streams.count == 2 && load.streams.contains { $0.operation == .delete && $0.region == 2 })
        // The fastest delivery takes 20 ms, and no route more than 56 ms, however wrong the clocks are.
        let propagation = CapturedPropagation(observation)
        #expect(propagation.all.value(of: .p10) >= 20 && propagation.all.value(of: .p50) < 60)
        #expect(propagation.clockSpread > .milliseconds(5))

        let captured = CapturedCluster(observation, name: "cluster")
        #expect(try Scenario.parse(captured.scenario, file: "cluster.toml").node.membership.gossipFanout == 7)
        let measured = captured.measured(scenarioHash: "")
        let read = try MetricsDocument(json: measured.json)
        #expect(read.isCaptured && read.notes == measured.notes && read.distributions == measured.distributions)
    }

    @Test("capture: 1,000 hosts with many regions, long names and many tables take less than 20 KB, and keep their write rate")
    func large() throws {
        var observation = Self.observation(hosts: 1_000, regions: 70)
        for number in 0..<40 {
            let name = "table_\(number)"
            var table = ClusterObservation.Table(name: name, sql: "CREATE TABLE \(name) (id INTEGER NOT NULL PRIMARY KEY, value TEXT)")
            table.rows = 1_000_000
            observation.tables.append(table)
            for region in UInt64(1)...10 {
                observation.writes.streams[WriteProfile.Stream(table: name, region: region, operation: .update)] = WriteProfile.Totals(
                    transactions: 10_000, rows: 10, cells: 10, bytes: 500)
            }
        }
        let captured = CapturedCluster(observation, name: "cluster")
        #expect(captured.scenario.utf8.count < 20_000)
        let scenario = try Scenario.parse(captured.scenario, file: "cluster.toml")
        #expect(scenario.topology.nodes == 1_000 && scenario.topology.regions.count == CapturedNetwork.regionLimit)
        let rate = scenario.workloads.reduce(0.0) { $0 + 1e9 / Double($1.interval.nanoseconds) }
        #expect(abs(rate - 400) < 4)
    }

    @Test("capture: writes to an unknown table are reported, and the scenario keeps their rate")
    func unassigned() throws {
        var observation = Self.observation(hosts: 2, regions: 1)
        observation.writes.streams[WriteProfile.Stream(table: "gone", region: 1, operation: .delete)] = WriteProfile.Totals(
            transactions: 200_000, rows: 200)
        let captured = CapturedCluster(observation, name: "cluster")
        #expect(captured.guesses.contains { $0.hasPrefix("20 transactions a second") && $0.contains("\"gone\"") })
        #expect(try Scenario.parse(captured.scenario, file: "cluster.toml").workloads.map(\.interval) == [.milliseconds(50)])
    }

    @Test("capture: a table that a migration has created and renamed keeps its writes, also without a key and in a large cluster")
    func migrated() throws {
        let source = """
            format = 1
            name = "source"
            about = "A cluster with a shared schema."
            run = { duration = "8s", warmup = "3s", drain = "3s" }
            topology.nodes = 2
            fault = [
              { kind = "ddl", select = "node:0", at = "2s", sql = ["CREATE TABLE a (v TEXT NOT NULL)", "ALTER TABLE a RENAME TO b"] },
            ]
            workload = [{ kind = "sql", rate = "10/s", sql = "INSERT INTO b VALUES ('x')" }]
            check = [{ always = "no-acked-write-lost" }]
            """
        let found = try SimulatedSurvey.observe(try Scenario.parse(source, file: "source.toml"), seed: 1, window: .seconds(2))
        var large = Self.observation(hosts: 101, regions: 1)
        (large.tables, large.writes) = (found.observation.tables, found.observation.writes)
        for observation in [found.observation, large] {
            let scenario = try Scenario.parse(CapturedCluster(observation, name: "c", shared: found.shared).scenario, file: "c.toml")
            #expect(scenario.workloads.map(\.table) == ["b"] && scenario.sharesSchema == (observation.hosts.count == 2))
        }
    }

    @Test("capture: one idle host without tables, beside a dead one, gives a scenario that passes")
    func idle() throws {
        var observation = Self.observation(hosts: 2, regions: 2)
        observation.hosts[1].state = .down
        let captured = CapturedCluster(observation, name: "cluster")
        let scenario = try Scenario.parse(captured.scenario, file: "cluster.toml")
        #expect(scenario.topology.nodes == 1 && scenario.workloads.isEmpty && captured.latencySummary == nil)
        #expect(Simulation(scenario: scenario, seed: 1).run().valid)
    }

    @Test(
        "capture: a table changes only as much as generated rows require",
        arguments: [
            ("a TEXT, b TEXT AS (upper(a))", nil), ("a TEXT CHECK (a IN ('x', ')')), CHECK (id < 9)", .checksDisabled),
            ("a TEXT, b TEXT AS (json_extract(a, '$.b')) STORED", .simplified), ("a JSON", .simplified),
            ("a JSONB", .simplified), ("a INTEGER, b INTEGER AS (100 / (a % 7)) NOT NULL", .simplified), ("\"a\"\"\u{301}\" TEXT", nil),
            ((0..<70).map { "c\($0) INTEGER" }.joined(separator: ", "), .simplified),
        ] as [(String, CapturedTable.Change?)])
    func tables(columns: String, change: CapturedTable.Change?) throws {
        let table = ClusterObservation.Table(name: "t", sql: "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, \(columns))")
        let captured = try #require(CapturedTable(table, isWritten: true))
        #expect(captured.change == change && captured.shape != nil)
        // A table without writes is never changed. If it rejects the simulator's trial row, the scenario omits it and says so.
        #expect(CapturedTable(table, isWritten: false)?.sql == (columns.contains("100 /") ? nil : table.sql + ";\n"))
    }

    @Test("capture: odd names, comments, uncounted and shrinking tables give a scenario that passes and has no comments")
    func awkward() throws {
        var observation = Self.observation(hosts: 2, regions: 2)
        (observation.hosts[0].regionName, observation.hosts[1].regionName) = ("a,node:1", "\u{903}b")
        let sql = "CREATE TABLE t (\r\n  \"clé\" TEXT NOT NULL PRIMARY KEY, -- hunter2\r\n  a/* hunter2\n'' */STRING\r\n)"
        observation.tables = [
            ClusterObservation.Table(name: "t", sql: sql),
            ClusterObservation.Table(name: "u", sql: "CREATE TABLE u (a TEXT NOT NULL PRIMARY KEY) -- hunter2"),
        ]
        observation.tables[0].rows = 0
        for (operation, rows) in [(WriteProfile.Operation.update, UInt64(10)), (.delete, 20)] {
            observation.writes.streams[WriteProfile.Stream(table: "t", region: 1, operation: operation)] = WriteProfile.Totals(
                transactions: rows * 1_000, rows: rows, cells: rows, bytes: operation == .update ? 3_000 : 0)
        }
        let plain = CapturedTable(observation.tables[0], isWritten: false)
        #expect(plain?.sql == "CREATE TABLE t (\n  \"clé\" TEXT NOT NULL PRIMARY KEY,\n  a\nSTRING\n);\n")
        let captured = CapturedCluster(observation, name: "cluster")
        #expect(captured.schema == nil && !captured.scenario.contains("hunter2"))
        let short = ["run.duration=8s", "run.warmup=3s", "run.drain=3s", "schema.rows.0.count=1", "schema.rows.1.count=5"]
        let scenario = try Scenario.parse(captured.scenario, file: "cluster.toml")
        // Two deletes a second for 80 s, and 50 rows to spare.
        #expect(scenario.initialRows.map(\.count) == [1_000, 210])
        #expect(scenario.tables.first { $0.name == "t" }?.paddedColumns == 1)
        #expect(Simulation(scenario: try Scenario.parse(captured.scenario, file: "cluster.toml", overrides: short), seed: 1).run().valid)
    }

    @Test("scenario: run.load scales the rates, and a table of round trips and pooled keys reject what they cannot mean")
    func keys() throws {
        #expect(try Scenario.parse(Self.source, file: "s", overrides: ["run.load=2.5"]).workloads[0].interval == .milliseconds(40))
        for mistake in [
            "link.0.round_trip_ms=[[2],[4],[1,1,1]]", "link.0.round_trip_ms=[[-2],[4,1],[1,1,1]]", "link.0.latency=5ms",
            "workload.1.keys.dist=new", "workload.0.keys.n=5", "schema.rows.0.table=missing", "run.load=0",
        ] {
            #expect(throws: ScenarioError.self) { try Scenario.parse(Self.source, file: "s", overrides: [mistake]) }
        }
    }
}
