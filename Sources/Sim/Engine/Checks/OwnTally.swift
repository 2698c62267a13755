import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// What became of the clients of the workloads of kind `sql`. Behind the check `own SQL runs`, which no scenario has to ask for: a rule
/// that holds because the statements failed shows nothing.
package struct OwnTally: Sendable {
    private struct Counts {
        var (changed, unchanged, constrained) = (0, 0, 0)
        var firstConstraint: String?
    }

    /// By workload; nil for one of another kind.
    private var counts: [Counts?]
    private let changesSchemas: Bool
    private var failures = 0
    package private(set) var firstFailure: (at: Instant, detail: String)?

    package init(_ scenario: Scenario) {
        counts = scenario.workloads.map { $0.own == nil ? nil : Counts() }
        changesSchemas = scenario.faults.contains { !$0.schemaFiles.isEmpty }
    }

    /// - Parameter changed: false also for a client that read no row.
    package mutating func done(_ client: OwnTransaction, changed: Bool) {
        if changed { counts[client.index]?.changed += 1 } else { counts[client.index]?.unchanged += 1 }
    }

    /// A node would not run a statement. That a constraint says no is a part of an application's life, and so is a schema on its way.
    package mutating func refused(_ client: OwnTransaction, by node: Int, at now: Instant, _ reason: String) {
        if reason.contains("constraint failed") {
            counts[client.index]?.constrained += 1
            if counts[client.index]?.constrained == 1 { counts[client.index]?.firstConstraint = reason }
        } else if !isOfOtherSchema(reason) {
            failures += 1
            firstFailure = firstFailure ?? (now, "node:\(node) cannot run workload.\(client.index): \(reason)")
        }
    }

    /// The node lacks a table or column, in a scenario in which nodes have different ones.
    package func isOfOtherSchema(_ reason: String) -> Bool {
        changesSchemas && ["no such table", "no such column", "has no column named"].contains { reason.contains($0) }
    }

    /// Empty where there is no such workload.
    package var results: [SimulationReport.CheckResult] {
        let parts = counts.enumerated().compactMap { index, counts in
            counts.map { counts in
                "workload.\(index): \(counts.changed) changed rows, \(counts.unchanged) did not"
                    + (counts.constrained > 0 ? ", \(counts.constrained) met a constraint" : "")
            }
        }
        guard !parts.isEmpty else { return [] }
        let failure = firstFailure.map { "\(failures) times; first at \($0.at) \($0.detail)" }
        let (name, tally) = ("own SQL runs", parts.joined(separator: "; "))
        if failure == nil, let idle = counts.firstIndex(where: { $0.map { $0.changed + $0.unchanged } == 0 }) {
            let reason = counts[idle]?.firstConstraint ?? "none came, or its node was down or had another schema, or the run ended first"
            let detail = "not judged: no client of workload.\(idle) came through: \(reason); \(tally)"
            return [SimulationReport.CheckResult(name: name, valid: true, detail: detail, isJudged: false)]
        }
        return [SimulationReport.CheckResult(name: name, valid: failure == nil, detail: failure ?? tally)]
    }
}
