import Foundation
import PatinaAccess
import PatinaProtocol
import Testing

@testable import PatinaAgent

/// Goal: what a scrape says for given facts. Method: the declarations, without a node. `scripts/e2e/metrics.py` has real ones.
@Suite struct MetricsTests {
    private static let own = ActorID(high: 1, low: 1)

    private func lines(_ facts: Scrape) -> Set<Substring> { Set(PrometheusMetric.text(facts).split(separator: "\n")) }

    private func parse(_ lines: String, as dialect: Dialect = .patina) throws -> AgentConfiguration {
        let text = "[db]\npath = 'a'\n[gossip]\naddr = '127.0.0.1:1'\nplaintext = true\n[api]\naddr = '127.0.0.1:2'\n" + lines
        return try AgentConfiguration.parse(text, file: "c.toml", dialect: dialect)
    }

    @Test("metrics: the documentation has their tables, and no name stands twice")
    func documentation() throws {
        let page = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("../../docs/reference/metrics.md")
        let text = try String(contentsOf: page.standardized, encoding: .utf8)
        for metrics in [PrometheusMetric.ours, PrometheusMetric.ofProcess, PrometheusMetric.ofCorrosion] {
            let isThere = text.contains(PrometheusMetric.table(metrics))
            #expect(isThere, "write this:\n\(PrometheusMetric.table(metrics))")
        }
        let names = PrometheusMetric.all.flatMap { [$0.name] + $0.aliases }
        #expect(Set(names).count == names.count)
    }

    @Test("metrics: what is missing is summed up by the state of who wrote it, and ranges are counted for sync")
    func gaps() {
        let actors = (2...5).map { ActorID(high: $0, low: 1) }
        var scattered = IntervalSet(1...2)
        scattered.insert(7...9)
        let needs = [scattered, IntervalSet(1...10), IntervalSet(1...100), IntervalSet(1...3_000_000_000)]
        let progress = zip(actors, needs).map { TelemetrySnapshot.Progress(actor: $0, head: $1.max ?? 0, needs: $1, partials: []) }
        var facts = Scrape(status: TelemetrySnapshot(actor: Self.own, aliveMembers: 2, gaps: 7, progress: progress))
        facts.status.members = zip([Self.own] + actors, [Member.State.alive, .alive, .down, .left]).map { actor, state in
            Member(record: MemberRecord(actor: actor, address: loopback, generation: 1), incarnation: 0, state: state)
        }
        facts.status.hosts = facts.status.members.map { HostReport(MemberReport($0)) }
        facts.status.metrics = NodeMetrics()
        facts.status.metrics?.bufferedChanges = [actors[0]: 300]
        let expected: Set<Substring> = [
            #"corro_db_gaps_sum{peer_state="Alive"} 5"#, #"corro_db_gaps_sum{peer_state="Suspect"} 0"#,
            #"corro_db_gaps_sum{peer_state="Down"} 110"#, #"corro_db_gaps_sum{peer_state="orphan"} 3000000000"#,
            #"corro_sync_client_needed_v2{traffic="sync"} 5"#, #"corro_sync_client_needed{traffic="sync"} 5"#,
            #"corro_db_buffered_changes_v2_total{peer_state="Alive"} 300"#, #"corro_db_buffered_changes_total{peer_state="Alive"} 300"#,
            "corro_gossip_members 1", "corro_gossip_member_states 3", #"patina_members{state="alive"} 2"#, "patina_missing_versions 7",
            "patina_caught_up 1",
        ]
        #expect(expected.subtracting(lines(facts)) == [])
    }

    @Test("metrics: a node that is behind without gaps says what it lacks")
    func firstLoad() {
        var (facts, condition) = (Scrape(status: TelemetrySnapshot(actor: Self.own)), NodeHealth())
        (condition.behind, condition.missingVersions) = (.seconds(30), 12_345)
        let record = MemberRecord(actor: Self.own, address: loopback, generation: 1)
        var host = HostReport(MemberReport(Member(record: record, incarnation: 0, state: .alive)))
        (host.isSelf, host.condition) = (true, condition)
        facts.status.hosts = [host]
        #expect(lines(facts).contains("patina_missing_versions 12345"))
    }

    @Test("metrics: a sum over tables does not fall when a table is dropped or recreated")
    func lastingSum() {
        var sum = MonotonicSum()
        let looks: [[(name: String, value: UInt64)]] = [[("a", 5), ("b", 2)], [("b", 3)], [("a", 1), ("b", 3)], [("a", 1), ("b", 1)]]
        #expect(looks.map { sum.total($0) } == [7, 8, 9, 10])
    }

    @Test("metrics: buckets hold all that is within their bound, the bound included")
    func histogram() {
        var facts = Scrape(status: TelemetrySnapshot(actor: Self.own))
        facts.status.metrics = NodeMetrics()
        for lag in [Duration.zero, .seconds(1), .milliseconds(1_500), .seconds(61)] { facts.status.metrics?.commitLag.record(lag) }
        let name = "corro_agent_changes_commit_lag_seconds"
        let buckets = [("0.001", 1), ("0.2", 1), ("1", 2), ("2", 3), ("60", 3), ("+Inf", 4)].map { "\(name)_bucket{le=\"\($0)\"} \($1)" }
        #expect(Set((buckets + ["\(name)_sum 63.5", "\(name)_count 4"]).map { $0[...] }).subtracting(lines(facts)) == [])
    }

