import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimScenario

/// Reads the directory that `--out` wrote: `scenario.toml`, `report.json` and the trace digests.
struct RunDirectory {
    private struct Report {
        let seed: UInt64
        let mutant: Mutant?
        let traceHash: String
        let scenarioHash: String
        let build: String?
        let failedChecks: [String]
    }

    let path: String
    let scenario: Scenario
    let seed: UInt64
    let mutant: Mutant?
    let traceHash: String
    /// Nil for releases up to 0.5, and for a run that a program made through the library.
    let build: String?
    let failedChecks: [String]
    /// Nil when the run was made by a build that kept none, or the file was deleted.
    let digests: DigestList?

    /// Resolves a path to a scenario file. If the path is the directory of a run, seed and mutant default to those of that run.
    static func origin(
        of path: String, seed: UInt64?, mutant: Mutant?
    ) throws(ScenarioError) -> (file: String, seed: UInt64?, mutant: Mutant?) {
        guard FileAccess.isDirectory(path) else { return (path, seed, mutant) }
        try requireSingleRun(path)
        let file = "\(path)/scenario.toml"
        if let seed { return (file, seed, mutant ?? (try? report(of: path))?.mutant) }
        // A run that crashed left only its scenario, which lists exactly one seed.
        guard FileAccess.exists("\(path)/report.json") else { return (file, nil, mutant) }
        let report = try report(of: path)
        return (file, report.seed, mutant ?? report.mutant)
    }

    /// Rejects the folder that `--seeds` or a swarm wrote, whose subfolders hold the runs.
    private static func requireSingleRun(_ path: String) throws(ScenarioError) {
        guard !FileAccess.exists("\(path)/scenario.toml") else { return }
        let runs = FileAccess.names(in: path).filter { FileAccess.exists("\(path)/\($0)/scenario.toml") }
        guard let first = runs.first else { return }
        throw ScenarioError(
            file: path, line: nil, message: "the runs are in subfolders; name the one that you want, such as \(path)/\(first)")
    }

    private static func report(of path: String) throws(ScenarioError) -> Report {
        let file = "\(path)/report.json"
        let seed: UInt64
        do {
            let document = try JSONDocument.parse(try FileAccess.read(file))
            seed = try document.required("seed").whole()
            // Only the report of a live run has these.
            if document["shortcomings"] == nil {
                let mutant = try document["mutant"].map { field in
                    let name = try field.string()
                    guard let mutant = Mutant(rawValue: name) else {
                        throw ScenarioError(
                            file: file, line: nil, message: "the run used the mutant \"\(name)\", which this build does not have")
                    }
                    return mutant
                }
                let failed = try (document["checks"]?.elements() ?? []).filter { (try? $0["valid"]?.boolean()) == false }
                return try Report(
                    seed: seed, mutant: mutant, traceHash: document.required("trace_hash").string(),
                    scenarioHash: document.required("scenario_hash").string(), build: document["build"]?.string(),
                    failedChecks: failed.map { try $0.required("name").string() })
            }
        } catch let failure as FileAccess.Failure {
            throw ScenarioError(file: file, line: nil, message: "cannot read the report: \(failure.reason)")
        } catch let error as ScenarioError {
            throw error
        } catch {
            throw ScenarioError(file: file, line: nil, message: "not a valid run report: \(error)")
        }
        let simulated = SimulationCommand.reproduction(file: "\(path)/scenario.toml", seed: seed)
        throw ScenarioError(
            file: path, line: nil, message: "this is a live run, which cannot be repeated exactly; simulate it with: \(simulated)")
    }

    init(_ path: String) throws(ScenarioError) {
        guard FileAccess.isDirectory(path) || FileAccess.isMissing(path) else {
            throw ScenarioError(
                file: path, line: nil, message: "expected the folder of a run; create one with patina sim run SCENARIO --out FOLDER")
        }
        try Self.requireSingleRun(path)
        let report = try Self.report(of: path)
        self.path = path
        seed = report.seed
        mutant = report.mutant
        (traceHash, build, failedChecks) = (report.traceHash, report.build, report.failedChecks)
        scenario = try Scenario.load(path: "\(path)/scenario.toml")
        // The file is the canonical form of the build that wrote it, to which this build may add keys.
        let written = (try? FileAccess.readBytes("\(path)/scenario.toml")).map { hexadecimalString(SHA256.digest(of: $0)) }
        guard scenario.hash == report.scenarioHash || written == report.scenarioHash else {
            throw ScenarioError(
                file: "\(path)/scenario.toml", line: nil,
                message: "the scenario does not match report.json: its hash is \(scenario.hash), but the report has \(report.scenarioHash)")
        }
        let file = "\(path)/trace.digests"
        guard FileAccess.exists(file) else {
            digests = nil
            return
        }
        guard let bytes = try? FileAccess.readBytes(file), let list = DigestList(bytes: bytes) else {
            throw ScenarioError(file: file, line: nil, message: "the list of digests is corrupted")
        }
        digests = list
    }
}
