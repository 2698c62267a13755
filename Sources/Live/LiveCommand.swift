import PatinaAgent
import PatinaIO
import PatinaJSON
import PatinaProtocol
import PatinaSim
import PatinaStore

/// Implements `patina live run`, which runs a scenario on real agents, evaluates its checks and writes the results.
public struct LiveCommand: Sendable {
    /// The scenario, a TOML file.
    public var file: String
    /// Nil: the scenario's first seed.
    public var seed: UInt64?
    /// `path=value` each, as with `--set`.
    public var overrides: [String] = []
    /// Receives `report.html`, `report.json`, `metrics.json`, `trace.json` and `scenario.toml`; nil: nothing is written.
    public var output: String?
    /// Keep the agents' files, logs and recordings.
    public var keepsFiles = false
    /// If this is set, timing makes a run unusable exactly when the 99th percentile of the delay error exceeds it. Otherwise a run is
    /// unusable when the delay error may have changed its result.
    public var delayErrorBound = LiveCommand.delayErrorBound { didSet { isDelayErrorBounded = true } }
    private var isDelayErrorBounded = false
    /// The executable that has the command `agent`.
    public var executable: String
    /// Receives progress messages.
    public var progress: @Sendable (String) -> Void = { _ in }

    /// A strict bound of the delay error: half of the shortest latency of the scenarios that are compared.
    public static let delayErrorBound: Duration = .milliseconds(1)

    public init(file: String, executable: String) {
        self.file = file
        self.executable = executable
    }

    /// The result of a live run.
    public struct Outcome: Sendable {
        public var report: SimulationReport
        /// How the machine failed to keep up. If this is not empty, the times in the report are unreliable.
        public var unusableReasons: [String]
        /// The folder of the agents' files, when they are kept.
        public var kept: String?
        /// True if a check failed in a way that no delay excuses, such as a violated rule.
        package var isViolated = false

        /// 0 if the run passed, 1 if it failed, 2 if it has no verdict or the machine's timing may have decided it.
        public var exitCode: Int32 { isViolated ? 1 : !unusableReasons.isEmpty ? 2 : report.verdict.exitCode }
    }

    /// Runs the scenario, which takes its duration plus a few seconds. No process is left running afterwards.
    ///
    /// - Throws: `ScenarioError` or `LiveError` if the scenario cannot be run or evaluated, or `CancellationError`.
    public func run() async throws -> Outcome {
        let scenario = try Scenario.load(path: file, overrides: overrides)
        let plan = try LivePlan(scenario, seed: seed ?? scenario.seeds.first)
        let evidence: LiveRun.Evidence
        do {
            evidence = try await LiveRun(
                plan: plan, executable: executable, directory: keepsFiles ? output : nil, keepsFiles: keepsFiles, progress: progress
            ).run()
        } catch let failure as LiveSetup.Failure {
            let report = SimulationReport(
                scenario: scenario.name, scenarioHash: scenario.hash, seed: plan.seed, traceHash: "", simulatedTime: .zero, events: 0,
                messagesDelivered: 0, bytesDelivered: 0, checks: [failure.check], metrics: [])
            let outcome = Outcome(report: report, unusableReasons: [])
            guard let output else { return outcome }
            try SimulationCommand.prepare(output)
            try Files.replace(output + "/report.json", with: Array(outcome.json.utf8))
            return outcome
        }
        progress("evaluating the checks")
        let verdict = LiveEvaluator(evidence.forEvaluator).evaluate()
        let unusableReasons = evidence.relay.unusableReasons(isDelayErrorBounded ? delayErrorBound : nil, effects: verdict.unusableReasons)
        let outcome = Outcome(
            report: verdict.report, unusableReasons: unusableReasons + evidence.doubts, kept: keepsFiles ? evidence.files.root : nil,
            isViolated: verdict.isViolated)
        if let output {
            try verdict.write(to: output, unusableReasons: outcome.unusableReasons)
            try Files.replace(output + "/report.json", with: Array(outcome.json.utf8))
        }
        evidence.files.remove(keeping: keepsFiles)
        return outcome
    }
}

