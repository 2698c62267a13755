// Goal: the relay's error is subtracted from the metrics of a live run, and the run is unusable only when its result may be wrong.
// Method: the recordings of a simulated run, whose links take 10 ms, are evaluated as if a relay had been late by part of that.

import PatinaProtocol
import Testing

@testable import PatinaSim
@testable import PatinaSimEngine
@testable import PatinaSimScenario

@Suite struct LiveDoubtsTests {
    private static func scenario(_ checks: String = "", nodes: Int = 3) throws -> Scenario {
        try Sample.scenario(
            "topology.nodes=\(nodes)", "link.0.latency=10ms", "node.broadcast.fanout=2", "run.duration=14s", "run.drain=2s",
            "workload.0.rate=5/s", adding: checks)
    }

    private static func recorded(nodes: Int = 3) throws -> LiveEvidence {
        let simulation = Simulation(scenario: try scenario(nodes: nodes), seed: 3)
        simulation.nodeLogs = NodeLogs()
        _ = simulation.run()
        var logs = try #require(simulation.nodeLogs)
        var evidence = LiveEvidence(scenario: simulation.scenario, seed: 3, faults: simulation.faults, zero: .zero)
        evidence.processes = logs.take().map { LiveEvidence.AgentProcess(node: $0.host, number: 1, log: .bytes($0.bytes), ended: nil) }
        evidence.tables = simulation.hosts.map { _ in nil }
        return evidence
    }

    /// As if the relay had passed every message on so late, and so long before its node was handed it.
    private static func late(_ evidence: LiveEvidence, by error: Duration, waiting: Duration = .zero) -> LiveEvidence {
        let evaluator = LiveEvaluator(evidence)
        _ = evaluator.evaluate()
        var evidence = evidence
        let arrivals = evaluator.timings.messages.compactMap { each in each.arrival.map { ($0, each.from, each.to) } }
        for (at, from, to) in arrivals.sorted(by: <) {
            evidence.passes.record(from: from, to: to, at: Instant(nanoseconds: at) - waiting, error: error)
            evidence.delayError.record(error)
        }
        return evidence
    }

    /// With these checks, and a relay that was late by `usual`, and once by `once`.
    private static func verdict(_ checks: String, of evidence: LiveEvidence, usual: Duration = .zero, once: Duration = .zero) throws
        -> LiveVerdict
    {
        var evidence = evidence
        evidence.scenario = try scenario(checks)
        for _ in 0..<1_000 { evidence.delayError.record(usual) }
        evidence.delayError.record(once)
        return LiveEvaluator(evidence).evaluate()
    }

    @Test("live error: what the relay added at each hop is subtracted, and the measured values stay")
    func corrected() throws {
        let verdict = LiveEvaluator(Self.late(try Self.recorded(nodes: 8), by: .milliseconds(9))).evaluate()
        let measured = try #require(verdict.report.metric("propagation.undisturbed.p99_ms"))
        let corrected = try #require(verdict.report.metric("live.corrected.undisturbed.p99_ms"))
        // Two hops at least, of which a millisecond each is left, and the disk.
        #expect(measured > 20 && (2..<6).contains(corrected), "\(measured), \(corrected)")
        #expect(verdict.unusableReasons.contains { $0.contains("propagation.undisturbed.p50_ms") })
        let settled = try #require(verdict.metrics.distribution("propagation.settled"))
        #expect(settled.count > 0 && verdict.metrics.distribution("live.corrected.settled")?.count == settled.count)
        #expect(verdict.metrics.distribution("live.corrected.settled")?.buckets != settled.buckets)
    }

    @Test("live error: a relay that is more than a millisecond late and changes no answer leaves the run usable")
    func harmless() throws {
        let verdict = LiveEvaluator(Self.late(try Self.recorded(), by: .microseconds(1_500))).evaluate()
        #expect(verdict.unusableReasons == [] && verdict.report.valid)
        let measured = try #require(verdict.report.metric("propagation.undisturbed.p50_ms"))
        #expect(abs(measured - (verdict.report.metric("live.corrected.undisturbed.p50_ms") ?? 0) - 1.5) < 0.2)
    }

    @Test("live error: a starved relay, and starved agents, make a run unusable although every check holds")
    func starved() throws {
        var evidence = try Self.recorded()
        let verdict = try Self.verdict("", of: evidence, usual: .milliseconds(30))
        #expect(verdict.report.valid && verdict.unusableReasons.count == 1)
        evidence = Self.late(evidence, by: .zero, waiting: .milliseconds(4))
        let evaluator = LiveEvaluator(evidence)
        #expect(abs((evaluator.evaluate().report.metric("live.pickup.p50_ms") ?? 0) - 4) < 0.1)
        #expect(evaluator.errorAnalysis.starvation(measured: Histogram(), evaluator.timings, areProcessorsScarce: true) == [])
        for _ in 0..<100 { evaluator.timings.pickups.record(.milliseconds(30)) }
        #expect(evaluator.errorAnalysis.starvation(measured: Histogram(), evaluator.timings, areProcessorsScarce: true).count == 1)
        #expect(evaluator.errorAnalysis.starvation(measured: Histogram(), evaluator.timings, areProcessorsScarce: false) == [])
    }

