import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimScenario

/// What `--out` leaves behind: `scenario.toml`, `report.json`, and what was recorded.
struct RunDirectory {
    let path: String
    let scenario: Scenario
    let seed: UInt64
    let mutant: Mutant?
    let traceHash: String
    /// Nil when the run was made by a build that kept none, or the file was deleted.
    let digests: DigestList?

    /// The scenario file that a path means. Seed and mutant that are not given are those of the run, where the path is its directory.
    static func origin(
        of path: String, seed: UInt64?, mutant: Mutant?
    ) throws(ScenarioError) -> (file: String, seed: UInt64?, mutant: Mutant?) {
        guard FileAccess.isDirectory(path) else { return (path, seed, mutant) }
        let file = "\(path)/scenario.toml"
        if let seed { return (file, seed, mutant ?? (try? report(of: path))?.mutant) }
        // A run that ended its process left a scenario, whose only seed is the one.
        guard FileAccess.exists("\(path)/report.json") else { return (file, nil, mutant) }
        let report = try report(of: path)
        return (file, report.seed, mutant ?? report.mutant)
    }

    private static func report(of path: String) throws(ScenarioError) -> (seed: UInt64, mutant: Mutant?, traceHash: String, hash: String) {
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
                        throw ScenarioError(file: file, line: nil, message: "the run had the mutant \"\(name)\", which this build has not")
                    }
                    return mutant
                }
                return (seed, mutant, try document.required("trace_hash").string(), try document.required("scenario_hash").string())
            }
        } catch let failure as FileAccess.Failure {
            throw ScenarioError(file: file, line: nil, message: "the report cannot be read: \(failure.reason)")
        } catch let error as ScenarioError {
            throw error
        } catch {
            throw ScenarioError(file: file, line: nil, message: "no report of a run: \(error)")
        }
        let simulated = SimulationCommand.reproduction(file: "\(path)/scenario.toml", seed: seed)
        throw ScenarioError(file: path, line: nil, message: "this is a live run, which no seed repeats; simulate it with: \(simulated)")
    }

    init(_ path: String) throws(ScenarioError) {
        let report = try Self.report(of: path)
        self.path = path
        seed = report.seed
        mutant = report.mutant
        traceHash = report.traceHash
        scenario = try Scenario.load(path: "\(path)/scenario.toml")
        guard scenario.hash == report.hash else {
            throw ScenarioError(
                file: "\(path)/scenario.toml", line: nil,
                message: "the scenario is not the one of report.json: its hash is \(scenario.hash), the report says \(report.hash)")
        }
        let file = "\(path)/trace.digests"
        guard FileAccess.exists(file) else {
            digests = nil
            return
        }
        guard let bytes = try? FileAccess.readBytes(file), let list = DigestList(bytes: bytes) else {
            throw ScenarioError(file: file, line: nil, message: "the list of digests is damaged")
        }
        digests = list
    }
}