    @Test("metrics: a transaction that is stopped for keeping other writers waiting counts as too large")
    func stoppedTransaction() {
        #expect(NodeMetrics.Refusal(.timedOut("too slow")) == .tooLarge)
        #expect(NodeMetrics.Refusal(.interrupted) == .interrupted)
    }

    @Test("metrics: no name of a table ends its label or its line")
    func escaping() {
        var facts = Scrape(status: TelemetrySnapshot(actor: Self.own))
        facts.tables = [DatabaseStatistics.Table(name: "a\"\u{301}} 1\r\nb\\")]
        let expected = Array("\npatina_table_changes_total{table=\"a\\\"\u{301}} 1\r\\nb\\\\\"} 0\n".utf8)
        #expect(Array(PrometheusMetric.text(facts).utf8).firstRange(of: expected) != nil)
    }

    @Test("metrics: tables beyond the limit are summed up, and who has a series keeps it")
    func boundedTables() {
        var labels = ScrapeLabels(tables: BoundedLabel(limit: 2))
        func told(_ names: String...) -> [String] {
            let tables = names.map { name in
                var table = DatabaseStatistics.Table(name: name)
                table.rows = 10
                return table
            }
            return labels.bounded(tables).map { "\($0.name) \($0.rows ?? 0)" }
        }
        #expect(told("b", "c", "d", "other") == ["b 10", "c 10", "other 20"])
        #expect(told("a", "b", "c", "d") == ["b 10", "c 10", "other 20"])
        #expect(told("a", "c", "d") == ["a 10", "c 10", "other 10"])
    }

    @Test("metrics: the slowest of the regions beyond the limit is reported, and no host has a series")
    func boundedRegions() {
        var labels = ScrapeLabels(regions: BoundedLabel(limit: 1))
        let origins: [(ArrivalLag.Origin, Int)] = [(.region(""), 1), (.region("b"), 3), (.region("c"), 2), (.host(Self.own), 9)]
        let totals = labels.bounded(["", "b", "c"].reduce(into: [:]) { $0[$1] = LagTotal(count: 2, sum: .seconds(3)) })
        let lags = labels.bounded(origins.map { ArrivalLag($0, median: .seconds($1), percentile99: .seconds(2 * $1)) })
        #expect(lags.map(\.region) == ["none", "other"])
        #expect(lags.map(\.percentile99) == [.seconds(2), .seconds(6)])
        #expect(totals.map(\.name) == ["none", "other"] && totals.last?.item == LagTotal(count: 4, sum: .seconds(6)))
    }

    @Test("metrics: every summary has a sum and a count, also for a region without recent writes")
    func summaries() {
        var facts = Scrape(status: TelemetrySnapshot(actor: Self.own), memoryLimits: [], process: nil)
        facts.lags = [("east", .seconds(1), .seconds(2))]
        facts.lagTotals = [("east", LagTotal(count: 3, sum: .milliseconds(4_500))), ("idle", LagTotal(count: 1, sum: .seconds(7)))]
        let lines = PrometheusMetric.text(of: PrometheusMetric.all.filter { $0.kind == .summary }, facts).split(separator: "\n")
        let expected = [
            #"{region="east",quantile="0.5"} 1"#, #"{region="east",quantile="0.99"} 2"#, #"_sum{region="east"} 4.5"#,
            #"_count{region="east"} 3"#, #"_sum{region="idle"} 7"#, #"_count{region="idle"} 1"#,
        ]
        #expect(lines.filter { !$0.hasPrefix("#") }.map(String.init) == expected.map { "patina_write_lag_seconds" + $0 })
    }

    @Test("metrics: Corrosion's key is taken in both spellings, and without it there are none", arguments: [Dialect.patina, .corrosion])
    func key(dialect: Dialect) throws {
        #expect(try parse("", as: dialect).metrics.address == nil)
        for lines in ["[telemetry]\nprometheus.addr = '0.0.0.0:9090'", "[telemetry.prometheus]\nbind_addr = '0.0.0.0:9090'"] {
            let configuration = try parse(lines, as: dialect)
            #expect(configuration.metrics.address == Address("0.0.0.0:9090") && configuration.warnings == [])
        }
    }

    @Test(
        "metrics: a key with which earlier versions started ends only who is called as corrosion (lines)",
        arguments: ["[telemetry]\nprometheus.addr = 'localhost:9090'", "[telemetry.prometheus]"])
    func mistakes(lines: String) throws {
        #expect(try parse(lines).warnings.count == 1 && parse(lines).metrics.address == nil)
        #expect(throws: ConfigurationError.self) { try parse(lines, as: .corrosion) }
    }

    @Test("metrics: a token that would not be demanded ends the start (line)", arguments: ["token = ''", "tokn = 'a'", "bearer = 'a'"])
    func guards(line: String) {
        #expect(throws: ConfigurationError.self) { try parse("[telemetry.prometheus]\naddr = '0.0.0.0:9090'\n" + line) }
    }

    @Test(
        "metrics: table names are not public unless the HTTP API exposes them too (api, metrics, exposed)",
        arguments: [
            ("", "", true), ("", "tables = false", false), ("authorization.bearer = 's'", "", false),
            ("authorization.bearer = 's'", "token = 't'", true), ("authorization.bearer = 's'", "tables = true", true),
            ("tokens_file = 't.toml'", "", false),
        ])
    func tables(api: String, metrics: String, logsProgress: Bool) throws {
        #expect(try parse("\(api)\n[telemetry.prometheus]\naddr = '0.0.0.0:9090'\n\(metrics)").exportsTableMetrics == logsProgress)
    }
}