    @Test(
        "live error: a bound on a latency is in doubt only where a punctual relay might have been on its other side",
        arguments: [
            ("at_most = 9", true), ("at_most = 5", false), ("at_most = 12", false), ("at_least = 9", true), ("at_least = 5", false),
        ])
    func metrics(bound: String, isInDoubt: Bool) throws {
        // The median is 10 to 11 ms.
        let check = "[[check]]\nmetric = \"propagation.undisturbed.p50_ms\"\n\(bound)\n"
        let verdict = try Self.verdict(check, of: try Self.recorded(), usual: .milliseconds(1))
        #expect(verdict.unusableReasons.count == (isInDoubt ? 1 : 0))
        #expect(verdict.report.checks.count { $0.name.hasPrefix("metric") } == 1)
    }

    @Test("live error: a bound that holds without the error of the very datagrams is in doubt, however punctual the relay mostly was")
    func rareStalls() throws {
        var evidence = Self.late(try Self.recorded(), by: .milliseconds(4))
        evidence.delayError = Histogram()
        for (bound, isInDoubt) in [(9, true), (2, false)] {
            let check = "[[check]]\nmetric = \"propagation.undisturbed.p50_ms\"\nat_most = \(bound)\n"
            let verdict = try Self.verdict(check, of: evidence)
            let isSaid = verdict.unusableReasons.contains { $0.contains("may have decided") }
            #expect(!verdict.report.valid && isSaid == isInDoubt, "at most \(bound)")
        }
    }

    @Test("live error: a deadline that was missed is in doubt when the relay was once as late, unless another check fails for certain")
    func deadlines() throws {
        let evidence = try Self.recorded()
        let check = "[[check]]\neventually = \"caught-up\"\nafter = \"cut.end\"\nwithin = \"1ms\"\n"
        let punctual = try Self.verdict(check, of: evidence, once: .milliseconds(1))
        #expect(!punctual.report.valid && punctual.unusableReasons == [])
        let late = try Self.verdict(check, of: evidence, once: .seconds(2))
        #expect(!late.report.valid && late.unusableReasons.count == 1 && late.unusableReasons[0].contains("eventually caught-up"))
        let certain = check + "[[check]]\nmetric = \"propagation.count\"\nat_most = 1\n"
        #expect(try Self.verdict(certain, of: evidence, once: .seconds(2)).unusableReasons == [])
    }

    @Test("live error: an application's deadline is required, and its relaxed variant is not reported")
    func applicationDeadline() throws {
        let deadline = "[[check]]\neventually = \"caught-up\"\nafter = \"cut.end\"\nwithin = \"5s\"\n"
        let rule = "[[check]]\nat-rest = \"empty\"\nname = \"no rows\"\nquery = \"SELECT 1 FROM items WHERE 0\"\n"
        let verdict = try Self.verdict(deadline + rule, of: try Self.recorded(), usual: .milliseconds(1))
        #expect(verdict.report.checks.filter { $0.name.hasPrefix("eventually caught-up") }.map(\.isRequired) == [true])
    }

    @Test("live error: a deadline that ends with the run is in doubt when the relay may have taken a tenth of its time")
    func lastDeadline() throws {
        let check = "[[check]]\neventually = \"members-agree\"\nafter = \"13s\"\nwithin = \"1s\"\n"
        let scenario = try Self.scenario(check)
        let faults = Simulation(scenario: scenario, seed: 1).faults
        let missed = SimulationReport.CheckResult(name: "it", valid: false, detail: "")
        let held = SimulationReport.CheckResult(name: "other", valid: true, detail: "")
        for (late, uncertain) in [(1, [Int]()), (40, [1])] {
            var error = Histogram()
            error.record(.milliseconds(late))
            let errorAnalysis = RelayErrorAnalysis(scenario: scenario, faults: faults, error: error)
            #expect(errorAnalysis.uncertain([held, missed], relaxedChecks: [missed], corrected: Histogram()) == uncertain)
        }
    }

    @Test("live error: a suspicion is in doubt when the relay was once as late as a probe is waited for")
    func suspicions() throws {
        let evidence = try Self.recorded()
        let check = "[[check]]\nnever = \"suspected\"\n"
        let punctual = try Self.verdict(check, of: evidence, once: .milliseconds(10))
        #expect(!punctual.report.valid && punctual.unusableReasons == [])
        #expect(try Self.verdict(check, of: evidence, once: .milliseconds(60)).unusableReasons.count == 1)
    }
}
