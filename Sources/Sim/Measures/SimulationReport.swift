import PatinaJSON
import PatinaProtocol

/// The result of a simulated or live run: the outcome of each check, the metrics, and what the faults did.
public struct SimulationReport: Hashable, Sendable {
    /// The scenario's name.
    public var scenario: String
    /// SHA-256 of the scenario's canonical form.
    public var scenarioHash: String
    public var seed: UInt64
    /// The name of the injected bug. It is omitted from the JSON if nil.
    package var mutant: String?
    /// The release and commit that made the run. It is omitted from the JSON if nil.
    package var build: String?
    /// The nodes' `synchronous` setting: `normal`, `full` or `mixed`.
    package var durability: String?
    /// A hash of everything that happened. It is equal for the same scenario, seed and protocol code, and empty for a live run.
    public var traceHash: String
    /// Virtual time that passed.
    public var simulatedTime: Duration
    /// The real time that the run took, if it was measured.
    public var wallTime: Duration?
    /// Events that nodes handled.
    public var events: UInt64
    /// Datagrams, messages and pieces of sessions that nodes received.
    public var messagesDelivered: UInt64
    public var bytesDelivered: UInt64
    public var checks: [CheckResult]
    public var metrics: [Metric]
    /// The enabled chaos points, and how often each fired.
    public var chaos: [Strikes] = []
    /// What each fault did, in scenario order.
    public var faults: [FaultOutcome] = []
    /// The workloads' writes that were acknowledged, and those that were not.
    package var writes = WriteCounts()
    /// How much each check had to judge. Only a swarm reports it.
    package var coverage: [CheckCoverage] = []

    package init(
        scenario: String, scenarioHash: String, seed: UInt64, traceHash: String, simulatedTime: Duration, wallTime: Duration? = nil,
        events: UInt64, messagesDelivered: UInt64, bytesDelivered: UInt64, checks: [CheckResult], metrics: [Metric], chaos: [Strikes] = []
    ) {
        self.scenario = scenario
        self.scenarioHash = scenarioHash
        self.seed = seed
        self.traceHash = traceHash
        self.simulatedTime = simulatedTime
        self.wallTime = wallTime
        self.events = events
        self.messagesDelivered = messagesDelivered
        self.bytesDelivered = bytesDelivered
        self.checks = checks
        self.metrics = metrics
        self.chaos = chaos
    }

    package struct WriteCounts: Hashable, Sendable {
        package var acknowledged = 0
        package var rejected = 0

        package init() {}
    }

    /// The name of the implicit check that no migration fails with an SQL error.
    package static let migrationsCheck = "migrations run"
    /// The name of the implicit check that every fault had an effect.
    package static let idleFaultsCheck = "faults strike"
    /// The name of the implicit check of the `reused-address` fault.
    package static let separationCheck = "clusters stay apart"
    /// The implicit check of the `remove` fault.
    package static let removalCheck = "removed hosts stay out"
    /// The implicit check of the `ddl` and `random-ddl` faults.
    package static let sharedSchemaCheck = "one schema and all rows"

    public struct CheckResult: Hashable, Sendable {
        public var name: String
        /// Always true for `sometimes`, which one seed cannot refute. See `SimulationReport.uncovered`.
        public var valid: Bool
        /// An explanation. For a failed check it says what was observed, where and when.
        public var detail: String
        /// For `sometimes` and `never`: how often it occurred. Nil for the others.
        public var occurrences: UInt64?
        /// True for `sometimes`: it must occur in one of the scenario's seeds.
        public var mustOccur = false
        /// False if the check was not evaluated, in which case `valid` is meaningless.
        public var isJudged = true
        /// For a failed SQL check, the results of the nodes.
        package var answers: RuleAnswers?
        /// Set if a check of the scenario failed. The implicit checks have only a `detail`.
        package var facts: FailureFacts?
        /// True if the run has no verdict unless this check was evaluated.
        package var isRequired = false

        package init(name: String, valid: Bool, detail: String, occurrences: UInt64? = nil, mustOccur: Bool = false, isJudged: Bool = true)
        {
            self.name = name
            self.valid = valid
            self.detail = detail
            self.occurrences = occurrences
            self.mustOccur = mustOccur
            self.isJudged = isJudged
        }
    }

    public struct FaultOutcome: Hashable, Sendable {
        public var id: String
        public var kind: String
        /// How often the fault fired.
        public var strikes: Int
        /// The affected nodes, or nil if the kind does not select nodes.
        public var nodes: [Int]?
        /// The total duration of all firings.
        public var lasted: Duration
        /// How the fault fell short of what the scenario specifies, if it did.
        public var shortfall: String?
        /// For a partition, the nodes of each side in each of the first 16 firings. For a ring, all nodes in ring order.
        public var cuts: [[[Int]]] = []
        /// The number of datagrams to running processes that it dropped, changed or delayed, if they were counted.
        public var datagrams: UInt64?
        /// False if the fault changed nothing in this run, by chance or not, or if its effects were not observed.
        package var hadEffect = false

