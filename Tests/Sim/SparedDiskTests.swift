// Goal: `loses = "nothing"` spares a disk only if it must, and a run whose fault was spared does not pass.
// Method: a rule that only a real wipe violates.

import Testing

@testable import PatinaSim
@testable import PatinaSimScenario

@Suite struct SparedDiskTests {
    private func run(_ faults: String, kind: String = "wipe") throws -> SimulationReport {
        let text = """
            format = 1
            name = "spared"
            about = "Node 2 is wiped if that loses nothing."
            run = { duration = "70s", drain = "20s" }
            topology = { nodes = 5, join = { via = "first" } }
            schema.sql = "CREATE TABLE flags (id INTEGER NOT NULL PRIMARY KEY, v INTEGER);"
            workload = [{ kind = "sql", rate = "2/s", at = "node:1", sql = "INSERT INTO flags VALUES ({id}, 1)" }]
            [[check]]
            always = "empty"
            name = "flags are never empty"
            after = "30s"
            at = "node:2"
            query = "SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM flags)"
            [[fault]]
            id = "wipe"
            kind = "\(kind)"
            select = "node:2"
            loses = "nothing"
            at = "45s"
            for = "2s"
            \(faults)
            """
        return Simulation(scenario: try Scenario.parse(text, file: "spared.toml"), seed: 1).run()
    }

    @Test(
        "spared disks: an absent member does not prevent a wipe while other hosts know its address",
        arguments: ["kind = 'crash'\nfor = '33s'", "kind = 'remove'\nby = 'node:1'"])
    func absentMember(absence: String) throws {
        let report = try run(
            "[[fault]]\nkind = 'permanent-crash'\nselect = 'node:0'\nat = '10s'\n[[fault]]\nselect = 'node:4'\nat = '15s'\n\(absence)")
        #expect(report.failures.contains("flags are never empty"), "\(report.checks)")
    }

    @Test("spared disks: a fault that only stops its node has no effect, even beside a random one", arguments: ["wipe", "reused-address"])
    func sparedFault(kind: String) throws {
        let report = try run(
            "[[fault]]\nkind = 'crash'\nselect = ['node:0', 'node:1', 'node:3', 'node:4']\nat = '44s'\nfor = '4s..5s'", kind: kind)
        let detail = "wipe had no effect: loses = \"nothing\" spared the disk of node:2"
        #expect(report.missingChecks.contains { $0.detail.contains(detail) }, "\(report.checks)")
    }
}
