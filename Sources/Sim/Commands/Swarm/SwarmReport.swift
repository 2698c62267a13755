import PatinaJSON
import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// The combined results of running one scenario with many seeds, or of one shard of those seeds.
public struct SwarmReport: Hashable, Sendable {
    public static let formatVersion = 2
    /// Failures that are listed; further ones are counted.
    static let failuresMaximum = 1_000

    public var scenario: String
    /// SHA-256 of the canonical form of the file: only reports of one file can be merged.
    public var scenarioHash: String
    /// The scenario file and `--set` arguments, for the lines that reproduce.
    public var file: String
    public var overrides: [String]
    public var from: UInt64
    public var count: UInt64
    /// Which shards of how many are in here, from 1, ascending.
    public var shards: [UInt64]
    public var shardCount: UInt64
    public var runs: UInt64 = 0
    public var events: UInt64 = 0
    public var simulated: Duration = .zero
    public var wallTime: Duration = .zero
    public var failures: [Failure] = []
    public var failuresCount: UInt64 = 0
    /// The `sometimes` checks of the file, and in how many seeds what they ask for occurred.
    public var coverage: [Coverage] = []
    /// The chaos points that were enabled in any seed, and the number of seeds in which each fired.
    public var chaos: [Strikes] = []
    /// A digest over seeds and trace hashes that does not depend on the order: equal for equal builds.
    public var digest = Fingerprint.zero
    /// The name of the injected bug.
    package var mutant: String?
    /// The release and commit that ran the seeds.
    package var build: String?
    package var scrutiny = SwarmScrutiny()
    /// Nil unless the swarm was guided.
    package var guidance: Guidance?

    /// The checks that some seed could not evaluate, sorted by name.
    package var unevaluated: [UnevaluatedCheck] = []
    /// The number of runs without a verdict.
    package var unevaluatedRuns: UInt64 = 0

    /// For each of the file's faults that some seed has kept, the seeds with a verdict in which it had an effect. Sorted by ID.
    var faultVerdicts: [Coverage] = []

    package struct UnevaluatedCheck: Hashable, Sendable {
        package var check: String
        package var seeds: UInt64
        /// The lowest such seed, and its reason.
        package var seed: UInt64
        package var detail: String
    }

    /// The statistics of a guided search.
    package struct Guidance: Hashable, Sendable {
        /// Contains a subdirectory for each listed failure, because a seed alone does not reproduce a guided run.
        package var directory: String
        /// See `FaultCoverage`.
        package var states: UInt64 = 0
        /// Runs that were the first to reach one, and the number of the last of them, from 1.
        package var discoveries: UInt64 = 0
        package var lastDiscovery: UInt64 = 0
    }

    public struct Failure: Hashable, Sendable {
        public var seed: UInt64
        public var checks: [Check]

        public struct Check: Hashable, Sendable {
            public var name: String
            public var detail: String
        }
    }

    public struct Coverage: Hashable, Sendable {
        public var check: String
        public var seeds: UInt64
    }

    /// The standard name of `Strikes`.
    public typealias Firings = Strikes

    /// How often one chaos point fired over all seeds.
    public struct Strikes: Hashable, Sendable {
        public var point: String
        /// The number of seeds in which it was enabled, and in which it fired.
        public var on: UInt64
        public var seeds: UInt64
        /// How often the fault fired in total.
        public var count: UInt64
    }

    /// Whether every `sometimes` occurred is `isCovered`.
    public var verdict: SimulationReport.Verdict {
        .init(passed: untestedFaults.isEmpty ? runs - min(runs, unevaluatedRuns) : 0, failed: failuresCount)
    }
    /// Once all seeds have run, the faults that had an effect in no seed with a verdict. The other seeds cannot pass the swarm.
    package var untestedFaults: [String] { isComplete ? faultVerdicts.filter { $0.seeds == 0 }.map(\.check) : [] }
    /// True if no seed failed, and some seed passed. A shard may also have no seeds.
    public var valid: Bool { verdict == .passed || runs == 0 && failuresCount == 0 }
    public var isComplete: Bool { runs == count && UInt64(shards.count) == shardCount }
    /// True for a checkpoint: its shards have seeds left, although no failure has stopped them.
    package var isInterrupted: Bool {
        guard failuresCount == 0, guidance == nil, shardCount > 0 else { return false }
        return runs < shards.reduce(0) { $0 &+ count / shardCount &+ (count % shardCount >= $1 ? 1 : 0) }
    }
    /// False when every seed ran and something that must occur in one of them did not.
    public var isCovered: Bool { !isComplete || coverage.allSatisfy { $0.seeds > 0 } }

