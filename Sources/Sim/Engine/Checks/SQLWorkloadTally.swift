import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Counts the outcomes of the transactions of `sql` workloads, for the implicit check `own SQL runs`. An SQL check proves nothing if it
/// passes only because the workload's statements failed.
package struct SQLWorkloadTally: Sendable {
    private struct Counts {
        let writes: Bool
        /// It repeats, in a scenario with `Scenario.origin`. Other scenarios may rely on a workload that never completes.
        let mustComplete: Bool
        var changed = 0
        var unchanged = 0
        var constrained = 0
        var mismatched = 0
        var lastRefusal: String?

        var isIdle: Bool { changed + unchanged == 0 }
        var isBroken: Bool { isIdle && (mustComplete || mismatched > 0) }
        var isInconclusive: Bool { isIdle || mustComplete && writes && changed == 0 }

        var summary: String {
            "\(changed) \(changed == 1 ? "transaction" : "transactions") changed data, \(unchanged) changed nothing"
                + (constrained > 0 ? ", \(constrained) violated a constraint" : "")
                + (mismatched > 0 ? ", \(mismatched) did not match the node's schema" : "")
        }
    }

    /// Indexed by workload; nil for other kinds of workload.
    private var counts: [Counts?]
    private let labels: [String]
    private let changesSchemas: Bool
    private let sharesSchema: Bool
    private var failures = 0
    private var lacksInitialRows: Bool
    package private(set) var firstFailure: (at: Instant, detail: String)?

    package init(_ scenario: Scenario) {
        counts = scenario.workloads.map { $0.own.map { Counts(writes: $0.writes, mustComplete: !$0.isOnce && scenario.origin != nil) } }
        sharesSchema = scenario.sharesSchema
        lacksInitialRows = scenario.origin?.rows.isEmpty == false
        labels = scenario.workloads.indices.map(scenario.label)
        changesSchemas = scenario.sharesSchema || scenario.faults.contains { !$0.schemaFiles.isEmpty }
    }

    /// - Parameter changed: whether the transaction changed data. It is false if the client's query returned no row.
    package mutating func done(_ client: SQLWorkloadTransaction, changed: Bool) {
        if changed { counts[client.index]?.changed += 1 } else { counts[client.index]?.unchanged += 1 }
    }

    var hasChanges: Bool { counts.contains { ($0?.changed ?? 0) > 0 } }

    package mutating func wroteInitialRows() { lacksInitialRows = false }

    /// Records a failed statement. Constraint violations and errors caused by a schema rollout are expected, and do not fail the check.
    package mutating func refused(_ client: SQLWorkloadTransaction, by node: Int, at now: Instant, _ failure: SQLFailure) {
        switch failure.kind {
        case .temporary: break
        case .constraint: counts[client.index]?.constrained += 1
        case .missingName where changesSchemas: counts[client.index]?.mismatched += 1
        case .missingName, .other:
            failures += 1
            firstFailure = firstFailure ?? (now, "node:\(node) cannot run \(labels[client.index]): \(failure.message)")
        }
        counts[client.index]?.lastRefusal = failure.message
    }

    /// What the failure of its query means for a rule.
    package func reply(to failure: SQLFailure) -> SQLCheckTracker.Reply {
        if failure.kind == .missingName, sharesSchema { return .mismatch(failure.message) }
        return failure.kind == .temporary || failure.kind == .missingName && changesSchemas
            ? .unable(failure.message) : .failure(failure.message)
    }

    /// Empty if the scenario has no `sql` workload.
    package var results: [SimulationReport.CheckResult] {
        func result(_ detail: String, valid: Bool, isJudged: Bool = true) -> [SimulationReport.CheckResult] {
            [SimulationReport.CheckResult(name: "own SQL runs", valid: valid, detail: detail, isJudged: isJudged)]
        }
        if let firstFailure {
            return result(
                "\(failures == 1 ? "once," : "\(failures) times; first") at \(firstFailure.at) \(firstFailure.detail)", valid: false)
        }
        if lacksInitialRows {
            return result("node:0 could not write the rows of the migrations halfway through the warmup; increase run.warmup", valid: false)
        }
        let workloads = zip(labels, counts).compactMap { label, counts in counts.map { (label: label, counts: $0) } }
        guard !workloads.isEmpty else { return [] }
        let tally = workloads.map { "\($0.label): \($0.counts.summary)" }.joined(separator: "; ")
        guard let idle = workloads.first(where: \.counts.isBroken) ?? workloads.first(where: \.counts.isInconclusive) else {
            return result(tally, valid: true)
        }
        let reason = idle.counts.lastRefusal ?? "none was started, or its node was down, or the run ended first"
        let detail = "no transaction of \(idle.label) \(idle.counts.isIdle ? "completed: \(reason)" : "changed data"); \(tally)"
        return idle.counts.isBroken ? result(detail, valid: false) : result("not evaluated: \(detail)", valid: true, isJudged: false)
    }
}
