import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Decides whether lateness of the relay, which forwards the agents' datagrams in a live run, may have changed the result of that run.
///
/// A late relay can only add time. Each check with a time bound therefore gets a relaxed variant, whose bound is extended by the delay that
/// the relay may have added. If the two variants disagree, the result is uncertain.
struct RelayErrorAnalysis {
    enum Bounds {
        /// The number of consecutive datagrams whose errors add up: the hops of a write in the largest live cluster.
        static let chain = 3
        /// QUIC's maximum acknowledgement delay. Later packets are retransmitted, which changes the run instead of only delaying it.
        static let starvation: Duration = .milliseconds(25)
        /// The measured median may exceed the corrected one by this factor, or by this many milliseconds.
        static let factor = 1.25
        static let negligibleMilliseconds = 1.0
        /// A missed deadline that no relaxed check can test is uncertain if the relay may have used more than 1/n of its window.
        static let partsOfWindow = 10
    }

    private let scenario: Scenario
    private let faults: FaultPlan
    private let error: Histogram
    /// The relaxed checks, each with the index of its original.
    let relaxedChecks: [(of: Int, check: Check)]

    /// - Parameter error: the relay's delay error.
    init(scenario: Scenario, faults: FaultPlan, error: Histogram) {
        self.scenario = scenario
        self.faults = faults
        self.error = error
        relaxedChecks =
            error.count == 0
            ? [] : scenario.checks.enumerated().compactMap { index, check in Self.relaxed(of: check, error).map { (index, $0) } }
    }

    private static func relaxed(of check: Check, _ error: Histogram) -> Check? {
        switch check {
        case .eventually(let goal, let after, let within):
            return .eventually(goal, after: after, within: within + error.maximum * Bounds.chain)
        case .metric(let name, let atMost, let atLeast):
            guard let statistic = [Histogram.Statistic.p50, .p99, .max].first(where: { name.hasSuffix($0.rawValue) }) else { return nil }
            let thousandths = Int((error.value(of: statistic) * 1_000).rounded()) * Bounds.chain
            return .metric(name, atMost: atMost.map { $0 + thousandths }, atLeast: atLeast.map { $0 + thousandths })
        case .only(let check, let condition): return relaxed(of: check, error).map { .only($0, condition) }
        case .always, .never, .sometimes: return nil
        }
    }

    /// The indices of the results that the relay's delay error may have decided.
    ///
    /// - Parameters:
    ///   - results: the results of the scenario's checks, followed by those of its SQL checks.
    ///   - others: the results of the relaxed checks.
    ///   - corrected: `propagation.undisturbed` without the relay's delay error.
    func uncertain(_ results: [SimulationReport.CheckResult], relaxedChecks others: [SimulationReport.CheckResult], corrected: Histogram)
        -> [Int]
    {
        var disagreeing = zip(relaxedChecks, others).filter { $1.valid != results[$0.of].valid }.map(\.0.of)
        for (place, check) in scenario.checks.enumerated() where !disagreeing.contains(place) {
            if let holds = Self.verdict(of: check, on: corrected), holds != results[place].valid { disagreeing.append(place) }
        }
        let provoked = scenario.checks.indices.filter { !results[$0].valid && mayHaveProvoked(scenario.checks[$0]) }
        let overdue = zip(scenario.rules, results.indices.dropFirst(scenario.checks.count)).filter { rule, place in
            guard case .eventually(let after, let within) = rule.timing, !results[place].valid else { return false }
            return rest(after: after).map { mayHaveUsedUp(min(within, $0)) } ?? false
        }
        let cutShort = scenario.checks.indices.filter { !results[$0].valid && !disagreeing.contains($0) && isCutShort(scenario.checks[$0]) }
        return (disagreeing + provoked + cutShort + overdue.map(\.1)).filter { results[$0].isJudged }.sorted()
    }

    /// The time from an anchor to the end of the run. Nil if the anchor is never reached.
    private func rest(after anchor: TimeAnchor) -> Duration? {
        faults.time(of: anchor).map { (Instant.zero + scenario.duration) - max(Instant.zero, $0) }
    }

    private func mayHaveUsedUp(_ window: Duration) -> Bool { error.maximum * Bounds.chain * Bounds.partsOfWindow > window }

    /// True if the run ends too early to test the relaxed deadline, and the relay may have caused the miss.
    private func isCutShort(_ check: Check) -> Bool {
        if case .only(let inner, _) = check { return isCutShort(inner) }
        guard case .eventually(_, let after, let within) = check, let left = rest(after: after) else { return false }
        return within + error.maximum * Bounds.chain > left && mayHaveUsedUp(min(within, left))
    }

    /// Evaluates a latency check on the corrected samples; nil for other checks. A single stall does not show in the percentiles of the
    /// relay's error, but can make up the whole tail when there are few writes.
    private static func verdict(of check: Check, on corrected: Histogram) -> Bool? {
        let statistics: [Histogram.Statistic] = [.p50, .p99, .max]
        guard case .metric(let name, let atMost, let atLeast) = check, corrected.count > 0,
            let statistic = statistics.first(where: { name == "propagation.undisturbed.\($0.rawValue)" })
        else { return nil }
        let thousandths = Int((corrected.value(of: statistic) * 1_000).rounded())
        return thousandths <= (atMost ?? Int.max) && thousandths >= (atLeast ?? 0)
    }

    /// True if the check forbids a reaction to a timeout, and the relay was once late by as much as that timeout.
    private func mayHaveProvoked(_ check: Check) -> Bool {
        switch check {
        case .only(let check, _): mayHaveProvoked(check)
        // A probe takes two datagrams.
        case .never(.suspected, _), .never(.refuted, _), .never(.declaredDown, _):
            error.maximum * 2 >= scenario.node.membership.probeTimeoutFloor
        case .never(.lazyRepair, _), .never(.syncRepair, _): error.maximum >= Bounds.starvation
        case .always, .eventually, .never, .sometimes, .metric: false
        }
    }

    /// Why the check results are unusable. If any check fails for certain, the run is usable even though others are uncertain.
    func reasons(_ results: [SimulationReport.CheckResult], uncertain: [Int]) -> [String] {
        guard results.indices.allSatisfy({ results[$0].valid || uncertain.contains($0) }) else { return [] }
        return uncertain.map {
            "the relay was up to \(error.maximumMilliseconds) ms late, which may have decided the check \(results[$0].name)"
        }
    }

    /// Why the latency metrics are unusable.
    ///
    /// - Parameters:
    ///   - measured: the propagation latencies while no fault is active.
    ///   - areProcessorsScarce: true if agents were late because they waited for a CPU.
    func starvation(measured: Histogram, _ timings: LiveTimings, areProcessorsScarce: Bool) -> [String] {
        var reasons: [String] = []
        let most = Double(Bounds.starvation.nanoseconds) / 1e6
        if error.value(of: .p99) > most {
            reasons.append("the 99th percentile of the relay's delay error is \(error.value(of: .p99)) ms, more than \(most) ms")
        }
        if areProcessorsScarce, timings.pickups.value(of: .p99) > most {
            reasons.append(
                "the 99th percentile of the agents' wait for a processor is \(timings.pickups.value(of: .p99)) ms, more than \(most) ms")
        }
        // Ignore the tail: it consists of one or two writes, and a single stall is corrected accurately.
        let (with, without) = (measured.value(of: .p50), timings.corrected.value(of: .p50))
        if with > without * Bounds.factor, with > without + Bounds.negligibleMilliseconds {
            reasons.append("propagation.undisturbed.p50_ms is \(with), and \(without) without the relay's delay error")
        }
        return reasons
    }
}
