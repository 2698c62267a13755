import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaRuntime
import PatinaSim

struct SimWhy: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "why",
        abstract: "Finds the event that made a run fail.",
        discussion: """
            Runs the failing run again up to a moment, lets it go on with new randomness, and narrows down where the share of futures \
            that fail jumps. Where Patina itself left a repair undone, it names the event in which that was due. The answer is the same \
            on every machine and with any number of jobs.

            Exit codes: 0 a failure is explained; 2 the run does not fail, cannot be read, or is too large for the budget.
            """)

    @OptionGroup var scenario: ScenarioOptions
    @OptionGroup var seedOption: SeedOption
    @OptionGroup var drawOption: DrawOption

    @Option(help: ArgumentHelp("Give all nodes a mistake, as for sim run.", valueName: "name"))
    var mutant: String?

    @Option(help: ArgumentHelp("Explain the check that has this in its name. (default: the first that fails)", valueName: "text"))
    var check: String?

    @Option(help: ArgumentHelp("Simulated work after which the search ends, about one for each event.", valueName: "number"))
    var budget = WhyCommand.defaultBudget

    @Option(help: ArgumentHelp("Processes at the same time. (default: one for each core)", valueName: "number"))
    var jobs: Int?

    @OptionGroup var format: FormatOptions

    @Option(help: ArgumentHelp("Write why.html and why.json to this folder.", valueName: "folder"))
    var out: String?

    @Flag(help: .hidden)
    var worker = false

    /// For `scripts/measure/why.py`: in place of an explanation, says of each of these steps whether the mutant did something in it.
    @Option(help: .hidden)
    var misdeeds: String?

    /// For the same: in place of an explanation, names the first duty that is neglected, also in a run that holds.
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
        command.mutant = try mutant.map(SimRun.mistake)
        command.check = check
        command.budget = budget
        command.jobs = jobs ?? Processors.usable
        command.executable = Environment.executable
        command.directory = out
        let ticker = Ticker()
        let answer: WhyCommand.Answer
        do throws(ScenarioError) {
            if let misdeeds, let mutant = command.mutant { return try judge(misdeeds, of: mutant) }
            if lapse {
                Output.line(try command.lapse() ?? "none")
                return Output.flush()
            }
            guard !worker else {
                return try command.serve { line in
                    Output.line(line)
                    Output.flush()
                }
            }
            answer = try command.run { ticker.show("\($0.futures) futures, \($0.percent) % of the budget", isLast: false) }
        } catch {
            throw Failure("\(error)", code: 2)
        }
        switch answer {
        case .holds(let advice): throw Failure(advice, code: 2)
        case .explained(let explanation):
            ticker.show("\(explanation.cost.futures) futures, done", isLast: true)
            format.print(report: explanation.json) { for line in explanation.lines { Output.line(line) } }
            Output.flush()
        }
    }

    private func judge(_ steps: String, of mutant: Mutant) throws(ScenarioError) {
        let loaded = try Scenario.load(path: scenario.file, overrides: scenario.settings)
        let truth = MutantMisdeeds(scenario: loaded, seed: seedOption.seed ?? loaded.seeds.first, mutant: mutant)
        for step in steps.split(separator: ",") { Output.line("\(truth.happened(at: Int(step) ?? 0))") }
        Output.flush()
    }
}