    /// The line that runs a failing seed again.
    public func reproduction(seed: UInt64) -> String {
        let line =
            guidance.map { SimulationCommand.reproduction(file: "\($0.directory)/seed-\(seed)/scenario.toml", seed: seed) }
            ?? SimulationCommand.reproduction(file: file, seed: seed, overrides: overrides, draws: true)
        return line + (mutant.map { " --mutant \($0)" } ?? "")
    }

    mutating func add(_ request: WorkerRequest, _ result: WorkerResult) {
        runs += 1
        events += result.events
        simulated += result.simulated
        var hasher = Fingerprint.Hasher()
        hasher.combine(request.seed)
        hasher.combine(result.traceHash)
        digest += hasher.finish()
        for occurrence in result.occurrences where occurrence.count > 0 {
            if let place = coverage.firstIndex(where: { $0.check == occurrence.check }) { coverage[place].seeds += 1 }
        }
        for fired in result.chaos {
            add(Strikes(point: fired.check, on: 1, seeds: fired.count > 0 ? 1 : 0, count: fired.count))
        }
        // Two checks may have one name.
        for (place, each) in result.unevaluated.enumerated() where !result.unevaluated[..<place].contains(where: { $0.check == each.check })
        {
            add(UnevaluatedCheck(check: each.check, seeds: 1, seed: request.seed, detail: each.detail))
        }
        scrutiny.add(result.scrutiny)
        if !result.hasVerdict { unevaluatedRuns += 1 }
        for fault in result.keptFaults { add(verdicts: Coverage(check: fault.check, seeds: fault.count)) }
        guard !result.valid else { return }
        add(Failure(seed: request.seed, checks: result.failures.map { Failure.Check(name: $0.check, detail: $0.detail) }))
    }

    private mutating func add(verdicts more: Coverage) {
        guard let place = faultVerdicts.firstIndex(where: { $0.check == more.check }) else {
            return faultVerdicts.insert(more, at: faultVerdicts.count { $0.check < more.check })
        }
        faultVerdicts[place].seeds += more.seeds
    }

    private mutating func add(_ strikes: Strikes) {
        guard let place = chaos.firstIndex(where: { $0.point >= strikes.point }), chaos[place].point == strikes.point else {
            return chaos.insert(strikes, at: chaos.firstIndex { $0.point > strikes.point } ?? chaos.endIndex)
        }
        chaos[place].on += strikes.on
        chaos[place].seeds += strikes.seeds
        chaos[place].count += strikes.count
    }

    private mutating func add(_ more: UnevaluatedCheck) {
        guard let place = unevaluated.firstIndex(where: { $0.check == more.check }) else {
            return unevaluated.insert(more, at: unevaluated.count { $0.check < more.check })
        }
        unevaluated[place].seeds += more.seeds
        if more.seed < unevaluated[place].seed { (unevaluated[place].seed, unevaluated[place].detail) = (more.seed, more.detail) }
    }

    private mutating func add(_ failure: Failure) {
        failuresCount += 1
        let place = failures.firstIndex { $0.seed > failure.seed } ?? failures.endIndex
        failures.insert(failure, at: place)
        if failures.count > Self.failuresMaximum { failures.removeLast() }
    }

