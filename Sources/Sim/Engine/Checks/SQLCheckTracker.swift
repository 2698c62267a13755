import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// Evaluates a scenario's SQL checks. The engine runs the queries on the nodes and reports the results here.
///
/// It cannot see a node's state between two queries. The simulator queries after every change, but a live run can only poll.
package struct SQLCheckTracker: Sendable {
    /// The outcome of a query on one node.
    package enum Reply: Sendable {
        case rows(QueryAnswer)
        /// The query failed.
        case failure(String)
        /// The node is down, or failed for a reason unrelated to the query.
        case silence
        /// The node cannot answer at present, for example because it has not synced yet.
        case unable(String)
        /// The node's shared schema lacks a table or column of the query.
        case mismatch(String)
        /// A real agent is running, but timed out or refused the query for the moment. Nothing is known about its rows.
        case unresponsive(String)
    }

    private struct Entry {
        let rule: SQLCheck
        let nodes: [Int]
        /// When the check applies; nil if that time is not reached in this run.
        var window: ClosedRange<Instant>?
        /// The latest reply of each node.
        var replies: [Reply]
        /// Set by the first violation, which is final.
        var violation: SimulationReport.CheckResult?
        /// Set if the query itself failed.
        var error: String?
        /// For `eventually`, when it first held. From then on it is evaluated like `at-rest`.
        var metAt: Instant?
        var evaluations = 0
        /// True once the check has been evaluated with replies from all nodes.
        var hasBegun = false
        /// Why a node was last unable to answer.
        var obstacle: String?
        /// By node, since when it has been unresponsive.
        var unresponsiveSince: [Int: Instant] = [:]
        /// The number of evaluations that lacked the rows of an unresponsive node.
        var partialEvaluations = 0
        /// Why a node that did not answer keeps the rule from passing. A violation on another one still fails it.
        var doubt: String?

        var timing: SQLCheck.Timing { metAt == nil ? rule.timing : .atRest }
        var isOver: Bool { violation != nil || error != nil }

        /// Notes which nodes are unresponsive now, and returns the one that has been so for longest.
        mutating func longestOutage(at now: Instant) -> (length: Duration, text: String)? {
            var longest: (length: Duration, text: String)?
            for node in nodes {
                guard case .unresponsive(let reason) = replies[node] else {
                    if !unresponsiveSince.isEmpty { unresponsiveSince[node] = nil }
                    continue
                }
                let since = unresponsiveSince[node] ?? now
                unresponsiveSince[node] = since
                if now - since >= longest?.length ?? .zero {
                    longest = (now - since, "node:\(node) did not answer from \(since): \(reason)")
                }
            }
            return longest
        }

        /// Why one of the running nodes gave no rows when it was last asked.
        func unanswered(countsUnable: Bool) -> String? {
            for node in nodes {
                switch replies[node] {
                case .unable(let reason) where countsUnable, .mismatch(let reason): return "node:\(node) cannot run the query: \(reason)"
                default: continue
                }
            }
            return nil
        }
    }

    /// The time between two rounds of queries, where rules are polled.
    package static let interval = Duration.milliseconds(100)
    /// The number of rows that a failure shows, and the number of bytes of each value.
    private static let rowsShown = 5
    private static let bytesShown = 60
    /// How long a running agent may leave an `always` rule unanswered. It takes a moment to start, and more on a busy machine.
    private static let outageLimit = Duration.seconds(10)

    private let limit: StepLimit
    /// If false, a node that is unable to answer counts as down, which scenarios without `Scenario.origin` rely on.
    private let countsUnable: Bool
    /// False if a permanent fault keeps the nodes apart.
    private let heals: Bool
    private var entries: [Entry] = []
    /// The time of the first violation, excluding `at-rest` checks.
    package private(set) var firstViolation: Instant?

    package init(scenario: Scenario, faults: FaultPlan) {
        let (end, count) = (Instant.zero + scenario.duration, scenario.topology.nodes)
        (limit, countsUnable) = (scenario.stepLimit, scenario.origin != nil)
        heals = !faults.occurrences.contains {
            let separates = $0.action is PartitionAction || $0.action is PauseAction || $0.action is TablePauseAction
            return separates && scenario.faults[$0.fault].length == .forever
        }
        // The selectors are fixed, so no random numbers are drawn.
        var unused = Random(seed: 0)
        for rule in scenario.rules {
            let nodes = rule.at.choose(from: scenario.topology, taken: [Bool](repeating: false, count: count), using: &unused)
            var entry = Entry(rule: rule, nodes: nodes, replies: [Reply](repeating: .silence, count: count))
            let begin = rule.timing.after.map { faults.time(of: $0).map { max(.zero, $0) } } ?? end
            if let begin, begin <= end { entry.window = begin...end }
            if case .eventually(_, let within) = rule.timing {
                entry.window = entry.window.map { $0.lowerBound...min(end, $0.lowerBound + within) }
            }
            entries.append(entry)
        }
    }

    /// The times, ascending, at which a check's window opens or closes. All nodes must be queried then, and at the end.
    package var moments: [Instant] {
        entries.filter { $0.rule.timing != .atRest }.compactMap(\.window).flatMap { [$0.lowerBound, $0.upperBound] }.sorted()
    }

    /// The checks that need results now, with the nodes to query.
    ///
    /// - Parameter isEnd: true at the end of the run.
    package func due(at now: Instant, isEnd: Bool = false) -> [(rule: Int, question: Statement, nodes: [Int])] {
        entries.enumerated().compactMap { index, entry in
            guard !entry.isOver, let window = entry.window, now >= window.lowerBound, isEnd || entry.timing != .atRest else { return nil }
            return entry.doubt == nil || entry.rule.timing.isAlways ? (index, entry.rule.question, entry.nodes) : nil
        }
    }

    /// Until a check has begun, querying one node is not enough, because the others would count as down.
    package func hasBegun(_ rule: Int) -> Bool { entries[rule].hasBegun }

    package mutating func record(_ reply: Reply, of node: Int, to rule: Int) {
        entries[rule].replies[node] = reply
        if case .unable(let reason) = reply { entries[rule].obstacle = "node:\(node) cannot run the query: \(reason)" }
    }

    /// Evaluates a check against the latest replies.
    package mutating func evaluate(_ rule: Int, at now: Instant) {
        let entry = entries[rule]
        guard !entry.isOver, let window = entry.window else { return }
        var finding = self.finding(entry)
        if let outage = entries[rule].longestOutage(at: now) {
            entries[rule].partialEvaluations += 1
            // The missing rows may be what causes the offence.
            if case .offence = finding, entry.rule.isClusterWide { finding = .noReplies }
            if finding == .nothing || finding == .noReplies {
                let isOverdue =
                    now >= window.upperBound || entry.metAt != nil || entry.rule.timing.isAlways && outage.length >= Self.outageLimit
                if isOverdue { entries[rule].doubt = entry.doubt ?? outage.text }
                guard entry.rule.timing.isAlways else { return }
            }
        }
        let unanswered = entry.unanswered(countsUnable: countsUnable)
        // Only `always` can hold on one node at a time.
        if finding == .nothing, unanswered != nil, !entry.rule.timing.isAlways { finding = .noReplies }
        entries[rule].hasBegun = true
        if finding != .noReplies { entries[rule].evaluations += 1 }
        switch (entry.timing, finding) {
        case (.eventually, .nothing): entries[rule].metAt = now
        case (.eventually, .offence(let facts)):
            guard now >= window.upperBound else { return }
            let length = Quantity.print(window.upperBound - window.lowerBound)
            violated(rule, facts, at: now, "not within \(length) after \(window.lowerBound):")
        case (.eventually, .noReplies) where now >= window.upperBound, (.atRest, .noReplies):
            entries[rule].doubt = unanswered ?? entry.obstacle ?? "none of its nodes was running"
        case (_, .offence(let facts)):
            violated(rule, facts, at: now, entry.metAt.map { "it held at \($0), but at rest" } ?? "at \(now)")
        case (_, .failure(let reason)):
            entries[rule].error = "at \(now) \(reason)"
            firstViolation = firstViolation ?? now
        case (_, .nothing), (_, .noReplies): break
        }
    }

    private mutating func violated(_ rule: Int, _ facts: FailureFacts, at now: Instant, _ opening: String) {
        let entry = entries[rule]
        var result = SimulationReport.CheckResult(name: entry.rule.name, valid: false, detail: "\(opening) \(facts.observation)")
        result.facts = facts
        result.facts?.moment = now
        result.answers = RuleAnswers(to: entry.rule, of: entry.nodes, replies: entry.replies, at: now, shown: Self.shown) {
            try? entry.rule.rows(over: $0, limit: limit)
        }
        entries[rule].violation = result
        if entry.timing != .atRest { firstViolation = firstViolation ?? now }
    }

    private enum Finding: Equatable {
        case nothing, noReplies
        case offence(FailureFacts)
        case failure(String)
    }

    private func finding(_ entry: Entry) -> Finding {
        var answers: [(node: Int, answer: QueryAnswer)] = []
        for node in entry.nodes {
            switch entry.replies[node] {
            case .silence, .unable, .mismatch, .unresponsive: continue
            case .failure(let reason): return .failure("node:\(node) cannot run the query: \(reason)")
            case .rows(let answer): answers.append((node, answer))
            }
        }
        guard !answers.isEmpty else { return .noReplies }
        guard entry.rule.isClusterWide else {
            let offending = answers.first { !$0.answer.rows.isEmpty }
            return offending.map { Self.offence("the invariant is violated on node:\($0.node)", $0.answer) } ?? .nothing
        }
        if let long = answers.first(where: \.answer.isCut) {
            return .failure("node:\(long.node) returned more than \(QueryAnswer.rowsMaximum) rows; aggregate them in the \"each\" query")
        }
        do throws(StoreError) {
            let result = try entry.rule.rows(over: answers, limit: limit)
            return result.rows.isEmpty ? .nothing : Self.offence("the nodes together violate the invariant", result)
        } catch {
            return .failure("the query failed on the nodes' results: \(limit.reason(error))")
        }
    }

    private static func offence(_ opening: String, _ answer: QueryAnswer) -> Finding {
        let rows = answer.rows.prefix(rowsShown).map { row in zip(answer.columns, row).map { "\($0) = \(shown($1))" } }
        let count = "\(answer.isCut ? "more than " : "")\(answer.rows.count) \(answer.rows.count == 1 ? "row" : "rows")"
        let list = rows.map { "(\($0.joined(separator: ", ")))" }.joined(separator: ", ")
        let rest = answer.rows.count > rowsShown ? " and more" : ""
        return .offence(FailureFacts("\(opening), \(count): \(list)\(rest)", rows: rows))
    }

    private static func shown(_ value: Value) -> String {
        switch value {
        case .null: "NULL"
        case .integer(let number): "\(number)"
        case .real(let number): "\(number)"
        case .text(let text): "'\(String(decoding: text.prefix(bytesShown), as: UTF8.self))\(text.count > bytesShown ? "…" : "")'"
        case .blob(let bytes): "x'\(hexadecimalString(bytes.prefix(bytesShown / 2)))\(bytes.count > bytesShown / 2 ? "…" : "")'"
        }
    }

    /// The checks that have failed so far.
    package var violations: [SimulationReport.CheckResult] { entries.compactMap(\.violation) + errors }

    /// A failed query has a check of its own, so that it cannot be taken for the violation that a test expects.
    package var errors: [SimulationReport.CheckResult] {
        let errors = entries.compactMap { entry in entry.error.map { "\(entry.rule.name): \($0)" } }
        return errors.isEmpty ? [] : [.init(name: "rules run", valid: false, detail: errors.joined(separator: "; "))]
    }

    /// The results in scenario order. Call it after evaluating the checks that are due at the end.
    ///
    /// - Parameter hasWrites: true if any transaction changed a row.
    package func results(in cluster: some ClusterView, hasWrites: Bool) -> [SimulationReport.CheckResult] {
        let isAtRest = Set(cluster.observed.compactMap { $0.ledger?.fingerprint }).count <= 1
        return entries.map { entry in
            func missing(_ cause: String, _ remedy: String) -> SimulationReport.CheckResult {
                .missing(entry.rule.name, cause, remedy: remedy)
            }
            if entry.error != nil { return missing("its query failed", "correct the query") }
            guard let window = entry.window else {
                return missing("\(entry.rule.timing.after?.text ?? "") is not reached in this run", "choose another time")
            }
            // A permanent fault is part of the experiment, and the rule has met its deadline under it.
            if entry.timing == .atRest, !isAtRest, entry.metAt == nil || heals || entry.violation != nil {
                return missing(
                    "the live nodes do not have the same versions at the end", "increase run.drain so that faults and workloads end earlier"
                )
            }
            if let violation = entry.violation { return violation }
            let idle = entry.evaluations == 0 ? entry.obstacle ?? "none of its nodes was running" : nil
            // While schema files are rolled out, it is enough that some nodes can run the query.
            let isAnswered = entry.replies.contains { if case .rows = $0 { true } else { false } }
            if let cause = entry.doubt ?? entry.unanswered(countsUnable: !isAnswered) ?? idle {
                return missing(cause, "the rule needs nodes that answer and have its tables and columns")
            }
            guard hasWrites else { return missing("nothing was written", "add a workload that writes") }
            let met = entry.metAt.map { "\(Instant.zero + ($0 - window.lowerBound)) after the wait began at \(window.lowerBound)" }
            let partial = entry.partialEvaluations > 0 ? "; an agent did not answer \(entry.partialEvaluations) times" : ""
            let held = entry.rule.timing == .atRest ? "no rows at the end" : "no rows in any of \(entry.evaluations) evaluations"
            return SimulationReport.CheckResult(name: entry.rule.name, valid: true, detail: met ?? held + partial)
        }
    }
}

extension SQLCheck.Timing {
    fileprivate var isAlways: Bool { if case .always = self { true } else { false } }
}
