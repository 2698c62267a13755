import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Whether a live run would have said something else on a machine that is never late.
///
/// A late relay only ever adds time. So each check that has a bound in time gets a twin whose bound is later by what the relay may have
/// added, and both are judged: where they disagree, the relay may have decided.
struct LiveDoubts {
    enum Bounds {
        /// Datagrams, one after the other, whose errors add up: as many hops has a write in the largest cluster that runs live.
        static let chain = 3
        /// QUIC allows a peer so long for an acknowledgement. What is later is sent again, so that the run is another one, not a later one.
        static let starvation: Duration = .milliseconds(25)
        /// The median as measured may be so many times what it is without the relay's error, or so many milliseconds more.
        static let factor = 1.25
        static let negligibleMilliseconds = 1.0
        /// A missed deadline that no twin can put to the test is in doubt when the relay may have taken one of so many parts of its time.
        static let partsOfWindow = 10
    }

    private let scenario: Scenario
    private let faults: FaultPlan
    private let error: Histogram
    /// Each with the place of the check that it is the twin of.
    let twins: [(of: Int, check: Check)]

    /// - Parameter error: the relay's.
    init(scenario: Scenario, faults: FaultPlan, error: Histogram) {
        self.scenario = scenario
        self.faults = faults
        self.error = error
        twins =
            error.count == 0
            ? [] : scenario.checks.enumerated().compactMap { index, check in Self.twin(of: check, error).map { (index, $0) } }
    }

    private static func twin(of check: Check, _ error: Histogram) -> Check? {
        switch check {
        case .eventually(let goal, let after, let within):
            return .eventually(goal, after: after, within: within + error.maximum * Bounds.chain)
        case .metric(let name, let atMost, let atLeast):
            guard let figure = [Histogram.Statistic.p50, .p99, .max].first(where: { name.hasSuffix($0.rawValue) }) else { return nil }
            let thousandths = Int((error.value(of: figure) * 1_000).rounded()) * Bounds.chain
            return .metric(name, atMost: atMost.map { $0 + thousandths }, atLeast: atLeast.map { $0 + thousandths })
        case .only(let check, let condition): return twin(of: check, error).map { .only($0, condition) }
        case .always, .never, .sometimes: return nil
        }
    }

    /// The places of the verdicts that the relay may have decided.
    ///
    /// - Parameters:
    ///   - results: of the scenario's checks, then of its rules in SQL, as far as they were judged.
    ///   - others: of the twins.
    ///   - corrected: `propagation.undisturbed` without the relay's error.
    func doubtful(_ results: [SimulationReport.CheckResult], twins others: [SimulationReport.CheckResult], corrected: Histogram) -> [Int] {
        var parted = zip(twins, others).filter { $1.valid != results[$0.of].valid }.map(\.0.of)
        for (place, check) in scenario.checks.enumerated() where !parted.contains(place) {
            if let holds = Self.verdict(of: check, on: corrected), holds != results[place].valid { parted.append(place) }
        }
        let provoked = scenario.checks.indices.filter { !results[$0].valid && mayHaveProvoked(scenario.checks[$0]) }
        let overdue = zip(scenario.rules, results.indices.dropFirst(scenario.checks.count)).filter { rule, place in
            guard case .eventually(let after, let within) = rule.timing, !results[place].valid else { return false }
            return rest(after: after).map { mayHaveUsedUp(min(within, $0)) } ?? false
        }
        let cutShort = scenario.checks.indices.filter { !results[$0].valid && !parted.contains($0) && isCutShort(scenario.checks[$0]) }
        return (parted + provoked + cutShort + overdue.map(\.1)).filter { results[$0].isJudged }.sorted()
    }

    /// From a point in time to the end of the run; nil when it does not come.
    private func rest(after anchor: TimeAnchor) -> Duration? {
        faults.time(of: anchor).map { (Instant.zero + scenario.duration) - max(Instant.zero, $0) }
    }

    private func mayHaveUsedUp(_ window: Duration) -> Bool { error.maximum * Bounds.chain * Bounds.partsOfWindow > window }

    /// True for a deadline whose twin the end of the run leaves no more time, if the relay may have decided it.
    private func isCutShort(_ check: Check) -> Bool {
        if case .only(let inner, _) = check { return isCutShort(inner) }
        guard case .eventually(_, let after, let within) = check, let left = rest(after: after) else { return false }
        return within + error.maximum * Bounds.chain > left && mayHaveUsedUp(min(within, left))
    }

    /// Nil for a check of something else. One stall is in no percentile of the relay's error, and may be all of the tail of few writes.
    private static func verdict(of check: Check, on corrected: Histogram) -> Bool? {
        let figures: [Histogram.Statistic] = [.p50, .p99, .max]
        guard case .metric(let name, let atMost, let atLeast) = check, corrected.count > 0,
            let figure = figures.first(where: { name == "propagation.undisturbed.\($0.rawValue)" })
        else { return nil }
        let thousandths = Int((corrected.value(of: figure) * 1_000).rounded())
        return thousandths <= (atMost ?? Int.max) && thousandths >= (atLeast ?? 0)
    }

    /// True for what a node does when something is overdue, if the relay was once late by as much as a node waits.
    private func mayHaveProvoked(_ check: Check) -> Bool {
        switch check {
        case .only(let check, _): mayHaveProvoked(check)
        // A question and its answer.
        case .never(.suspected, _), .never(.refuted, _), .never(.declaredDown, _):
            error.maximum * 2 >= scenario.node.membership.probeTimeoutFloor
        case .never(.lazyRepair, _), .never(.syncRepair, _): error.maximum >= Bounds.starvation
        case .always, .eventually, .never, .sometimes, .metric: false
        }
    }

    /// Why the checks say nothing, a sentence each. A check that fails for certain is an answer, whatever is in doubt beside it.
    func reasons(_ results: [SimulationReport.CheckResult], doubtful: [Int]) -> [String] {
        guard results.indices.allSatisfy({ results[$0].valid || doubtful.contains($0) }) else { return [] }
        return doubtful.map {
            "the relay was up to \(error.maximumMilliseconds) ms late, which may have decided the check \(results[$0].name)"
        }
    }

    /// Why the figures say nothing, a sentence each.
    ///
    /// - Parameters:
    ///   - measured: the latencies of propagation while no fault is active.
    ///   - areProcessorsScarce: agents that are late have waited for a processor.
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
        // Not the tail: that is one or two writes, from which a single stall is taken out well.
        let (with, without) = (measured.value(of: .p50), timings.corrected.value(of: .p50))
        if with > without * Bounds.factor, with > without + Bounds.negligibleMilliseconds {
            reasons.append("propagation.undisturbed.p50_ms is \(with), and \(without) without the relay's delay error")
        }
        return reasons
    }
}
