import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaRuntime
import PatinaSim

/// The command `patina sim why`.
struct SimWhy: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "why",
        abstract: "Find the root cause of a failing run.",
        discussion: """
            The command replays the run up to some point, continues it several times with new randomness, and searches for the event \
            after which the failure rate of these forked runs jumps. If Patina itself omitted a repair, the command names the event at \
            which the repair was due. The result is the same on every machine and with any number of jobs.

            Exit codes: 0 the failure is explained; 2 the run does not fail, cannot be read, or exceeds the budget.
            """)

    @OptionGroup var scenario: ScenarioOptions
    @OptionGroup var seedOption: SeedOption
    @OptionGroup var drawOption: DrawOption

    @Option(help: ArgumentHelp("Inject a known bug into all nodes, as in sim run.", valueName: "name"))
    var mutant: String?

    @Option(help: ArgumentHelp("Explain the check whose name contains this text. (default: the first failed check)", valueName: "text"))
    var check: String?

    @Option(help: ArgumentHelp("Stop the search after about this many simulated events.", valueName: "number"))
    var budget = WhyCommand.defaultBudget

    @Option(help: ArgumentHelp("The number of parallel processes. (default: one per core)", valueName: "number"))
    var jobs: Int?

    @OptionGroup var format: FormatOptions

    @Option(help: ArgumentHelp("Write why.html and why.json to this folder.", valueName: "folder"))
    var out: String?

    @Flag(help: .hidden)
    var worker = false

    /// For `scripts/measure/why.py`: instead of an explanation, prints whether the mutant was active in each of these steps.
    @Option(help: .hidden)
    var misdeeds: String?

    /// For `scripts/measure/why.py`: instead of an explanation, prints the first violated liveness obligation, even if the run passes.
    @Flag(help: .hidden)
    var lapse = false

    func validate() throws {
        if budget < 1 { throw ValidationError("--budget must be 1 or more.") }
        if let jobs, jobs < 1 { throw ValidationError("--jobs must be 1 or more.") }
    }

    func run() throws {
        var command = WhyCommand(file: scenario.file, seed: seedOption.seed)
        command.overrides = scenario.settings
        command.draws = drawOption.draws
        command.mutant = try mutant.map(SimRun.parseMutant)
        command.check = check
        command.budget = budget
        command.jobs = jobs ?? Processors.usable
        command.executable = Environment.executable
        command.directory = out
        let ticker = Ticker()
        let answer: WhyCommand.Answer
        do throws(ScenarioError) {
            if let misdeeds, let mutant = command.mutant { return try printGroundTruth(misdeeds, of: mutant) }
            if lapse {
                Output.line(try command.violation() ?? "none")
                return Output.flush()
            }
            guard !worker else {
                return try command.serve { line in
                    Output.line(line)
                    Output.flush()
                }
            }
            answer = try command.run { ticker.show("\($0.forks) forked runs, \($0.percent) % of the budget", isLast: false) }
        } catch {
            throw Failure("\(error)", code: 2)
        }
        switch answer {
        case .holds(let advice): throw Failure(advice, code: 2)
        case .explained(let explanation):
            ticker.show("\(explanation.cost.forks) forked runs, done", isLast: true)
            format.print(report: explanation.json) { for line in explanation.lines { Output.line(line) } }
            Output.flush()
        }
    }

    private func printGroundTruth(_ steps: String, of mutant: Mutant) throws(ScenarioError) {
        let loaded = try Scenario.load(path: scenario.file, overrides: scenario.settings)
        let truth = MutantGroundTruth(scenario: loaded, seed: seedOption.seed ?? loaded.seeds.first, mutant: mutant)
        for step in steps.split(separator: ",") { Output.line("\(truth.happened(at: Int(step) ?? 0))") }
        Output.flush()
    }
}
