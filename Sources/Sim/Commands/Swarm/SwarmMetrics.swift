import PatinaSimReport
import PatinaSimScenario

/// Saves the metrics of a swarm's first seeds, so that `patina compare` can read the swarm's folder.
struct SwarmMetrics {
    /// The maximum number of seeds. More would slow the swarm down and barely narrow a confidence interval.
    static let runsMaximum = 100
    private static let files = ["metrics.json", "report.json", "scenario.toml"]

    private let folder: String
    private let scenario: Scenario
    private var requested: UInt64

    /// Removes the metrics of an earlier swarm in the same directory, which would otherwise be pooled with the new ones.
    ///
    /// - Parameter runs: those of a swarm that is resumed, whose metrics stay.
    init(in directory: String, of scenario: Scenario, after runs: UInt64) {
        (folder, self.scenario, requested) = ("\(directory)/\(CompareCommand.swarmFolder)", scenario, runs)
        for name in FileAccess.names(in: folder) where runs == 0 && name.hasPrefix("seed-") {
            for file in Self.files { FileAccess.remove("\(folder)/\(name)/\(file)") }
            FileAccess.remove("\(folder)/\(name)")
        }
    }

    /// Whether the next run is one of those that are saved.
    mutating func takesAnother() -> Bool {
        requested += 1
        return requested <= Self.runsMaximum
    }

    func save(_ result: WorkerResult, seed: UInt64) throws(ScenarioError) {
        guard !result.documents.isEmpty else { return }
        try SimulationCommand.prepare("\(folder)/seed-\(seed)")
        for (file, text) in zip(Self.files, result.documents + [scenario.drawn(seed: seed).canonical]) {
            try SimulationCommand.write(text, to: "\(folder)/seed-\(seed)/\(file)")
        }
    }
}
