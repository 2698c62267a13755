import PatinaCommandLine
import PatinaIO
import PatinaSim

/// The command `patina sim show`.
struct SimShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Print a scenario with all defaults filled in, and its hash.",
        discussion: """
            Two files with the same hash describe the same experiment. With --swarm, the output has the values, faults and chaos points \
            that a swarm uses for one seed. The exit code is 2 if the file or an override is invalid.
            """)

    @OptionGroup var options: ScenarioOptions
    @OptionGroup var seedOption: SeedOption
    @OptionGroup var drawOption: DrawOption

    func run() throws {
        var scenario: Scenario
        do {
            scenario = try Scenario.load(path: options.file, overrides: options.settings)
        } catch {
            throw Failure("\(error)", code: 2)
        }
        if drawOption.draws { scenario = scenario.drawn(seed: seedOption.seed ?? scenario.seeds.first) }
        Output.bytes(Array(scenario.shown.utf8))
        Output.flush()
    }
}

/// The output options of the commands that list faults, checks and metrics. The plain format is Markdown, which the manual includes.
struct CatalogueOptions: ParsableArguments {
    @OptionGroup var format: FormatOptions

    @Flag(help: "Print a Markdown table, even on a terminal.")
    var markdown = false

    func validate() throws {
        if markdown, format.isChosen { throw ValidationError("--markdown, --json and --csv exclude each other.") }
    }

    /// Nil for Markdown.
    var form: RowPrinter.Form? { markdown ? nil : format.form }

    func print(_ table: String, json: String? = nil) {
        guard form != nil else { return Output.bytes(Array(table.utf8)) }
        format.print(Listing(markdown: table), json: json) {}
    }
}

/// The command `patina sim faults`.
struct SimFaults: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "faults", abstract: "List the faults that a scenario can inject.")

    @Flag(help: "List all fault kinds with their keys and supported engines. This is the default.")
    var list = false

    @OptionGroup var catalogue: CatalogueOptions

    func run() { catalogue.print(Catalogue.faults, json: Catalogue.faultsJSON) }
}

/// The command `patina sim checks`.
struct SimChecks: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "checks", abstract: "List the checks that a scenario can use.")

    @Flag(help: "List all checks. This is the default.")
    var list = false

    @OptionGroup var catalogue: CatalogueOptions

    func run() { catalogue.print(Catalogue.checks, json: Catalogue.checksJSON) }
}

/// The command `patina sim metrics`.
struct SimMetrics: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "metrics", abstract: "List the metrics that a run reports and that checks can limit.")

    @OptionGroup var catalogue: CatalogueOptions

    func run() { catalogue.print(Catalogue.metrics, json: Catalogue.metricsJSON) }
}

/// The command `patina sim chaos`.
struct SimChaos: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "chaos", abstract: "List the chaos points, where a scenario can trigger rare code paths.")

    @Flag(help: "List all chaos points. This is the default.")
    var list = false

    @OptionGroup var catalogue: CatalogueOptions

    func run() { catalogue.print(Catalogue.chaos, json: Catalogue.chaosJSON) }
}

/// The command `patina sim mutants`.
struct SimMutants: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mutants",
        abstract: "List or inject known bugs, to verify that the checks catch them.",
        discussion: """
            Given scenarios that name mutants, such as the examples in scenarios/negative, the command runs each scenario with each of its \
            mutants until a check fails, and prints a table. The exit code is 1 if a mutant survived.
            """)

    @Argument(help: ArgumentHelp("Scenarios with a line \"# mutants: NAME, NAME\".", valueName: "file"))
    var files: [String] = []

    @Option(help: "The maximum number of seeds to try per mutant.")
    var seeds: UInt64 = 500

    @Flag(help: "List all mutants. This is the default.")
    var list = false

    @OptionGroup var catalogue: CatalogueOptions

    func run() throws {
        guard !files.isEmpty else { return catalogue.print(Catalogue.mutants) }
        // The search takes minutes, and a table could be printed only at its end.
        let isForEyes = catalogue.form == .table
        let form = isForEyes ? nil : catalogue.form
        var printer = form.map { RowPrinter($0, columns: Listing(markdown: MutantHunt.header).columns) }
        if catalogue.form == nil { Output.bytes(Array(MutantHunt.header.utf8)) }
        let isComplete: Bool
        do {
            isComplete = try MutantHunt(files: files.map(InstalledManual.locate), seeds: seeds).run { line in
                let cells = Listing.cells(ofMarkdown: line.dropLast())
                if catalogue.form == nil { Output.bytes(Array(line.utf8)) }
                if isForEyes { Output.line(Self.sentence(cells.map(\.cellText))) }
                printer?.add(cells)
                Output.flush()
            }
        } catch {
            throw Failure("\(error)", code: 2)
        }
        if !isComplete { throw ExitCode(1) }
    }

    /// - Parameter cells: one row of the result table.
    private static func sentence(_ cells: [String]) -> String {
        let (seed, found) = (cells[cells.count - 2], cells[cells.count - 1])
        let end = UInt64(seed) == nil ? "SURVIVED: \(seed) seeds failed" : "detected at seed \(seed) by \(found)"
        return VisibleText.escaped("\(cells[0]) in \(cells[1]): \(end)")
    }
}
