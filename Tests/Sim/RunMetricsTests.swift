// Goal: the metrics of a run mean what their names promise: latencies exclude the time that a node was away.

import PatinaProtocol
import PatinaSimMeasures
import Testing

@testable import PatinaSim

@Suite struct RunMetricsTests {
    private let actor = ActorID(high: 1, low: 1)

    private func name(_ version: UInt64) -> ActorVersion { ActorVersion(actor, version) }
    private func at(_ milliseconds: Int) -> Instant { .zero + .milliseconds(milliseconds) }

    @Test("metrics: a node that was not up when something was written catches up, and has no latency")
    func propagation() {
        var metrics = RunMetrics(nodes: 4)
        // Node 3 is down.
        metrics.acknowledged(ActorVersion(actor, 1), by: 0, at: at(1_000), others: 2)
        #expect(metrics.applied(name(1), of: 0, on: 1, at: at(1_010), upSince: .zero, quietSince: .zero) == .milliseconds(10))
        #expect(metrics.coverage.count == 0)
        #expect(metrics.applied(name(1), of: 0, on: 2, at: at(1_020), upSince: .zero, quietSince: .zero) == .milliseconds(20))
        #expect(metrics.applied(name(1), of: 0, on: 3, at: at(9_000), upSince: at(8_000), quietSince: .zero) == nil)
        #expect(metrics.propagation.count == 2 && metrics.undisturbed.count == 2 && metrics.coverage.count == 1)
        #expect(metrics.propagation.maximumMilliseconds < 21)
    }

    @Test("metrics: a node that is not ready counts for the last node, but not for the last ready one")
    func readiness() {
        var metrics = RunMetrics(nodes: 3)
        for node in [0, 1, 2, 2] { metrics.caughtUp(node) }
        metrics.crashed(2, at: at(500))
        for writer in [0, 2] { metrics.acknowledged(ActorVersion(actor, 1), by: writer, at: at(1_000), others: 2) }
        metrics.caughtUp(2)
        for (writer, node, time) in [(0, 1, 1_010), (0, 2, 1_300), (2, 0, 1_400), (2, 1, 1_400)] {
            _ = metrics.applied(name(1), of: writer, on: node, at: at(time), upSince: .zero, quietSince: nil)
        }
        #expect(metrics.coverage.count == 2 && metrics.propagation.count == 4 && metrics.unready.count == 3)
        #expect(metrics.readyCoverage.count == 1 && metrics.readyCoverage.maximum == .milliseconds(10))
    }

    @Test("metrics: who was paused, or began after a crash, says nothing about how fast it is noticed")
    func detection() {
        var metrics = RunMetrics(nodes: 4)
        metrics.crashed(0, at: at(1_000))
        metrics.detected(0, at: at(3_000), watching: at(500))
        metrics.detected(0, at: at(60_000), watching: at(59_000))
        #expect(metrics.detection.count == 1)
        // It had been away before its crash.
        metrics.crashed(1, at: nil)
        metrics.detected(1, at: at(3_000), watching: at(500))
        #expect(metrics.detection.count == 1)
    }

    @Test("metrics: a crash is known when 99 in 100 of those that have run since have declared it")
    func knownDown() {
        var witnesses = CrashDetection()
        witnesses.crashed(0, at: at(1_000), counts: true, others: (0..<202).map { (1...200).contains($0) })
        // One that came later, and one that says it twice.
        for observer in [201, 1] + Array(1...197) { witnesses.declared(0, by: observer, at: at(2_000)) }
        #expect(witnesses.times.count == 0)
        witnesses.declared(0, by: 198, at: at(5_000))
        witnesses.declared(0, by: 199, at: at(9_000))
        #expect(witnesses.times.count == 1 && (3_900...4_100).contains(witnesses.times.maximumMilliseconds))
        // Who dies is not waited for.
        witnesses.crashed(1, at: at(10_000), counts: true, others: [false, false, true, true])
        witnesses.crashed(2, at: at(11_000), counts: false, others: [false, false, false, true])
        witnesses.declared(1, by: 3, at: at(12_000))
        witnesses.declared(2, by: 3, at: at(13_000))
        #expect(witnesses.times.count == 2)
    }

