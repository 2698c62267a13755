import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Tracks the state of each built-in check of a scenario during a run, and produces the results for the report.
package struct CheckTracker {
    private struct Entry {
        let check: Check
        /// The name in the report.
        let name: String
        /// The check's `where` clause, if it has one.
        let condition: Condition?
        /// For a metric with a condition, the latencies that match it.
        var latencies = Histogram()
        /// For a latency, its least possible value if the waits that never ended count, and the longest of them.
        var unfinished: (value: Double, example: String)?
        /// For `eventually`, the period in which the goal must be reached. Nil if the fault it refers to does not fire in this run.
        var window: ClosedRange<Instant>?
        var goal: GoalTracker?
        /// Set once the result is final.
        var verdict: Verdict?
        /// Why the check was not evaluated.
        var unevaluatedReason: String?
        /// For a metric, why its value cannot pass the check.
        var doubt: (cause: String, remedy: String)?
        /// The latest reason why the goal is not reached yet.
        var reason = "it was never evaluated"
        var isWatched = true
    }

    package struct Verdict {
        package let valid: Bool
        package let detail: String
        var facts: FailureFacts?
    }

    private var entries: [Entry] = []
    /// The number of occurrences of each occasion, and a description of the first.
    private var counts = [UInt64](repeating: 0, count: Check.Occasion.allCases.count)
    private var firsts = [FailureFacts?](repeating: nil, count: Check.Occasion.allCases.count)
    /// Occurrences by check, for checks that have their own grace period or condition.
    private var declarations: [Int: (count: UInt64, first: FailureFacts)] = [:]
    /// The occasions that some check forbids.
    private let forbidden: [Check.Occasion]
    /// The checks that have a condition, with the occasion they apply to.
    private var conditional: [(check: Int, occasion: Check.Occasion)] = []
    private var conditionalLatencies: [Int] = []
    /// The checks that set an upper bound on a latency.
    private(set) var latencyBounds: [(check: Int, latency: LatencyFamily)] = []
    /// The time of the first violation, if any.
    package private(set) var firstViolation: Instant?

    package init(checks: [Check], faults: FaultPlan, end: Instant) {
        forbidden = checks.compactMap { if case .never(let occasion, _) = $0, occasion != .declaredDown { occasion } else { nil } }
        for (index, whole) in checks.enumerated() {
            var (check, condition): (Check, Condition?) = (whole, nil)
            if case .only(let inner, let when) = whole { (check, condition) = (inner, when) }
            var entry = Entry(check: check, name: whole.name, condition: condition)
            if condition != nil {
                switch check {
                case .never(let occasion, _), .sometimes(let occasion): conditional.append((index, occasion))
                case .metric: conditionalLatencies.append(index)
                case .always, .eventually, .only: break
                }
            }
            if case .metric(let name, _?, _) = check, name.hasSuffix("_ms"), let latency = LatencyFamily(metric: name) {
                latencyBounds.append((index, latency))
            }
            if case .eventually(_, let after, let within) = check {
                if let begin = faults.time(of: after).map({ max(.zero, $0) }) {
                    if begin <= end { entry.window = begin...min(end, begin + within) }
                    if begin > end { entry.unevaluatedReason = "this time is after the end of the run" }
                } else if faults.neverEnds(after) {
                    entry.verdict = Verdict(valid: false, detail: "\(after.text) is never reached: the fault fires and does not end")
                }
            }
            entries.append(entry)
        }
    }

    /// The start time of each `eventually` check.
    package var beginnings: [(check: Int, at: Instant)] {
        entries.enumerated().compactMap { index, entry in entry.window.map { (index, $0.lowerBound) } }
    }

    // MARK: Occasions

    /// The conditional checks on an occasion.
    package func conditions(on occasion: Check.Occasion) -> [(check: Int, condition: Condition)] {
        conditional.compactMap { each in
            guard each.occasion == occasion, let condition = entries[each.check].condition else { return nil }
            return (each.check, condition)
        }
    }

    /// True if any occasion or metric check has a condition.
    var hasConditions: Bool { !conditional.isEmpty || !conditionalLatencies.isEmpty }

    /// Records an occurrence that matches a check's condition.
    package mutating func occurred(inCheck check: Int, at now: Instant, _ detail: String) {
        if case .never = entries[check].check { violation(at: now) }
        let known = declarations[check]
        declarations[check] = ((known?.count ?? 0) + 1, known?.first ?? FailureFacts(detail, at: now))
    }

    /// The metric checks that measure only the versions matching a condition.
    var latencyConditions: [(check: Int, condition: Condition)] {
        conditionalLatencies.compactMap { index in entries[index].condition.map { (index, $0) } }
    }

    package mutating func measured(_ latency: Duration, inCheck check: Int) { entries[check].latencies.record(latency) }

    /// - Parameter metrics: those of the run, with all unfinished waits as samples.
    mutating func include(_ waits: [UnfinishedWait], inCheck check: Int, metrics: RunMetrics) {
        guard case .metric(let name, _, _) = entries[check].check, let longest = waits.max(by: { $0.length < $1.length }) else { return }
        var latencies = entries[check].latencies
        for wait in waits { latencies.record(wait.length) }
        let whole = ReportMetrics.all.first { $0.name == name }.flatMap { SimulationReport.Metric($0, of: metrics) }
        entries[check].unfinished = (entries[check].condition == nil ? whole?.value ?? 0 : Self.value(of: name, latencies), longest.text)
    }

    package mutating func occurred(_ occasion: Check.Occasion, at now: Instant, _ detail: @autoclosure () -> String) {
        let index = occasion.ordinal
        counts[index] += 1
        if firsts[index] == nil {
            firsts[index] = FailureFacts(detail(), at: now)
            if forbidden.contains(occasion) { violation(at: now) }
        }
    }

    /// The grace period of each `never declared-down` check.
    package var declaredDownGraces: [(check: Int, grace: Duration)] {
        entries.enumerated().compactMap { index, entry in
            if case .never(.declaredDown, let grace) = entry.check { (index, grace) } else { nil }
        }
    }

    /// The condition of a check; nil when it has none.
    func condition(of check: Int) -> Condition? { entries[check].condition }

    package mutating func declaredDown(check: Int, at now: Instant, _ detail: @autoclosure () -> String) {
        violation(at: now)
        let known = declarations[check]
        declarations[check] = ((known?.count ?? 0) + 1, known?.first ?? FailureFacts(detail(), at: now))
    }

    private mutating func violation(at now: Instant) { firstViolation = firstViolation ?? now }

    /// Records the time of a violation of a check that is evaluated elsewhere.
    package mutating func violatedElsewhere(at time: Instant) { firstViolation = min(firstViolation ?? time, time) }

    // MARK: Always

    /// Records that an invariant was violated. Only the first violation is kept.
    package mutating func violated(_ invariant: Check.Invariant, at now: Instant, _ detail: String) {
        for index in entries.indices where entries[index].verdict == nil {
            if case .always(invariant) = entries[index].check {
                entries[index].verdict = Verdict(valid: false, detail: "at \(now) \(detail)", facts: FailureFacts(detail, at: now))
                violation(at: now)
            }
        }
    }

    /// Marks an invariant as not evaluated. A violation takes precedence.
    mutating func markUnevaluated(_ invariant: Check.Invariant, _ detail: String) {
        for index in entries.indices {
            if case .always(invariant) = entries[index].check {
                entries[index].unevaluatedReason = entries[index].unevaluatedReason ?? detail
            }
        }
    }

    /// Keeps the upper bound of a metric from passing, because the run has measured only a part of it.
    mutating func markIncomplete(metric: String, _ cause: String, remedy: String) {
        for index in entries.indices {
            if case .metric(metric, _?, _) = entries[index].check { entries[index].doubt = (cause, remedy) }
        }
    }

    /// True if the scenario checks this invariant and it has not failed yet.
    package func watches(_ invariant: Check.Invariant) -> Bool {
        entries.contains { entry in
            if case .always(invariant) = entry.check { return entry.verdict == nil && entry.isWatched }
            return false
        }
    }

    /// Skips all invariants except the named one, to save time. The results of the others are meaningless afterwards.
    package mutating func watchOnly(_ name: String) {
        for index in entries.indices { entries[index].isWatched = entries[index].name == name }
    }

    // MARK: Eventually

    package mutating func begin(_ index: Int, goal: GoalTracker) {
        entries[index].goal = goal
        entries[index].reason = "the goal was not reached"
    }

    /// Removes versions from all goals.
    mutating func withdraw(_ versions: IntervalSet, of actor: ActorID) {
        for index in entries.indices { entries[index].goal?.withdraw(versions, of: actor) }
    }

    /// The `eventually` checks that have begun and are not decided yet.
    package func pending(at now: Instant) -> [(check: Int, goal: Check.Goal)] {
        entries.enumerated().compactMap { index, entry in
            guard case .eventually(let goal, _, _) = entry.check, entry.goal != nil, entry.verdict == nil else { return nil }
            return (index, goal)
        }
    }

    /// Evaluates a goal. `findObstacle` returns why it is not reached yet, or nil if it is.
    package mutating func evaluate(_ index: Int, at now: Instant, findObstacle: (inout GoalTracker) -> String?) {
        guard var goal = entries[index].goal, let window = entries[index].window, entries[index].verdict == nil else { return }
        let obstacle = findObstacle(&goal)
        entries[index].goal = goal
        if let obstacle {
            entries[index].reason = obstacle
            if now >= window.upperBound {
                violation(at: now)
                entries[index].verdict = Verdict(
                    valid: false,
                    detail: "not within \(Quantity.print(window.upperBound - window.lowerBound)) after \(window.lowerBound): \(obstacle)",
                    facts: FailureFacts(obstacle, at: now))
            }
        } else {
            entries[index].verdict = Verdict(
                valid: true, detail: "\(Instant.zero + (now - window.lowerBound)) after the wait began at \(window.lowerBound)")
        }
    }

    /// The earliest deadline of a pending check, if any.
    package func nextDeadline(at now: Instant) -> Instant? {
        pending(at: now).compactMap { entries[$0.check].window?.upperBound }.min()
    }

    // MARK: The end

    /// The results, in scenario order.
    package func results(metrics: [SimulationReport.Metric]) -> [SimulationReport.CheckResult] {
        entries.enumerated().map { index, entry in
            var result = SimulationReport.CheckResult(name: entry.name, valid: true, detail: "", occurrences: nil)
            if case .sometimes = entry.check { result.mustOccur = true }
            result.facts = entry.verdict?.facts
            switch entry.check {
            case .always:
                result.valid = entry.verdict?.valid ?? true
                result.isJudged = entry.verdict != nil || entry.unevaluatedReason == nil
                result.detail = entry.verdict?.detail ?? entry.unevaluatedReason.map { "not evaluated: \($0)" } ?? "passed at every check"
            case .eventually(_, let after, _):
                result.valid = entry.verdict?.valid ?? (entry.window == nil)
                result.isJudged = entry.unevaluatedReason == nil
                result.detail =
                    entry.verdict?.detail ?? entry.unevaluatedReason.map { "not evaluated: \(after.text): \($0)" }
                    ?? (entry.window == nil ? "\(after.text) is not reached in this run" : entry.reason)
            case .never(.declaredDown, let grace):
                let found = declarations[index]
                result.valid = found == nil
                result.facts = found?.first
                result.occurrences = found?.count ?? 0
                result.detail =
                    found.map { Self.detail(count: $0.count, first: $0.first) }
                    ?? "no live node was declared down after being reachable for \(Quantity.print(grace))"
            case .never where entry.condition != nil:
                result.valid = declarations[index] == nil
                result.facts = declarations[index]?.first
                result.occurrences = declarations[index]?.count ?? 0
                result.detail = declarations[index].map { Self.detail(count: $0.count, first: $0.first) } ?? "never occurred"
            case .sometimes where entry.condition != nil:
                let count = declarations[index]?.count ?? 0
                result.occurrences = count
                result.detail =
                    count == 0 ? "did not occur in this run; it must occur with at least one of the scenario's seeds" : "\(count) times"
            case .never(let occasion, _):
                let count = counts[occasion.ordinal]
                result.valid = count == 0
                result.occurrences = count
                result.facts = firsts[occasion.ordinal]
                result.detail = result.facts.map { Self.detail(count: count, first: $0) } ?? "never occurred"
            case .sometimes(let occasion):
                let count = counts[occasion.ordinal]
                result.occurrences = count
                result.detail =
                    count == 0 ? "did not occur in this run; it must occur with at least one of the scenario's seeds" : "\(count) times"
            case .metric(let name, let atMost, let atLeast):
                let measured = entry.condition == nil ? metrics.first { $0.name == name }?.value : Self.value(of: name, entry.latencies)
                let value = measured ?? 0
                (result.valid, result.detail, result.facts) = MetricBound.evaluate(value, atMost: atMost, atLeast: atLeast)
                if value == 0, Self.hasNoSample(name, entry.condition == nil ? metrics : [], entry.latencies) {
                    result.isJudged = !result.valid
                    result.detail = result.valid ? "not evaluated: nothing was measured" : "nothing was measured: \(result.detail)"
                    result.facts = result.valid ? nil : FailureFacts(result.detail)
                }
                if result.valid, let (least, example) = entry.unfinished,
                    case (false, let excess, _) = MetricBound.evaluate(least, atMost: atMost, atLeast: nil)
                {
                    result.detail = "\(excess), counting the waits that never ended: \(example)"
                    // It is unknown whether those writes would have changed a subscriber's result.
                    if LatencyFamily(metric: name) == .subscription {
                        return .missing(entry.name, result.detail, remedy: "let all faults end, and give the subscribers to = \"end\"")
                    }
                    (result.valid, result.isJudged) = (false, true)
                    result.facts = FailureFacts(result.detail, exceedsUpperBound: true)
                }
                guard result.valid else { break }
                if let (cause, remedy) = entry.doubt { return .missing(entry.name, cause, remedy: remedy) }
                if measured == nil {
                    let remedy = "set defaults = \"agent\" in [node] for the metrics host.*, or remove the check"
                    return .missing(entry.name, "this run does not measure it", remedy: remedy)
                }
            case .only: preconditionFailure("conditions are unwrapped in the initializer")
            }
            return result
        }
    }

    private static func detail(count: UInt64, first: FailureFacts) -> String {
        "\(count) times; first at \(first.moment ?? .zero) \(first.observation)"
    }

    /// The results that are already final in the middle of a run.
    var settled: [SimulationReport.CheckResult] {
        zip(entries, results(metrics: [])).compactMap { entry, result in
            if case .never = entry.check { return result.valid ? nil : result }
            return entry.verdict == nil ? nil : result
        }
    }

    /// True if the metric is a percentile or maximum of an empty distribution.
    private static func hasNoSample(_ metric: String, _ metrics: [SimulationReport.Metric], _ latencies: Histogram) -> Bool {
        let words = metric.split(separator: ".")
        guard let last = words.last, last.hasSuffix("_ms"), last != "stalled_ms" else { return false }
        let count = words.dropLast().joined(separator: ".") + ".count"
        return metrics.first { $0.name == count }?.value ?? Double(latencies.count) == 0
    }

    private static func value(of metric: String, _ latencies: Histogram) -> Double {
        switch metric {
        case "propagation.count": Double(latencies.count)
        case "propagation.p50_ms": latencies.milliseconds(percentile: 500)
        case "propagation.p99_ms": latencies.milliseconds(percentile: 990)
        default: latencies.maximumMilliseconds
        }
    }
}

