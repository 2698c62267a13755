// Goal: a run that branches keeps its past, has a future of its own, and is as sound and as repeatable as any other.
// Method: small scenarios are run up to a moment and branched; plans and trace hashes are compared.

import PatinaProtocol
import Testing

@testable import PatinaSim

@Suite struct BranchingTests {
    private static let moment = Instant.zero + .seconds(6)
    private static let crashes = """

        [[fault]]
        id = "crashes"
        kind = "crash"
        select = "1 random"
        every = "1s..2s"
        for = "200ms..400ms"

        """

    private func branched(_ scenario: Scenario, _ number: UInt64?) -> Simulation {
        let simulation = Simulation(scenario: scenario, seed: 1)
        simulation.advance(to: Self.moment)
        if let number { simulation.branch(number) }
        return simulation
    }

    @Test("branching: the same number gives the same future, another one another, and all hold")
    func futures() throws {
        let scenario = try Sample.scenario("workload.0.rate=3/s", adding: Self.crashes)
        let reports = [nil, 1, 1, 2].map { branched(scenario, $0).run() }
        #expect(reports[1].traceHash == reports[2].traceHash)
        #expect(Set(reports.map(\.traceHash)).count == 3)
        for report in reports { #expect(report.valid, "\(report.failures)") }
    }

    @Test("branching: faults that have begun stay, and the others are drawn again, as is the next transaction")
    func plans() throws {
        let scenario = try Sample.scenario("workload.0.rate=3/s", adding: Self.crashes)
        let (same, other) = (branched(scenario, nil), branched(scenario, 1))
        func strikes(_ simulation: Simulation, past: Bool) -> [FaultPlan.Whole] {
            simulation.faults.occurrences.filter { ($0.start <= Self.moment) == past }.map(\.whole)
        }
        #expect(strikes(same, past: true).count >= 2)
        #expect(strikes(same, past: true) == strikes(other, past: true))
        #expect(strikes(same, past: false).map(\.start) != strikes(other, past: false).map(\.start))
        let starts = other.faults.occurrences.filter { scenario.faults[$0.fault].id == "crashes" }.map(\.start)
        for (one, next) in zip(starts, starts.dropFirst()) { #expect((Duration.seconds(1)...(.seconds(2))).contains(next - one)) }
        #expect(same.workloads.sources[0].next != other.workloads.sources[0].next)
    }

    @Test("branching: nodes that get other streams, while all else keeps its own, make another run")
    func nodes() throws {
        let fixed = try Sample.scenario("link.0.latency=1ms", "workload.0.to=3s")
        let hashes = [1, 2].map { number in
            let simulation = branched(fixed, nil)
            for host in simulation.hosts { host.process?.core.node.reseed(Random(seed: UInt64(number * 10 + host.index))) }
            return simulation.run().traceHash
        }
        #expect(hashes[0] != hashes[1])
    }

    @Test("branching: a fault on which a check hangs keeps its times")
    func anchored() throws {
        let check = "[[check]]\neventually = \"converged\"\nafter = \"crashes.end\"\nwithin = \"3s\"\n"
        let scenario = try Sample.scenario("workload.0.rate=3/s", adding: Self.crashes + check)
        let (same, other) = (branched(scenario, nil).faults.occurrences, branched(scenario, 1).faults.occurrences)
        #expect(same.map(\.start) == other.map(\.start))
        #expect(same.map(\.end) == other.map(\.end))
        #expect(same.map(\.whole.nodes) != other.map(\.whole.nodes))
    }
}