extension LiveCommand.Outcome {
    /// The report as JSON, preceded by the fields that only live runs have.
    public var json: String {
        let reasons = unusableReasons.map { String(decoding: JSONValue.string($0.replacing("\"", with: "'")).json(), as: UTF8.self) }
            .joined(separator: ", ")
        let isUsable = unusableReasons.isEmpty && report.verdict != .noVerdict
        return "{\n  \"engine\": \"live\",\n  \"usable\": \(isUsable),\n  \"shortcomings\": [\(reasons)],"
            + report.json.dropFirst()
    }
}

extension LiveRun.Evidence {
    /// Converts the run's records into the input of `LiveEvaluator`.
    var forEvaluator: LiveEvidence {
        var evidence = LiveEvidence(scenario: plan.scenario, seed: plan.seed, faults: plan.faults, zero: zero)
        var starts = [Int](repeating: 0, count: plan.nodes)
        for process in processEvents {
            switch process.kind {
            case .started:
                starts[process.node] += 1
                for log in RecordedLog.find(in: files.recording(process.node, process: starts[process.node])) {
                    let number = evidence.processes.count { $0.node == process.node } + 1
                    evidence.processes.append(
                        LiveEvidence.AgentProcess(node: process.node, number: number, log: .file(log.path), ended: log.ended))
                }
            case .ended:
                // After an immediate restart, the next process may be listed first.
                guard let index = evidence.processes.firstIndex(where: { $0.node == process.node && $0.ended == nil }) else { continue }
                evidence.processes[index].ended = process.at
            case .paused: evidence.pauses.append(LiveEvidence.Pause(node: process.node, from: process.at, to: nil))
            case .resumed:
                guard let index = evidence.pauses.lastIndex(where: { $0.node == process.node }) else { continue }
                evidence.pauses[index].to = process.at
            }
        }
        // A process that exited before it created its node, because it was killed or its database is corrupted, has no event log.
        evidence.processes.removeAll { process in
            guard process.ended != nil, case .file(let path) = process.log else { return false }
            return !Files.exists(path)
        }
        evidence.commands = commands
        for entry in workload.entries {
            switch entry.outcome {
            case .acknowledged(let actor?, let version?, let rows):
                evidence.acknowledged.append(
                    LiveEvidence.Acknowledged(node: entry.transaction.node, actor: actor, version: version, rows: rows))
            case .acknowledged: evidence.unchanged += 1
            case .committed(let time):
                evidence.commands.writes.append(LiveEvidence.Request(node: entry.transaction.node, time: time))
            case .refused: evidence.refused += 1
            case .unknown:
                evidence.uncertain += entry.transaction.rows
                // The simulator also counts a transaction as refused if its node crashes before the commit.
                if !entry.wasCancelled { evidence.refused += 1 }
            }
        }
        evidence.tables = tables.map { dump in dump.map { $0.failure.map { .unreadable($0) } ?? .rows($0.tables) } }
        evidence.commands.failures.merge(faults.failures) { first, _ in first }
        evidence.effects = LiveFaultEffects(of: self).effects(except: evidence.commands.failures)
        (evidence.trust, evidence.subscriptions, evidence.contacts) = (trust, subscriptions, plan.contacts)
        evidence.verification = verification
        evidence.rules = rules
        evidence.tally = workload.tally
        evidence.network.delivered = relay.delivered
        evidence.network.deliveredBytes = relay.deliveredBytes
        evidence.network.lost = relay.lost
        evidence.network.doubled = relay.doubled
        evidence.network.queueFull = relay.queueFull
        evidence.network.cut = relay.cut
        evidence.network.corrupted = relay.corrupted
        evidence.network.unroutable = relay.unroutable
        evidence.network.firstLoss = relay.firstLoss
        evidence.delayError = relay.delayError
        evidence.passes = relay.passes
        evidence.areProcessorsScarce = (busyShare ?? 1) > 0.8 && plan.settings.allSatisfy { $0.machine.eventTime == .zero }
        evidence.incidents = incidents
        evidence.measurements = LiveMetrics.all.compactMap { SimulationReport.Metric($0, of: self) }
        if plan.scenario.node.certificateSeconds != nil { evidence.measurements += trust.metrics }
        let dumps = tables.compactMap { $0 }
        if plan.sharesSchema, !dumps.isEmpty, dumps.allSatisfy({ $0.failure == nil }) {
            evidence.measurements.append(.init(name: ReportMetrics.unseenWrites, value: Double(Set(dumps.flatMap(\.unseenWrites)).count)))
        }
        return evidence
    }
}