    @Test("metrics: a wait for others that ends without enough of them is no confirmation")
    func confirmation() {
        var metrics = RunMetrics(nodes: 4)
        for version in 1...2 as ClosedRange<UInt64> {
            metrics.acknowledged(ActorVersion(actor, version), by: 0, at: at(1_000), others: 3)
            metrics.wants(3, of: name(version), by: 0)
        }
        metrics.confirmed(name(1), by: 0, holders: 2, at: at(11_000))
        metrics.confirmed(name(2), by: 0, holders: 3, at: at(1_005))
        #expect(metrics.confirmation.count == 1 && metrics.confirmation.maximumMilliseconds < 6)
    }

    private func report(_ parts: String) throws -> SimulationReport {
        let text = """
            format = 1
            name = "numbers"
            about = "What numbers say."
            [run]
            duration = "24s"
            warmup = "3s"
            drain = "6s"
            [topology]
            nodes = 4
            [[check]]
            always = "no-acked-write-lost"

            """
        return Simulation(scenario: try Scenario.parse(text + parts, file: "numbers.toml"), seed: 1).run()
    }

    @Test("metrics: every transaction is in one of the numbers, also where a disk is full")
    func fullDisk() throws {
        let workload = "[[workload]]\nkind = \"upsert\"\nrate = \"20/s\"\n"
        func count(_ faults: String) throws -> (all: Double, refused: Double) {
            let report = try report("[node]\ndisk.simulated = true\n" + workload + faults)
            let names = ["acknowledged", "refused", "waiting"].map { "transactions.\($0)" }
            let numbers = try names.map { try #require(report.metric($0)) }
            return (numbers.reduce(0, +), numbers[1])
        }
        let (plain, full) = (try count(""), try count("[[fault]]\nkind = \"disk-full\"\nselect = \"*\"\nat = \"8s\"\nfor = \"8s\"\n"))
        #expect(plain.all == full.all && plain.refused == 0 && full.refused > 50)
    }

    @Test("metrics: who was away before its crash was missed before it", arguments: ["pause", "partition-one-way"])
    func earlyAbsence(kind: String) throws {
        let crash = "[[fault]]\nkind = \"crash\"\nselect = \"node:1\"\nat = \"8200ms\"\nfor = \"9s\"\n"
        let away = "[[fault]]\nkind = \"\(kind)\"\nselect = \"node:1\"\nat = \"5s\"\nfor = \"12s\"\n"
        #expect(try #require(try report(crash).metric("membership.detection.p50_ms")) > 2_000)
        #expect(try report(away + crash).metric("membership.detection.count") == 0)
    }

    @Test("metrics: a node that starts later than others have written has something to catch up with")
    func lateStart() throws {
        let scenario = try Scenario.parse(
            """
            format = 1
            name = "late"
            about = "The last node starts when there are rows already."
            [run]
            duration = "20s"
            warmup = "10s"
            drain = "5s"
            [topology]
            nodes = 3
            join.over = "9s"
            [[link]]
            latency = "5ms"
            [[workload]]
            kind = "upsert"
            rate = "20/s"
            at = "node:0"
            from = "0s"
            to = "heal"
            [[check]]
            always = "no-acked-write-lost"
            """, file: "late.toml")
        let report = Simulation(scenario: scenario, seed: 1).run()
        #expect(report.metric("catch_up.count") ?? 0 >= 1)
        #expect(report.metric("catch_up.unfinished") == 0)
        // The last node starts after 6 s, and has what was written before it at once.
        #expect(report.metric("propagation.max_ms") ?? .infinity < 3_000)
    }
}
