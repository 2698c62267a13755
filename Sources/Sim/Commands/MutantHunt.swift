import PatinaProtocol
import PatinaSimEngine
import PatinaSimScenario
import PatinaTOML

/// Implements `patina sim mutants FILE...`, which runs each scenario with the mutants (injected bugs) that it lists until a check detects
/// each one.
public struct MutantHunt {
    /// The scenarios, each with a line `# mutants: NAME, NAME`.
    public let files: [String]
    /// The number of seeds, starting at 1, within which a mutant must be detected.
    public let seeds: UInt64

    public init(files: [String], seeds: UInt64) {
        self.files = files
        self.seeds = seeds
    }

    public static let header = "| mutant | scenario | detected at seed | failing checks |\n|---|---|---:|---|\n"

    /// - Parameter show: receives each row of the table as soon as it is known.
    /// - Returns: true if every mutant was detected with a seed that passes without it.
    /// - Throws: if a file cannot be read or names an unknown mutant.
    public func run(_ show: (String) -> Void) throws(ScenarioError) -> Bool {
        var isComplete = true
        for file in files {
            let scenario = try Scenario.load(path: file)
            for mutant in try Self.mutants(in: file) {
                let found = (1...max(1, seeds)).lazy.compactMap { seed -> (seed: UInt64, checks: [String])? in
                    func failing(with mutant: Mutant) -> [String] {
                        Simulation(scenario: scenario, seed: seed, mutant: mutant).run().checks.filter { !$0.valid }.map(\.name)
                    }
                    let checks = failing(with: mutant)
                    // A run that also fails without the mutant has not detected it.
                    return !checks.isEmpty && failing(with: mutant.inertMutant).isEmpty ? (seed, checks) : nil
                }.first
                if found == nil { isComplete = false }
                let end = found.map { "\($0.seed) | \($0.checks.joined(separator: ", "))" } ?? "none of \(seeds) | nothing"
                show("| `\(mutant.rawValue)` | \(scenario.name) | \(end) |\n")
            }
        }
        return isComplete
    }

    private static func mutants(in file: String) throws(ScenarioError) -> [Mutant] {
        let text = try Scenario.sourceText(at: file)
        var mutants: [Mutant] = []
        for (index, line) in text.split(separator: "\n", omittingEmptySubsequences: false).enumerated() where line.hasPrefix("# mutants: ")
        {
            for word in line.dropFirst(11).split(separator: ",") {
                guard let mutant = Mutant(rawValue: Quantity.trim(word)) else {
                    throw ScenarioError(
                        file: file, line: index + 1, message: "there is no mutant \"\(Quantity.trim(word))\"",
                        suggestion: Spelling.nearest(to: Quantity.trim(word), among: Mutant.allCases.map(\.rawValue)))
                }
                mutants.append(mutant)
            }
        }
        return mutants
    }
}
