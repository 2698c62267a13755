import PatinaSimMeasures
import PatinaSimScenario

/// Finds the workloads of which no request succeeded, because a run proves nothing about them. See also `SQLWorkloadTally`.
///
/// A simulation has one thread, which is why `Sendable` is unchecked.
package final class WorkloadTally: @unchecked Sendable {
    private var successes: Set<Int> = []
    private var lastFailures: [Int: String]

    /// - Parameter failures: the last error of each workload that has had no success, by its index in the scenario.
    package init(failures: [Int: String] = [:]) { lastFailures = failures }

    func succeeded(_ workload: Int) { successes.insert(workload) }
    func failed(_ workload: Int, _ reason: String) { lastFailures[workload] = reason }

    package func failures(in scenario: Scenario) -> [SimulationReport.CheckResult] {
        scenario.workloads.indices.compactMap { index in
            guard !successes.contains(index), let reason = lastFailures[index] else { return nil }
            let name = "\(scenario.label(ofWorkload: index)) runs"
            return SimulationReport.CheckResult(name: name, valid: false, detail: "no request succeeded: \(reason)")
        }
    }
}
