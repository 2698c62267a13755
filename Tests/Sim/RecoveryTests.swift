// Goal: a simulated host has an agent's health problems, and the liveness check fails in each way in which a host can stay in trouble.

import PatinaHost
import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimEngine
@testable import PatinaSimScenario

@Suite struct RecoveryTests {
    private func simulation(_ faults: String, _ overrides: String...) throws -> Simulation {
        let text = """
            format = 1
            name = "recovery"
            about = "Three agents."
            run = { duration = "40s", warmup = "2s", drain = "30s" }
            topology = { nodes = 3, join = { via = "first", over = "100ms" } }
            node = { defaults = "agent", checks = { recovery = "20s" } }
            workload = [{ kind = "upsert", rate = "5/s", to = "35s" }]
            fault = [\(faults)]
            check = [{ always = "queues-bounded" }]
            """
        return Simulation(scenario: try Scenario.parse(text, file: "recovery.toml", overrides: overrides), seed: 1)
    }

    private func problems(at node: Int, after seconds: Int, in simulation: Simulation) -> [String] {
        simulation.advance(to: .zero + .seconds(seconds))
        return simulation.agents?.findings.readStatus(of: simulation.hosts[node]).map(\.subject) ?? []
    }

    @Test(
        "status: a fault raises the problem that an agent would report",
        arguments: [
            (#"kind = "clock-step", select = "node:1", by = "10s""#, "jump"),
            (#"kind = "clock-step", select = "node:0", by = "10s""#, "apart"),
            (#"kind = "partition-one", for = "forever""#, "alone"),
            (#"kind = "table-pause", select = "node:0", for = "forever""#, "table items"),
            (#"kind = "clone", select = "node:2", of = "node:1", for = "1s""#, "twin"),
        ])
    func status(fault: String, subject: String) throws {
        let simulation = try simulation("{ at = \"5s\", \(fault) }")
        #expect(problems(at: 1, after: 4, in: simulation) == [])
        #expect((0..<3).contains { problems(at: $0, after: 25, in: simulation).contains(subject) })
    }

    @Test("status: a full disk is a problem until the host can write again")
    func fullDisk() throws {
        let fault = #"{ kind = "disk-full", select = "node:1", at = "3s", for = "6s" }"#
        let simulation = try simulation(fault, "workload.0.row=40KiB", "workload.0.to=8s")
        #expect(Set(problems(at: 1, after: 8, in: simulation)).isSuperset(of: ["writes", "low"]))
        #expect(problems(at: 1, after: 39, in: simulation) == [])
    }

    @Test(
        "recovery: a host that stays in trouble fails the check",
        arguments: [
            (#"kind = "pause", select = "node:0", at = "5s", for = "forever""#, "node:0 does not run"),
            (#"kind = "table-pause", select = "node:0", at = "5s", for = "forever""#, "the table items is paused"),
            (#"kind = "ddl", select = "node:1", at = "32s", sql = ["DROP TABLE absent"]"#, "node:1 has accepted no DDL"),
            (#"kind = "ddl", select = "node:1", at = "9s", sql = ["ALTER TABLE items RENAME TO other"]"#, "has accepted no write"),
        ])
    func trouble(fault: String, detail: String) throws {
        let report = try simulation("{ \(fault) }").run()
        #expect(report.checks.contains { $0.name == HostCheck.recovery.rawValue && $0.detail.contains(detail) }, "\(report.failures)")
    }

    @Test("recovery: the operator resumes a table whose pause failed to commit and survived the restart")
    func failedPause() throws {
        // The first pause creates the table of pauses, so that the second fails in its own commit.
        let faults = """
            { kind = "table-pause", select = "node:0", at = "3s", for = "1s" },
            { kind = "disk-error", select = "node:0", operation = "sync", at = "6s", for = "10ms" },
            { kind = "table-pause", select = "node:0", at = "6001ms", for = "9s" }
            """
        let simulation = try simulation(faults, "node.disk.synchronous=full")
        #expect(problems(at: 1, after: 14, in: simulation).contains("table items"))
        let report = simulation.run()
        #expect(report.valid, "\(report.failures)")
    }

    @Test("recovery: versions that a full disk refused stop counting as lag once their writer has returned without them")
    func unstoredAndLost() throws {
        let faults = """
            { kind = "disk-full", select = "node:1-2", at = "4s", for = "6s" },
            { kind = "restore-backup", select = "node:0", age = "5s", at = "9s", for = "2s" }
            """
        let writes = """
            workload=[{ kind = "upsert", rate = "5/s", at = "node:0", row = "40KiB", from = "5s", to = "8s" }, \
            { kind = "upsert", rate = "1/s", from = "15s", to = "95s" }]
            """
        let report = try simulation(faults, writes, "run.duration=100s", "run.drain=80s", "node.checks.recovery=70s").run()
        #expect(report.valid, "\(report.failures)")
    }

    @Test("recovery: a problem that a fault explains passes, and every host writes")
    func explained() throws {
        let report = try simulation(#"{ kind = "clock-step", select = "node:1", by = "10s", at = "5s" }"#).run()
        #expect(report.valid && report.metric("host.recovered") == 3, "\(report.failures)")
    }
}