/// Compares a metric with the `at_most` and `at_least` bounds of a check.
enum MetricBound {
    /// The bounds are in thousandths.
    static func evaluate(_ value: Double, atMost: Int?, atLeast: Int?) -> (valid: Bool, detail: String, facts: FailureFacts?) {
        let scaled = (value * 1_000).rounded()
        let facts: FailureFacts
        if let atMost, scaled > Double(atMost) {
            facts = FailureFacts("\(value) is more than \(Double(atMost) / 1_000)", exceedsUpperBound: true)
        } else if let atLeast, scaled < Double(atLeast) {
            facts = FailureFacts("\(value) is less than \(Double(atLeast) / 1_000)")
        } else {
            return (true, "\(value)", nil)
        }
        return (false, facts.observation, facts)
    }
}

extension Check.Occasion {
    /// The index of the occasion in per-occasion arrays.
    var ordinal: Int {
        switch self {
        case .declaredDown: 0
        case .suspected: 1
        case .refuted: 2
        case .lazyRepair: 3
        case .syncRepair: 4
        case .datagramLost: 5
        case .limitReached: 6
        case .malformedInput: 7
        case .chunkRefused: 8
        case .storeFailed: 9
        case .versionReused: 10
        case .laterKindSkipped: 11
        }
    }
}
