// Goal: `loses = "nothing"` spares a disk only if it must, and an application does not pass if its fault replaced no disk.
// Method: a rule that only a real wipe violates.

import Testing

@testable import PatinaSim
@testable import PatinaSimScenario

@Suite struct SparedDiskTests {
    private func run(_ faults: String, fault: String = "kind = 'wipe'\nat = '45s'", loses: String = "nothing") throws -> SimulationReport {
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
            \(fault)
            select = "node:2"
            loses = "\(loses)"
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

    @Test(
        "spared disks: a fault that only stops its node gives no verdict, even beside a random one",
        arguments: [
            "kind = 'wipe'\nat = '45s'", "kind = 'reused-address'\nat = '45s'", "kind = 'wipe'\nevery = '3s'\nfrom = '40s'\nto = '47s'",
        ])
    func sparedFault(fault: String) throws {
        let report = try run(
            "[[fault]]\nkind = 'crash'\nselect = ['node:0', 'node:1', 'node:3', 'node:4']\nat = '39s'\nfor = '9s..10s'", fault: fault)
        #expect(report.missingChecks.contains { $0.detail.contains("wipe had no effect: it did not replace") }, "\(report.checks)")
    }

    @Test("spared disks: a clone of a host that has never started gives no verdict")
    func cloneWithoutSource() throws {
        let report = try run(
            "[[fault]]\nkind = 'crash'\nselect = 'node:3'\nat = '0s'\nfor = '49s'", fault: "kind = 'clone'\nof = 'node:3'\nat = '45s'",
            loses: "anything")
        #expect(report.missingChecks.contains { $0.detail.contains("wipe had no effect: it did not replace") }, "\(report.checks)")
    }

    @Test("spared disks: a join without a token gives no verdict, even beside a random fault")
    func joinWithoutToken() throws {
        let report = try run(
            """
            [[fault]]
            kind = "pause"
            select = "node:3"
            at = "20s"
            for = "1s..2s"
            [node]
            defaults = "agent"
            ca.lifetime = "1h"
            """, fault: "kind = 'join'\nat = '45s'")
        #expect(report.missingChecks.contains { $0.detail.contains("wipe had no effect: it did not replace") }, "\(report.checks)")
    }

    @Test(
        "spared disks: a join that does not finish gives no verdict", arguments: ["at = '45s'", "every = '1s'\nfrom = '44s'\nto = '47s'"])
    func unfinishedJoin(timing: String) throws {
        let report = try run(
            """
            [[fault]]
            kind = "create-join-token"
            by = "node:0"
            at = "20s"
            [[fault]]
            kind = "partition"
            sides = [["node:2"], ["rest"]]
            at = "44s"
            for = "6s"
            [node]
            defaults = "agent"
            ca.lifetime = "1h"
            """, fault: "kind = 'join'\n\(timing)")
        #expect(report.missingChecks.contains { $0.detail.contains("wipe had no effect: it did not replace") }, "\(report.checks)")
    }
}
