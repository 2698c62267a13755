import PatinaProtocol
import PatinaSimEngine
import PatinaSimScenario

/// Implements `patina sim swarm`, which runs a scenario with many seeds in parallel, with randomised parameters for each seed.
public struct SwarmCommand: Sendable {
    public var file: String
    public var overrides: [String] = []
    /// Nil: the first seed of the scenario.
    public var from: UInt64?
    /// `asNamed`: as many as the range in `run.seeds` has, and 100 without one.
    public var count: UInt64
    /// The number of concurrent processes.
    public var jobs: Int
    /// Run only shard `number` of `of`, counting from 1, which is every `of`-th seed.
    public var shard: (number: UInt64, of: UInt64) = (1, 1)
    /// Whether to continue after a failure.
    public var keepGoing = false
    /// The program that is started as worker; nil: everything in this process.
    public var executable: String?
    /// Receives `swarm.json`, the metrics of the first seeds, and a folder for each of the first failures.
    public var directory: String?
    /// Draw more faults and more extreme values. Requires a `[swarm]` section, and cannot be sharded. A seed alone does not reproduce
    /// such a run, so without a `directory` failures are written to a folder in `runs`.
    public var isGuided = false
    /// A bug to inject into all nodes.
    public var mutant: Mutant?
    /// The release and commit of the executable, for the reports of failed runs.
    package var build: String?
    /// Continue the swarm whose report is in `directory`, if there is one.
    package var resumes = false

    /// The maximum number of seeds in one swarm.
    public static let countMaximum: UInt64 = 10_000_000
    /// A `count` that means the number of seeds in `run.seeds`.
    public static let asNamed = UInt64.max
    /// Failures that get a folder of their own.
    static let foldersMaximum = 20

    public init(file: String, count: UInt64, jobs: Int) {
        self.file = file
        self.count = count
        self.jobs = jobs
    }

    /// The progress of a swarm.
    public struct Progress: Sendable {
        public var done: UInt64
        public var of: UInt64
        public var failures: UInt64
        public var simulated: Duration
        public var elapsed: Duration
    }

    /// Runs the swarm. `progress` is called after each run.
    ///
    /// - Throws: when the scenario cannot be read, a directory cannot be written, no worker can be started, or a guided swarm has shards
    ///   or nothing to vary.
    public func run(progress: (Progress) -> Void) throws(ScenarioError) -> SwarmReport {
        if executable != nil { try PathValidation.requireRereadable(file) }
        let scenario = try Scenario.load(path: file, overrides: overrides)
        let first = from ?? scenario.seeds.first
        var count = count
        if count == Self.asNamed {
            if case .range(_, let named) = scenario.seeds, named > 1 { count = UInt64(named) } else { count = 100 }
        }
        guard count > 0, count <= Self.countMaximum, shard.number >= 1, shard.number <= shard.of, first <= UInt64.max - count else {
            throw ScenarioError(
                file: file, line: nil, message: "a swarm must have 1 to \(Self.countMaximum) seeds, and shard I/N requires 1 <= I <= N")
        }
        guard !resumes || directory != nil && !isGuided else {
            throw ScenarioError(file: file, line: nil, message: "--resume needs --out, and cannot be combined with --guided")
        }
        var search = isGuided ? try guidedSearch(of: scenario, from: first, count: count) : nil
        if let directory { try SimulationCommand.prepare(directory) }
        if let search { try PathValidation.requireWritable(search.guidance.directory) }
        var report = SwarmReport(
            scenario: scenario.name, scenarioHash: scenario.hash, file: file, overrides: overrides, from: first, count: count,
            shards: [shard.number], shardCount: shard.of)
        (report.mutant, report.build) = (mutant?.rawValue, build)
        for check in scenario.checks {
            if check.mustHappen, !report.coverage.contains(where: { $0.check == check.name }) {
                report.coverage.append(SwarmReport.Coverage(check: check.name, seeds: 0))
            }
        }
        report.coverage += scenario.swarmFeatures.flatMap(\.probes).map { SwarmReport.Coverage(check: $0.name, seeds: 0) }
        var checkpoint = directory.map(SwarmCheckpoint.init)
        if resumes, let checkpoint { report = try checkpoint.read(continuing: report) }
        let started = SimulationCommand.monotonicNanoseconds() - report.wallTime.nanoseconds
        let total = count / shard.of + (count % shard.of >= shard.number ? 1 : 0)
        var index = report.runs < total ? shard.number - 1 + report.runs * shard.of : count
        let pool = WorkerPool(executable: executable, overrides: overrides, jobs: max(1, jobs))
        var metrics = directory.map { SwarmMetrics(in: $0, of: scenario, after: report.runs) }
        var unsaved: ScenarioError?
        func add(_ request: WorkerRequest, _ result: WorkerResult) -> Bool {
            report.add(request, result)
            report.wallTime = .nanoseconds(SimulationCommand.monotonicNanoseconds() - started)
            do throws(ScenarioError) {
                try metrics?.save(result, seed: request.seed)
                if !isGuided { try checkpoint?.saveIfDue(report) }
            } catch { unsaved = error }
            progress(
                Progress(
                    done: report.runs, of: total, failures: report.failuresCount, simulated: report.simulated, elapsed: report.wallTime))
            return unsaved == nil && (keepGoing || result.valid)
        }
        // Never iterated. It holds what the other workers finish during one run.
        var early: [UInt64: (WorkerRequest, WorkerResult)] = [:]
        func addInOrder(_ request: WorkerRequest, _ result: WorkerResult) -> Bool {
            early[request.seed] = (request, result)
            while !early.isEmpty, let next = early.removeValue(forKey: first + shard.number - 1 + report.runs * shard.of) {
                guard add(next.0, next.1) else { return false }
            }
            return true
        }
        func next() -> WorkerRequest? {
            guard index < count else { return nil }
            defer { index += shard.of }
            var request = WorkerRequest(seed: first + index, file: file, draws: true, mutant: mutant)
            request.isMeasured = metrics?.takesAnother() ?? false
            return request
        }
        let problem = isGuided ? search?.run(on: pool, done: add) : pool.run(next: next, done: addInOrder)
        if let problem { throw ScenarioError(file: file, line: nil, message: problem) }
        if let unsaved { throw unsaved }
        report.guidance = search?.guidance
        try checkpoint?.save(report)
        guard let folder = report.guidance?.directory ?? directory else { return report }
        for (place, failure) in report.failures.enumerated() where isGuided || place < Self.foldersMaximum {
            let drawn = scenario.drawn(seed: failure.seed, borrowedChoices: search?.borrowedChoices(ofFailure: failure.seed) ?? [])
            try keep(failure, of: drawn, in: folder, isRecorded: place < Self.foldersMaximum)
        }
        return report
    }