        package init(id: String, kind: String, strikes: Int, nodes: [Int]?, lasted: Duration, shortfall: String?) {
            self.id = id
            self.kind = kind
            self.strikes = strikes
            self.nodes = nodes
            self.lasted = lasted
            self.shortfall = shortfall
        }

        /// The affected nodes, or the sides of the first partition separated by bars, for display. Empty if neither applies.
        public var place: String {
            if let nodes { return Self.ranges(nodes) }
            guard let first = cuts.first else { return "" }
            let others = cuts.contains { $0 != first } ? ", then others" : ""
            return first.map(Self.ranges).joined(separator: " | ") + others
        }

        /// Formats consecutive nodes as ranges: `0-3 7`.
        private static func ranges(_ nodes: [Int]) -> String {
            var parts: [(first: Int, last: Int)] = []
            for node in nodes {
                if let last = parts.last, last.last + 1 == node { parts[parts.count - 1].last = node } else { parts.append((node, node)) }
            }
            let most = 8
            let words = parts.prefix(most).map { $0.first == $0.last ? "\($0.first)" : "\($0.first)-\($0.last)" }
            return words.joined(separator: " ") + (parts.count > most ? " … (\(nodes.count) nodes)" : "")
        }
    }

    public struct Strikes: Hashable, Sendable {
        public var point: String
        public var count: UInt64

        package init(point: String, count: UInt64) {
            self.point = point
            self.count = count
        }
    }

    public struct Metric: Hashable, Sendable {
        public var name: String
        public var value: Double

        public init(name: String, value: Double) {
            self.name = name
            self.value = value
        }
    }

    /// The metric with this name; nil when there is none.
    public func metric(_ name: String) -> Double? { metrics.first { $0.name == name }?.value }

    /// The names of `sometimes` checks that occurred in none of the runs. The scenario does not test what these claim.
    public static func uncovered(in reports: [SimulationReport]) -> [String] {
        guard let first = reports.first else { return [] }
        return first.checks.filter { $0.mustOccur && $0.isJudged }.map(\.name).filter { name in
            !reports.contains { report in report.checks.contains { $0.name == name && ($0.occurrences ?? 0) > 0 } }
        }
    }

    /// The report as one JSON object, as printed by `--json`.
    public var json: String {
        var writer = IndentedJSONWriter()
        writer.object {
            $0.field("scenario", scenario)
            $0.field("scenario_hash", scenarioHash)
            $0.field("seed", number: "\(seed)")
            if let mutant { $0.field("mutant", mutant) }
            $0.field("valid", valid)
            $0.field("verdict", verdict.rawValue)
            $0.field("writes_acknowledged", number: "\(writes.acknowledged)")
            $0.field("writes_rejected", number: "\(writes.rejected)")
            $0.field("trace_hash", number: traceHash.isEmpty ? "null" : IndentedJSONWriter.quote(traceHash))
            if let build { $0.field("build", build) }
            if let durability { $0.field("durability", durability) }
            $0.field("sim_seconds", IndentedJSONWriter.seconds(simulatedTime))
            $0.field("wall_seconds", wallTime.map(IndentedJSONWriter.seconds))
            $0.field("events", number: "\(events)")
            $0.field("messages_delivered", number: "\(messagesDelivered)")
            $0.field("bytes_delivered", number: "\(bytesDelivered)")
            $0.array("checks", of: checks) { check, writer in
                writer.object {
                    $0.field("name", check.name)
                    $0.field("valid", number: check.isJudged ? (check.valid ? "true" : "false") : "null")
                    $0.field("detail", check.detail)
                    if let occurrences = check.occurrences, check.isJudged { $0.field("occurrences", number: "\(occurrences)") }
                }
            }
            $0.array("faults", of: faults) { fault, writer in
                writer.object {
                    $0.field("id", fault.id)
                    $0.field("kind", fault.kind)
                    $0.field("strikes", number: "\(fault.strikes)")
                    if let nodes = fault.nodes { $0.field("nodes", number: "[\(nodes.map(String.init).joined(separator: ", "))]") }
                    if !fault.cuts.isEmpty { $0.field("cuts", number: fault.cuts.description) }
                    if let datagrams = fault.datagrams { $0.field("datagrams", number: "\(datagrams)") }
                    $0.field("seconds", IndentedJSONWriter.seconds(fault.lasted))
                    if let shortfall = fault.shortfall { $0.field("shortfall", shortfall) }
                }
            }
            $0.array("chaos", of: chaos) { strikes, writer in
                writer.object {
                    $0.field("point", strikes.point)
                    $0.field("count", number: "\(strikes.count)")
                }
            }
            $0.key("metrics")
            $0.object { writer in
                for metric in metrics { writer.field(metric.name, metric.value) }
            }
        }
        return writer.text + "\n"
    }
}
