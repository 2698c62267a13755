// Goal: a fault that did nothing fails the run, and one that did something does not.
// Method: small runs in which nothing is drawn; each fault is one that cannot do anything, or the same one where it can.

import Testing

@testable import PatinaSim
@testable import PatinaSimScenario

@Suite struct FaultAccountTests {
    private func report(_ faults: String) throws -> SimulationReport {
        let text = """
            format = 1
            name = "account"
            about = "What faults came to."
            [run]
            duration = "20s"
            warmup = "3s"
            drain = "6s"
            [topology]
            nodes = 4
            [[workload]]
            kind = "upsert"
            rate = "20/s"
            [[check]]
            always = "no-acked-write-lost"

            """
        return Simulation(scenario: try Scenario.parse(text + faults, file: "account.toml"), seed: 1).run()
    }

    /// From keys and values with a colon between them, as `kind: crash, at: 8s`.
    private func fault(_ text: String) -> String {
        let lines = text.split(separator: ", ").map { part in
            let words = part.split(separator: ": ", maxSplits: 1)
            return "\(words[0]) = \"\(words[1])\"\n"
        }
        return "[[fault]]\n" + lines.joined()
    }

    private static let down = "kind: crash, select: node:1, at: 8s, for: 5s"

    @Test(
        "faults: one that finds nothing to change, or cannot change anything, fails the run",
        arguments: [
            "kind: crash, select: node:2, at: 15s", "kind: pause, select: node:2, at: 15s", "kind: flap, select: node:2, at: 15s",
            "kind: crash, select: node:2, every: 1h", "kind: crash, select: node:2, every: 1s, from: heal, to: heal + 1s",
            "kind: clone, select: *, at: 9s", "kind: crash, select: 0%, at: 9s", "kind: crash, select: node:1, at: 9s, for: 2s",
            "kind: pause, select: node:1, at: 9s, for: 2s", "kind: connection-reset, select: node:1, at: 12s",
            "kind: loss, share: 100%, select: node:1, at: 9s, for: 2s", "kind: loss, share: 0%, at: 9s, for: 2s",
            "kind: loss, share: 0%, every: 2s, for: 1s", "kind: latency, added: 0s, at: 9s, for: 2s",
            "kind: slow-cpu, event: 0s, select: *, at: 9s", "kind: clock-step, by: 0s, select: *, at: 9s",
            "kind: mtu, size: 65507B, at: 9s, for: 2s", "kind: client-away, select: *, at: 9s, for: 2s",
            "kind: foreign-write, select: node:2, at: 1s",
        ])
    func idle(text: String) throws {
        let report = try report(fault(Self.down) + fault("id: it, " + text))
        let check = try #require(report.checks.first { $0.name == SimulationReport.idleFaultsCheck }, "\(report.faults)")
        #expect(!check.valid && check.detail.hasPrefix("it had no effect: "), "\(check.detail)")
        #expect(report.faults[1].shortfall != nil && report.faults[0].shortfall == nil)
    }

    @Test(
        "faults: one that lasts longer than another at the same node does something",
        arguments: [
            "kind: crash, select: node:1, at: 9s, for: 4500ms", "kind: pause, select: node:1, at: 9s, for: 4500ms",
            "kind: permanent-crash, select: node:1, at: 9s", "kind: crash, select: node:1, at: 13s, for: 1s",
        ])
    func overlap(text: String) throws {
        let report = try report(fault(Self.down) + fault(text))
        #expect(report.valid, "\(report.failures)")
    }

    @Test("faults: what times that are drawn lead to is said, and is no mistake of the file")
    func drawn() throws {
        let report = try report(fault("kind: crash, select: node:2, every: exp(1h), for: 1s"))
        #expect(report.valid && report.faults[0].strikes == 0 && report.faults[0].shortfall == "it did not fire in this run")
    }

    @Test("faults: a report has whom a partition cut, and how many datagrams each fault touched")
    func account() throws {
        let time = ", at: 8s, for: 3s"
        let text = fault("kind: partition" + time) + "sides = [[\"node:0\"], [\"node:0\", \"node:1\"]]\n"
        let sides = try report(text).faults[0]
        #expect(sides.cuts == [[[0], [1]]] && sides.place == "0 | 1")
        #expect(try #require(sides.shortfall).contains("node:0 is listed on two sides"))
        let halves = try report(fault("kind: partition-halves" + time))
        #expect(halves.faults[0].cuts.first?.map(\.count) == [2, 2])
        #expect(try #require(halves.faults[0].datagrams) > 0)
        #expect(halves.json.contains("\"cuts\": [[["))
        let crash = try report(fault(Self.down)).faults[0]
        #expect(crash.datagrams == nil && crash.nodes == [1] && crash.place == "1")
        let loss = try report(fault("kind: loss, share: 50%" + time))
        #expect(loss.faults[0].datagrams.map { Double($0) } == loss.metric("network.datagrams_lost"))
    }
}