    private func guidedSearch(of scenario: Scenario, from first: UInt64, count: UInt64) throws(ScenarioError) -> GuidedSearch {
        guard shard.of == 1 else {
            throw ScenarioError(
                file: file, line: nil,
                message: "a guided swarm cannot be sharded, because each run depends on earlier ones; give each machine a different --from")
        }
        let guide = SwarmGuide(scenario: scenario, from: first)
        guard guide.hasChoices else {
            throw ScenarioError(
                file: file, line: nil,
                message: "a guided swarm needs something to vary; add it to [swarm], for example vary = [\"link.*.latency x0.1..x10\"] "
                    + "or faults = { kinds = \"10%\", strike = \"5%\" }")
        }
        // Different searches must not overwrite each other's failures.
        let name = ["guided", String(scenario.hash.prefix(8)), "\(first)", mutant?.rawValue].compactMap(\.self)
        return GuidedSearch(
            guide: guide, first: WorkerRequest(seed: first, file: file, draws: true, mutant: mutant), count: count,
            directory: directory ?? "runs/\(name.joined(separator: "-"))")
    }

    /// Writes the files needed to reproduce and inspect a failure.
    private func keep(_ failure: SwarmReport.Failure, of drawn: Scenario, in directory: String, isRecorded: Bool) throws(ScenarioError) {
        let folder = "\(directory)/seed-\(failure.seed)"
        var drawn = drawn
        drawn.seeds = .list([failure.seed])
        try SimulationCommand.prepare(folder)
        try SimulationCommand.write(drawn, into: folder)
        // Repeating a run that crashed would crash this process too.
        guard isRecorded, failure.checks.allSatisfy({ $0.name != WorkerResult.deadProcess }) else { return }
        _ = try SimulationCommand.run(file: "\(folder)/scenario.toml", seed: failure.seed, mutant: mutant, out: folder, build: build)
    }

    /// Joins the reports of shards, as `--out` or `--json` wrote them.
    ///
    /// - Throws: when a file cannot be read, or the reports do not belong together.
    public static func merge(files: [String]) throws(ScenarioError) -> SwarmReport {
        var reports: [SwarmReport] = []
        for file in files {
            do {
                reports.append(try SwarmReport(json: try FileAccess.read(file)))
            } catch let failure as FileAccess.Failure {
                throw ScenarioError(file: file, line: nil, message: "cannot read the report: \(failure.reason)")
            } catch {
                throw ScenarioError(file: file, line: nil, message: "not a valid swarm report: \(error)")
            }
        }
        do {
            return try SwarmReport.merge(reports)
        } catch {
            throw ScenarioError(file: files.joined(separator: ", "), line: nil, message: error.description)
        }
    }
}
