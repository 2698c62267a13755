import PatinaJSON
import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimReport
import PatinaSimScenario

/// A request for a worker to perform one run.
struct WorkerRequest: Hashable {
    var seed: UInt64
    /// The scenario file.
    var file: String
    /// Randomise the parameters listed in `[swarm]` from the seed.
    var draws: Bool
    /// The bug to inject into all nodes.
    var mutant: Mutant?
    /// In a guided swarm, the choices that are drawn from other seeds.
    var borrowedChoices: [BorrowedChoice]?
    /// True if the result must include the files that `patina compare` reads. Only for the runs of an unguided swarm.
    var isMeasured = false

    /// One line of the protocol between a pool and its workers.
    var line: String {
        let unguided = isMeasured ? "measured" : draws ? "swarm" : "plain"
        let kind = borrowedChoices.map { (["guided"] + $0.map(\.text)).joined(separator: ",") } ?? unguided
        return "\(kind) \(seed) \(mutant?.rawValue ?? "-") \(file)"
    }

    init(seed: UInt64, file: String, draws: Bool, mutant: Mutant? = nil, borrowedChoices: [BorrowedChoice]? = nil) {
        self.seed = seed
        self.file = file
        self.draws = draws
        self.mutant = mutant
        self.borrowedChoices = borrowedChoices
    }

    /// Nil for a line that no pool writes.
    init?(line: String) {
        let parts = line.split(separator: " ", maxSplits: 3, omittingEmptySubsequences: false)
        guard parts.count == 4, let seed = UInt64(parts[1]), !parts[3].isEmpty else { return nil }
        let words = parts[0].split(separator: ",", omittingEmptySubsequences: false)
        let borrowedChoices = words[0] == "guided" ? words.dropFirst().compactMap { BorrowedChoice(text: $0) } : nil
        guard borrowedChoices?.count == words.count - 1 || ["swarm", "plain", "measured"].contains(parts[0]) else { return nil }
        let mutant = Mutant(rawValue: String(parts[2]))
        guard mutant != nil || parts[2] == "-" else { return nil }
        self.init(seed: seed, file: String(parts[3]), draws: parts[0] != "plain", mutant: mutant, borrowedChoices: borrowedChoices)
        isMeasured = parts[0] == "measured"
    }
}

/// The result of one run, as a worker sends it to the pool.
struct WorkerResult: Hashable {
    struct Failure: Hashable {
        var check: String
        var detail: String
        /// Equal for failures of one check that have the same cause. See `Violation`.
        var signature = ""
    }

    struct Occurrence: Hashable {
        var check: String
        var count: UInt64
    }

    var traceHash = ""
    var events: UInt64 = 0
    var simulated = Duration.zero
    /// Checks that failed; also a process that died or a scenario that could not be read.
    var failures: [Failure] = []
    /// The checks that could not be evaluated, with the reasons.
    var unevaluated: [Failure] = []
    var hasVerdict = true
    /// The `sometimes` checks, and how often what they ask for occurred.
    var occurrences: [Occurrence] = []
    /// The enabled chaos points, and how often each fired.
    var chaos: [Occurrence] = []
    /// The kind of each fault of the run, and how often that fault fired.
    var faults: [Occurrence] = []
    /// The IDs of the file's faults that the seed has kept. The count is 1 if the fault had an effect and the seed has a verdict.
    var keptFaults: [Occurrence] = []
    /// The texts of `metrics.json` and `report.json`, if the request asked for them.
    var documents: [String] = []
    var scrutiny = SwarmScrutiny()

    var valid: Bool { failures.isEmpty }

    init() {}

    /// - Parameter isVaried: true if times and durations were randomised. A fault without effect is then not an error in the scenario.
    init(_ report: SimulationReport, isVaried: Bool = true) {
        traceHash = report.traceHash
        events = report.events
        simulated = report.simulatedTime
        let failed = report.checks.filter { !$0.valid && !(isVaried && $0.name == SimulationReport.idleFaultsCheck) }
        failures = failed.map { Failure(check: $0.name, detail: $0.detail, facts: $0.facts) }
        unevaluated = report.checks.filter { !$0.isJudged }.map { Failure(check: $0.name, detail: $0.detail) }
        hasVerdict = !failures.isEmpty || report.missingChecks.isEmpty
        occurrences = report.checks.filter(\.mustOccur).map { Occurrence(check: $0.name, count: $0.occurrences ?? 0) }
        scrutiny = SwarmScrutiny(report)
        chaos = report.chaos.map { Occurrence(check: $0.point, count: $0.count) }
        faults = report.faults.map { Occurrence(check: $0.kind, count: UInt64($0.strikes)) }
    }

    /// The check name under which a crashed worker is reported.
    static let deadProcess = "the process survives"

    init(failing check: String, _ detail: String) { failures = [Failure(check: check, detail: detail, facts: nil)] }

