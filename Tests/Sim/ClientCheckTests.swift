// Goal: the checks of answers stay in force while a host is in trouble, and an exemption covers only what it names.

import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimEngine
@testable import PatinaSimScenario

@Suite struct ClientCheckTests {
    private func run(_ faults: String, _ overrides: String..., mutant: Mutant? = nil) throws -> SimulationReport {
        let text = """
            format = 1
            name = "clients"
            about = "Three agents."
            run = { duration = "40s", warmup = "2s", drain = "20s" }
            topology = { nodes = 3, join = { via = "first", over = "100ms" } }
            node = { defaults = "agent" }
            workload = [{ kind = "upsert", rate = "10/s", keys = { dist = "sequential" } }]
            fault = [\(faults)]
            check = [{ always = "no-acked-write-lost" }, { always = "matches-oracle" }]
            """
        return Simulation(scenario: try Scenario.parse(text, file: "clients.toml", overrides: overrides), seed: 1, mutant: mutant).run()
    }

    private func failed(_ report: SimulationReport) -> [String] { report.checks.filter { !$0.valid }.map(\.name) }

    @Test("exemptions: the default restore destroys unsent writes, and only their rows are excused")
    func destroyedWrites() throws {
        let faults = """
            { kind = "partition-one-way", select = "node:2", at = "8s", for = "2s" },
            { kind = "restore", select = "node:2", age = "4s", at = "10s", for = "1s" }
            """
        #expect(failed(try run(faults)) == ["always no-acked-write-lost"])
        let accepted = try run(faults, "node.checks.accept_limits=true")
        #expect(accepted.valid && accepted.metric("host.destroyed_versions") ?? 0 > 0, "\(accepted.failures)")
        let rows = try #require(accepted.coverage.first { $0.check == "always no-acked-write-lost" })
        #expect(rows.judged < rows.occasions && rows.judged > rows.occasions * 8 / 10)
        let wrong = try run(faults, "node.checks.accept_limits=true", mutant: .acknowledgedWithoutCommit)
        #expect(failed(wrong).contains("always no-acked-write-lost"))
    }

    @Test("exemptions: reads are checked after a clone")
    func afterClone() throws {
        let faults = #"{ kind = "clone", select = "node:2", of = "node:1", at = "1s", for = "200ms" }"#
        #expect(try run(faults).valid)
        #expect(failed(try run(faults, "workload.0.from=10s", mutant: .cellDropped)).contains(HostCheck.wholeTransactions.rawValue))
    }

    @Test("errors: a host that stays unready fails without `checks.recovery`")
    func neverReady() throws {
        let faults = #"{ kind = "restart", select = "node:1", at = "3s" }"#
        let report = try run(faults, "run.duration=60s", "node.mutant=never-ready-again", "node.checks.accept_known_faults=true")
        #expect(failed(report) == [HostCheck.errors.rawValue])
    }
}