    /// Merges the reports of shards. Throws if they belong to different swarms or a shard is duplicated.
    public static func merge(_ reports: [SwarmReport]) throws(JSONFailure) -> SwarmReport {
        guard var sum = reports.first else { throw JSONFailure("there is no report to merge") }
        for report in reports.dropFirst() {
            guard report.scenarioHash == sum.scenarioHash else {
                throw JSONFailure("the reports are for different scenarios: \(sum.scenarioHash) and \(report.scenarioHash)")
            }
            guard report.mutant == sum.mutant, report.guidance == nil, sum.guidance == nil else {
                throw JSONFailure("the reports are from different swarms: their mutants differ, or one is guided and has no shards")
            }
            guard report.from == sum.from, report.count == sum.count, report.shardCount == sum.shardCount else {
                throw JSONFailure("the reports are from different swarms: their seeds or shard counts differ")
            }
            if let twice = report.shards.first(where: { sum.shards.contains($0) }) {
                throw JSONFailure("shard \(twice)/\(sum.shardCount) appears twice")
            }
            sum.shards = (sum.shards + report.shards).sorted()
            sum.runs += report.runs
            sum.events += report.events
            sum.simulated += report.simulated
            sum.wallTime += report.wallTime
            sum.digest += report.digest
            for covered in report.coverage {
                if let place = sum.coverage.firstIndex(where: { $0.check == covered.check }) {
                    sum.coverage[place].seeds += covered.seeds
                } else {
                    sum.coverage.append(covered)
                }
            }
            for strikes in report.chaos { sum.add(strikes) }
            for check in report.unevaluated { sum.add(check) }
            for fault in report.faultVerdicts { sum.add(verdicts: fault) }
            sum.scrutiny.add(report.scrutiny)
            sum.unevaluatedRuns += report.unevaluatedRuns
            let listed = UInt64(report.failures.count)
            for failure in report.failures { sum.add(failure) }
            sum.failuresCount += report.failuresCount - listed
        }
        return sum
    }
}

extension SwarmReport {
    /// One JSON object; `init(json:)` reads it.
    public var json: String {
        var writer = IndentedJSONWriter()
        writer.object {
            $0.field("format", number: "\(Self.formatVersion)")
            $0.field("scenario", scenario)
            $0.field("scenario_hash", scenarioHash)
            $0.field("file", file)
            $0.field("overrides", number: "[\(overrides.map(IndentedJSONWriter.quote).joined(separator: ", "))]")
            $0.field("from", number: "\(from)")
            $0.field("count", number: "\(count)")
            $0.field("shards", number: "[\(shards.map { "\($0)" }.joined(separator: ", "))]")
            $0.field("shard_count", number: "\(shardCount)")
            $0.field("runs", number: "\(runs)")
            $0.field("valid", valid)
            $0.field("verdict", verdict.rawValue)
            $0.field("covered", isCovered)
            $0.field("events", number: "\(events)")
            $0.field("sim_seconds", IndentedJSONWriter.seconds(simulated))
            $0.field("wall_seconds", IndentedJSONWriter.seconds(wallTime))
            $0.field("digest", digest.description)
            if let mutant { $0.field("mutant", mutant) }
            if let build { $0.field("build", build) }
            for (name, value) in scrutiny.fields { $0.field(name, number: value) }
            if let guidance {
                $0.key("guided")
                $0.object {
                    $0.field("directory", guidance.directory)
                    $0.field("states", number: "\(guidance.states)")
                    $0.field("discoveries", number: "\(guidance.discoveries)")
                    $0.field("last_discovery", number: "\(guidance.lastDiscovery)")
                }
            }
            $0.field("failures_count", number: "\(failuresCount)")
            $0.array("failures", of: failures) { failure, writer in
                writer.object {
                    $0.field("seed", number: "\(failure.seed)")
                    $0.field("reproduce", reproduction(seed: failure.seed))
                    $0.array("checks", of: failure.checks) { check, writer in
                        writer.object {
                            $0.field("name", check.name)
                            $0.field("detail", check.detail)
                        }
                    }
                }
            }
            $0.field("runs_unjudged", number: "\(unevaluatedRuns)")
            $0.array("unjudged", of: unevaluated) { each, writer in
                writer.object {
                    $0.field("check", each.check)
                    $0.field("seeds", number: "\(each.seeds)")
                    $0.field("seed", number: "\(each.seed)")
                    $0.field("detail", each.detail)
                }
            }
            $0.array("verdicts_by_fault", of: faultVerdicts) { fault, writer in
                writer.object {
                    $0.field("fault", fault.check)
                    $0.field("seeds", number: "\(fault.seeds)")
                }
            }
            $0.array("coverage", of: coverage) { covered, writer in
                writer.object {
                    $0.field("check", covered.check)
                    $0.field("seeds", number: "\(covered.seeds)")
                }
            }
            $0.array("chaos", of: chaos) { strikes, writer in
                writer.object {
                    $0.field("point", strikes.point)
                    $0.field("on", number: "\(strikes.on)")
                    $0.field("seeds", number: "\(strikes.seeds)")
                    $0.field("count", number: "\(strikes.count)")
                }
            }
        }
        return writer.text + "\n"
    }