    /// One line of JSON.
    var line: String {
        func details(_ checks: [Failure]) -> String {
            checks.map { "[\([$0.check, $0.detail, $0.signature].map(IndentedJSONWriter.quote).joined(separator: ","))]" }
                .joined(separator: ",")
        }
        func pairs(_ occurrences: [Occurrence]) -> String {
            occurrences.map { "[\(IndentedJSONWriter.quote($0.check)),\($0.count)]" }.joined(separator: ",")
        }
        return "{\"trace\":\(IndentedJSONWriter.quote(traceHash)),\"events\":\(events),\"nanoseconds\":\(simulated.nanoseconds),"
            + "\"unjudged\":[\(details(unevaluated))],\"judged_nothing\":\(hasVerdict ? 0 : 1),"
            + "\"failures\":[\(details(failures))],\"occurrences\":[\(pairs(occurrences))],\"chaos\":[\(pairs(chaos))]"
            + (documents.isEmpty ? "" : ",\"documents\":[\(documents.map(IndentedJSONWriter.quote).joined(separator: ","))]")
            + (keptFaults.isEmpty ? "" : ",\"kept\":[\(pairs(keptFaults))]")
            + scrutiny.fields.map { ",\"\($0.name)\":\($0.value)" }.joined()
            + (faults.isEmpty ? "}" : ",\"faults\":[\(pairs(faults))]}")
    }

    init(line: String) throws(JSONFailure) {
        let document = try JSONDocument.parse(line)
        traceHash = try document.required("trace").string()
        events = try document.required("events").whole()
        simulated = .nanoseconds(Int64(clamping: try document.required("nanoseconds").whole()))
        failures = try Self.details(try document.required("failures"))
        unevaluated = try Self.details(try document.required("unjudged"))
        hasVerdict = try document.required("judged_nothing").whole() == 0
        occurrences = try Self.pairs(try document.required("occurrences"))
        chaos = try Self.pairs(try document.required("chaos"))
        scrutiny = try SwarmScrutiny(document)
        if let fired = document["faults"] { faults = try Self.pairs(fired) }
        if let kept = document["kept"] { keptFaults = try Self.pairs(kept) }
        for text in try document["documents"]?.elements() ?? [] { documents.append(try text.string()) }
    }

    private static func details(_ document: JSONDocument) throws(JSONFailure) -> [Failure] {
        var checks: [Failure] = []
        for pair in try document.elements() {
            let words = try pair.elements()
            guard words.count == 3 else { throw JSONFailure("expected a check, its detail and its signature") }
            checks.append(Failure(check: try words[0].string(), detail: try words[1].string(), signature: try words[2].string()))
        }
        return checks
    }

    private static func pairs(_ document: JSONDocument) throws(JSONFailure) -> [Occurrence] {
        var pairs: [Occurrence] = []
        for pair in try document.elements() {
            let words = try pair.elements()
            guard words.count == 2 else { throw JSONFailure("an occurrence is not a pair") }
            pairs.append(Occurrence(check: try words[0].string(), count: try words[1].whole()))
        }
        return pairs
    }
}

extension WorkerResult.Failure {
    /// Any rows that violate an SQL check count as the same cause. Other failures are bucketed like crash reports, by the first words of
    /// the observation without node names and numbers. Signatures are only compared with each other, so the wording is free to change.
    init(check: String, detail: String, facts: FailureFacts?) {
        let words = (facts?.observation ?? detail).split(separator: " ").filter { !$0.contains(where: \.isNumber) }
        self.init(check: check, detail: detail, signature: facts?.rows.isEmpty == false ? "rows" : words.prefix(4).joined(separator: " "))
    }
}

/// The worker side of `WorkerPool`. It reads requests from standard input and writes one line for each.
public enum SwarmWorker {
    /// Works until standard input ends. `answer` writes one line at once.
    public static func serve(overrides: [String], answer: (String) -> Void) {
        while let line = readLine() {
            guard let request = WorkerRequest(line: line) else {
                answer(WorkerResult(failing: "the request is understood", "invalid worker request \"\(line)\"").line)
                continue
            }
            answer(run(request, overrides: overrides).line)
        }
    }

    static func run(_ scenario: Scenario, seed: UInt64, mutant: Mutant?) -> WorkerResult {
        WorkerResult(Simulation(scenario: scenario, seed: seed, mutant: mutant).run())
    }

    static func run(_ request: WorkerRequest, overrides: [String]) -> WorkerResult {
        do throws(ScenarioError) {
            var scenario = try Scenario.load(path: request.file, overrides: overrides)
            let isVaried = !request.draws || scenario.swarm != SwarmSettings()
            let ownFaults = scenario.faults.map(\.id)
            let features = request.draws ? scenario.features(seed: request.seed) : []
            if request.draws, !scenario.swarm.features.isEmpty { scenario = try scenario.withFeatures(seed: request.seed) }
            if request.draws { scenario = scenario.drawn(seed: request.seed, borrowedChoices: request.borrowedChoices ?? []) }
            let simulation = Simulation(scenario: scenario, seed: request.seed, mutant: request.mutant)
            if request.isMeasured { simulation.startRecording() }
            let report = simulation.run()
            var result = WorkerResult(report, isVaried: isVaried)
            result.keptFaults = report.faults.filter { ownFaults.contains($0.id) }.map {
                WorkerResult.Occurrence(check: $0.id, count: result.hasVerdict && $0.hadEffect ? 1 : 0)
            }
            result.occurrences += features.flatMap(\.probes).map {
                WorkerResult.Occurrence(check: $0.name, count: $0.hasFired(report) ? 1 : 0)
            }
            if let recorder = simulation.referee.recorder {
                let metrics = MetricsDocument(report: report, scenario: scenario, metrics: simulation.referee.metrics, recorder: recorder)
                result.documents = [metrics.json, report.json]
            }
            return result
        } catch {
            return WorkerResult(failing: "the scenario is understood", error.description)
        }
    }
}
