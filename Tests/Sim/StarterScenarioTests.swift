// Goal: starter scenarios pass as written, short forms keep the hash, lists of nodes work, and explanations follow the merge rule.
// Method: small scenarios in this process. scripts/e2e/getting_started.py and starters.py run the commands.

import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimScenario

@Suite struct StarterScenarioTests {
    private static let partition = "[[fault]]\nkind = 'partition'\nsides = [['node:0'], ['rest']]\nat = '2s'\nfor = '1500ms'\n"

    private func example(_ name: String, adding more: String = "", _ overrides: String...) throws -> Scenario {
        try Scenario.parse(try #require(StarterScenario.example(name)) + more, file: "a.toml", overrides: overrides)
    }

    @Test("sim new: an example passes as written, and its rule fails in a partition", arguments: StarterScenario.examples.map(\.name))
    func examples(name: String) throws {
        #expect(Simulation(scenario: try example(name), seed: 1).run().checks.allSatisfy { $0.valid && $0.isJudged })
        let broken = try example(name, adding: Self.partition)
        #expect(Simulation(scenario: broken, seed: 1).run().checks.filter { !$0.valid }.map(\.name) == broken.rules.map(\.name))
    }

    @Test(
        "why: a conflict is explained by the step of the merge rule that decided it",
        arguments: [
            ("UPDATE flags SET rollout = 50", "node:0's value 50", "both have column version 2, and the greater value wins"),
            ("UPDATE flags SET rollout = 7; UPDATE flags SET rollout = -1", "node:0's value -1", "(column version 3 against 2)"),
            ("UPDATE flags SET rollout = 0.5", "node:1's value 0", "ranked by type"),
            ("DELETE FROM flags", "node:0's deletion", "(causal length 2 against 1)"),
            ("UPDATE flags SET rollout = 0", "node:", "the greater actor ID"),
            ("UPDATE flags SET rollout = 51", "node:1's value 0", "the latest write wins"),
        ])
    func conflicts(sql: String, winner: String, reason: String) throws {
        var scenario = try example("flags", adding: Self.partition, "workload.release-bot.sql=\(sql)")
        if sql.hasSuffix("51") { scenario.node.latestWriteWins = ["flags"] }
        let run = FailingRun(scenario: scenario, seed: 1, mutant: nil)
        let journal = RunJournal(run, check: nil)
        let sentences = MergeConflicts(run, journal).sentences(steps: journal.commits.map(\.step), rule: scenario.rules[0], offending: [])
        let sentence = try #require(sentences.first)
        #expect(sentences.count == 1 && sentence.contains("(name = 'checkout'): \(winner)") && sentence.contains(reason), "\(sentences)")
    }

    @Test("short form: it has the hash of the scenario, no defaults, and SQL on several lines")
    func concise() throws {
        let schema = #"schema.sql="CREATE TABLE flags (\n name TEXT NOT NULL PRIMARY KEY, -- \\ \"\"\"\r\n killed, \"rollout\"\n);""#
        let scenario = try example("flags", adding: Self.partition, schema, "node.swim.period=3s")
        let text = scenario.concise
        #expect(try Scenario.parse(text, file: "a.toml").hash == scenario.hash)
        #expect(text.contains("[node]\ndefaults = \"agent\"\nswim.period = \"3s\"\n\n"), "\(text)")
        #expect(text.contains("sql = \"\"\"\nCREATE TABLE flags (\n") && !text.contains("loss") && !text.contains("keys"), "\(text)")
    }

    @Test("shrinking: odd times are rounded, coarsely first, and round ones stay")
    func rounding() throws {
        var scenario = try example("flags", adding: Self.partition)
        #expect(scenario.roundings.isEmpty)
        scenario.workloads[0].interval = .nanoseconds(1_333_333_332)
        #expect(scenario.roundings.map { Quantity.print($0.workloads[0].interval) } == ["1300ms", "1330ms", "1333ms"])
    }

    @Test("selectors: a list names nodes and regions, as a text or as an array, and survives shrinking")
    func lists() throws {
        let regions = "topology.regions=[{ name = 'a' }, { name = 'b' }]"
        let scenario = try example("flags", "topology.nodes=6", regions, "workload.setup.at=['node:0', 'node:2', 'region:b']")
        let at = scenario.workloads[0].at
        var random = Random(seed: 1)
        let expected = (0..<6).filter { $0 == 0 || $0 == 2 || scenario.topology.placement[$0] == 1 }
        #expect(at.choose(from: scenario.topology, taken: Array(repeating: false, count: 6), using: &random) == expected)
        #expect(try Scenario.parse(scenario.canonical, file: "a.toml").workloads[0].at.text == "node:0,2,region:b")
        #expect(scenario.keeping([1, 2, 5])?.workloads[0].at.text == "node:1,region:b")
    }

    @Test("selectors: a link rule with a list applies to the same links as one with a range")
    func listsInLinks() throws {
        func latencies(_ nodes: String) throws -> [SimulationReport.Metric] {
            let links = "link=[{ from = '\(nodes)', to = '\(nodes)', latency = '80ms' }, { latency = '2ms' }]"
            let scenario = try example("flags", links, "workload.setup.at=node:1", "workload.release-bot.at=node:2")
            return Simulation(scenario: scenario, seed: 1).run().metrics.filter { $0.name.hasPrefix("propagation.") }
        }
        let range = try latencies("node:1-2")
        #expect(try latencies("node:1,2") == range && latencies("node:0") != range)
    }
}