    /// Reads what `json` writes.
    public init(json text: String) throws(JSONFailure) {
        let top = try JSONDocument.parse(text)
        guard try top.required("format").whole() == UInt64(Self.formatVersion) else {
            throw JSONFailure("unsupported swarm report format")
        }
        scenario = try top.required("scenario").string()
        scenarioHash = try top.required("scenario_hash").string()
        file = try top.required("file").string()
        overrides = []
        for each in try top.required("overrides").elements() { overrides.append(try each.string()) }
        from = try top.required("from").whole()
        count = try top.required("count").whole()
        shards = []
        for each in try top.required("shards").elements() { shards.append(try each.whole()) }
        shardCount = try top.required("shard_count").whole()
        runs = try top.required("runs").whole()
        events = try top.required("events").whole()
        simulated = .microseconds(Int64((try top.required("sim_seconds").number() * 1_000_000).rounded()))
        wallTime = .microseconds(Int64((try top.required("wall_seconds").number() * 1_000_000).rounded()))
        guard let digest = ActorID(try top.required("digest").string()) else { throw JSONFailure("the digest is invalid") }
        self.digest = Fingerprint(high: digest.high, low: digest.low)
        mutant = try top["mutant"]?.string()
        build = try top["build"]?.string()
        scrutiny = try SwarmScrutiny(top)
        if let guided = top["guided"] {
            guidance = Guidance(
                directory: try guided.required("directory").string(), states: try guided.required("states").whole(),
                discoveries: try guided.required("discoveries").whole(), lastDiscovery: try guided.required("last_discovery").whole())
        }
        failuresCount = try top.required("failures_count").whole()
        for each in try top.required("failures").elements() {
            var failure = Failure(seed: try each.required("seed").whole(), checks: [])
            for check in try each.required("checks").elements() {
                failure.checks.append(
                    Failure.Check(name: try check.required("name").string(), detail: try check.required("detail").string()))
            }
            failures.append(failure)
        }
        // Older releases wrote none of the next three fields.
        for each in try top["verdicts_by_fault"]?.elements() ?? [] {
            faultVerdicts.append(Coverage(check: try each.required("fault").string(), seeds: try each.required("seeds").whole()))
        }
        unevaluatedRuns = try top["runs_unjudged"]?.whole() ?? 0
        for each in try top["unjudged"]?.elements() ?? [] {
            unevaluated.append(
                UnevaluatedCheck(
                    check: try each.required("check").string(), seeds: try each.required("seeds").whole(),
                    seed: try each.required("seed").whole(), detail: try each.required("detail").string()))
        }
        for each in try top.required("coverage").elements() {
            coverage.append(Coverage(check: try each.required("check").string(), seeds: try each.required("seeds").whole()))
        }
        for each in try top.required("chaos").elements() {
            chaos.append(
                Strikes(
                    point: try each.required("point").string(), on: try each.required("on").whole(),
                    seeds: try each.required("seeds").whole(), count: try each.required("count").whole()))
        }
        guard failuresCount >= UInt64(failures.count) else { throw JSONFailure("more failures are listed than counted") }
    }
}
