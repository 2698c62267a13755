// Goal: the checks of confirmations and handovers object when a write that was reported as safe is on one disk only, and not otherwise.
// Method: small scenarios, with and without a mutant.

import PatinaProtocol
import Testing

@testable import PatinaSim

@Suite struct DurabilityCheckTests {
    private func run(_ text: String, mutant: Mutant? = nil) throws -> SimulationReport {
        let head = """
            format = 1
            name = "durability"
            about = "The last node writes."
            [run]
            duration = "20s"
            warmup = "2s"
            drain = "6s"
            [topology]
            nodes = 2
            [node]
            defaults = "agent"
            [[workload]]
            kind = "upsert"
            rate = "20/s"
            confirm = 1
            at = "node:1"
            to = "4s"
            [[check]]
            always = "confirmed-is-held"

            """
        return Simulation(scenario: try Scenario.parse(head + text, file: "durability.toml"), seed: 1, mutant: mutant).run()
    }

    @Test("checker confirmed-is-held: a peer that loses confirmed writes in a power loss is found")
    func lostAfterConfirmation() throws {
        let faults = """
            [[fault]]
            kind = "permanent-crash"
            select = "node:1"
            at = "5s"
            [[fault]]
            kind = "power-loss"
            select = "node:0"
            at = "5s"
            for = "1s"
            """
        let sound = try run(faults + "\n[[check]]\nalways = \"no-acked-write-lost\"\n")
        #expect(sound.valid, "\(sound.checks)")
        #expect(try run(faults, mutant: .logThrownAway).checks.contains { $0.name == "always confirmed-is-held" && !$0.valid })
    }

    @Test(
        "handover: a host that stops just after its peer has lost its disk hands its writes over again",
        arguments: ["wipe", "restore-backup"])
    func peerLostItsDisk(kind: String) throws {
        let report = try run(
            """
            [[fault]]
            kind = "\(kind)"
            select = "node:0"
            at = "8s"
            for = "200ms"
            \(kind == "wipe" ? "" : "age = \"6s\"")
            [[fault]]
            kind = "shutdown"
            select = "node:1"
            at = "8500ms"
            """)
        #expect(report.valid, "\(report.checks)")
    }
}
