import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Counts what became of each workload's transactions. A rule proves nothing if it holds only because they failed.
package struct WorkloadTally: Sendable {
    private struct Counts {
        /// False for subscribers, and for SQL that only reads.
        let writes: Bool
        var sent = 0
        var changed = 0
        var unchanged = 0
        var constrained = 0
        var mismatched = 0
        /// When the transactions were due, and those of them that a node ran. Only an application's are listed.
        var attempts: [Instant] = []
        var executions: [Instant] = []
        var firstChange: Instant?
        var lastRefusal: String?
        /// By node, when the last transaction was due that succeeded, and the last one that a retry would not have helped. Never iterated.
        var lastSuccess: [Int: Instant] = [:]
        var lastRejection: [Int: (due: Instant, message: String)] = [:]

        var completed: Int { changed + unchanged }

        var summary: String {
            "\(changed) \(changed == 1 ? "transaction" : "transactions") changed data, \(unchanged) changed nothing"
                + (constrained > 0 ? ", \(constrained) violated a constraint" : "")
                + (mismatched > 0 ? ", \(mismatched) did not match the node's schema" : "")
        }
    }

    private static let sqlCheck = "own SQL runs"

    private let scenario: Scenario
    private let testsApplication: Bool
    /// Whether the scenario explains why a node lacks a table or a column.
    private let mayLackNames: Bool
    private var counts: [Counts]
    private var failures = 0
    /// The first error of a `sql` workload that nothing explains.
    package private(set) var firstFailure: (at: Instant, detail: String)?

    package init(_ scenario: Scenario) {
        (self.scenario, testsApplication, mayLackNames) = (scenario, scenario.testsApplication, scenario.hasDifferingSchemas)
        counts = scenario.workloads.map { Counts(writes: $0.own?.writes ?? ($0.kind != .subscribe)) }
    }

    package mutating func sent(_ transaction: PlannedTransaction) {
        guard let index = transaction.workload else { return }
        counts[index].sent += 1
        if testsApplication { counts[index].attempts.append(transaction.due) }
    }

    /// - Parameter changed: whether the transaction changed data. It is false if the client's query returned no row.
    package mutating func done(_ transaction: PlannedTransaction, changed: Bool) {
        guard let index = transaction.workload else { return }
        if changed { counts[index].changed += 1 } else { counts[index].unchanged += 1 }
        if changed, counts[index].firstChange == nil { counts[index].firstChange = transaction.due }
        guard testsApplication else { return }
        counts[index].executions.append(transaction.due)
        // A write that changed nothing has met no constraint, and its client may not have sent it at all.
        if changed || !counts[index].writes { counts[index].lastSuccess[transaction.node] = transaction.due }
    }

    /// Constraint violations are expected, and so is whatever a generated transaction meets after a migration.
    package mutating func refused(_ transaction: PlannedTransaction, at now: Instant, _ failure: SQLFailure) {
        guard let index = transaction.workload else { return }
        counts[index].lastRefusal = failure.message
        if failure.kind != .temporary { counts[index].lastRejection[transaction.node] = (transaction.due, failure.message) }
        switch failure.kind {
        case .constraint:
            counts[index].constrained += 1
            if testsApplication { counts[index].executions.append(transaction.due) }
        case .missingName where mayLackNames: counts[index].mismatched += 1
        case .missingName, .other:
            guard transaction.own != nil else { return }
            failures += 1
            let label = scenario.label(ofWorkload: index)
            firstFailure = firstFailure ?? (now, "node:\(transaction.node) cannot run \(label): \(failure.message)")
        case .temporary: break
        }
    }

    /// What the failure of its query means for a rule.
    package func reply(to failure: SQLFailure) -> SQLCheckTracker.Reply {
        if failure.kind == .missingName, mayLackNames {
            return scenario.sharesSchema ? .mismatch(failure.message) : .unable(failure.message)
        }
        return failure.kind == .temporary ? .unable(failure.message) : .failure(failure.message)
    }

    // MARK: Results

    var hasChanges: Bool { counts.contains { $0.changed > 0 } }

    func hasChange(of workloads: [Int], before time: Instant) -> Bool { workloads.contains { counts[$0].firstChange ?? time < time } }

    /// Whether a write was attempted at such a time. One that found its node down counts only if its workload always matched the schema.
    func hasAttempt(of workloads: [Int], where isWanted: (Instant) -> Bool) -> Bool {
        workloads.map { counts[$0] }.filter { $0.writes || $0.changed > 0 }.contains {
            $0.executions.contains(where: isWanted) || $0.mismatched == 0 && $0.attempts.contains(where: isWanted)
        }
    }

    /// The repeating workloads that were rejected after a time and have not succeeded since, each with the message of a rejection.
    ///
    /// - Parameter times: the time for each node that counts.
    func onlyRejected(after times: [(node: Int, time: Instant)]) -> [(label: String, message: String)] {
        counts.enumerated().compactMap { index, each -> (label: String, message: String)? in
            guard scenario.workloads[index].own?.isOnce != true else { return nil }
            var message: String?
            for (node, time) in times {
                if let success = each.lastSuccess[node], success > time { return nil }
                if let rejection = each.lastRejection[node], rejection.due > time { message = message ?? rejection.message }
            }
            return message.map { (scenario.label(ofWorkload: index), $0) }
        }
    }

    package var writes: SimulationReport.WriteCounts {
        counts.filter { $0.writes || $0.changed > 0 }.reduce(into: .init()) { sum, each in
            (sum.acknowledged, sum.rejected) = (sum.acknowledged + each.completed, sum.rejected + each.sent - each.completed)
        }
    }

    /// One check for all `sql` workloads, and one for each other workload that never succeeded.
    package var results: [SimulationReport.CheckResult] {
        let others = counts.indices.compactMap { index -> SimulationReport.CheckResult? in
            let workload = scenario.workloads[index]
            guard workload.own == nil, counts[index].writes, counts[index].completed == 0 else { return nil }
            let (name, cause) = ("\(scenario.label(ofWorkload: index)) runs", "no request succeeded: \(obstacle(of: index))")
            if testsApplication { return .missing(name, cause, remedy: Self.remedy) }
            return workload.requests != nil && counts[index].sent > 0 ? .init(name: name, valid: false, detail: cause) : nil
        }
        return (sqlResult.map { [$0] } ?? []) + others
    }

    private var sqlResult: SimulationReport.CheckResult? {
        if let firstFailure {
            let detail = "\(failures == 1 ? "once," : "\(failures) times; first") at \(firstFailure.at) \(firstFailure.detail)"
            return .init(name: Self.sqlCheck, valid: false, detail: detail)
        }
        let own = counts.indices.filter { scenario.workloads[$0].own != nil }
        guard !own.isEmpty else { return nil }
        for index in own {
            let (opening, isOnce) = (
                "no transaction of \(scenario.label(ofWorkload: index))", scenario.workloads[index].own?.isOnce == true
            )
            if counts[index].completed == 0 {
                return .missing(Self.sqlCheck, "\(opening) completed: \(obstacle(of: index))", remedy: Self.remedy)
            }
            // A single transaction may be meant to find that another came first.
            if counts[index].writes, counts[index].changed == 0, !isOnce {
                return .missing(Self.sqlCheck, "\(opening) changed data", remedy: "check that its conditions match some rows, or remove it")
            }
        }
        let detail = own.map { "\(scenario.label(ofWorkload: $0)): \(counts[$0].summary)" }.joined(separator: "; ")
        return .init(name: Self.sqlCheck, valid: true, detail: detail)
    }

    private static let remedy = "correct the workload's statements, nodes or times"

    private func obstacle(of index: Int) -> String {
        counts[index].lastRefusal ?? (counts[index].sent == 0 ? "none was started" : "its node was down, or the run ended first")
    }
}
