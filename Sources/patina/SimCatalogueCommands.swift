import PatinaCommandLine
import PatinaIO
import PatinaSim

struct SimShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Prints a scenario with everything spelled out, and its hash.",
        discussion: """
            Two files with the same hash are the same experiment. With --swarm, the scenario that a swarm runs with one seed: its values, \
            faults and chaos points. Exit code 2: the file or an override cannot be understood.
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

/// How the tables of the simulator are printed. Their plain text is Markdown, for the documents.
struct CatalogueOptions: ParsableArguments {
    @OptionGroup var format: FormatOptions

    @Flag(help: "Print a table in Markdown, also on a terminal.")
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

struct SimFaults: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "faults", abstract: "What can break in a scenario.")

    @Flag(help: "Print all kinds, their keys and the engines that can bring them about. This is what the command does anyway.")
    var list = false

    @OptionGroup var catalogue: CatalogueOptions

    func run() { catalogue.print(Catalogue.faults, json: Catalogue.faultsJSON) }
}

struct SimChecks: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "checks", abstract: "What a scenario can demand.")

    @Flag(help: "Print all checks. This is what the command does anyway.")
    var list = false

    @OptionGroup var catalogue: CatalogueOptions

    func run() { catalogue.print(Catalogue.checks, json: Catalogue.checksJSON) }
}

struct SimMetrics: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "metrics", abstract: "The numbers that a run reports, and that a check can bound.")

    @OptionGroup var catalogue: CatalogueOptions

    func run() { catalogue.print(Catalogue.metrics, json: Catalogue.metricsJSON) }
}

struct SimChaos: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "chaos", abstract: "The points in the code at which a scenario can make something unlucky happen.")

    @Flag(help: "Print all points. This is what the command does anyway.")
    var list = false

    @OptionGroup var catalogue: CatalogueOptions

    func run() { catalogue.print(Catalogue.chaos, json: Catalogue.chaosJSON) }
}

struct SimMutants: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mutants",
        abstract: "Mistakes that show whether checks find them.",
        discussion: """
            With scenarios that name mutants, such as scenarios/negative/*.toml, runs each with each of its own until it fails, and prints \
            a table. Exit code 1: a mutant survived.
            """)

    @Argument(help: ArgumentHelp("Scenarios with a line \"# mutants: NAME, NAME\".", valueName: "file"))
    var files: [String] = []

    @Option(help: "Seeds that a mutant may survive.")
    var seeds: UInt64 = 500

    @Flag(help: "Print all mutants. This is what the command does anyway.")
    var list = false

    @OptionGroup var catalogue: CatalogueOptions

    func run() throws {
        guard !files.isEmpty else { return catalogue.print(Catalogue.mutants) }
        // A hunt takes minutes, and a table would show nothing before its end.
        let isForEyes = catalogue.form == .table
        let form = isForEyes ? nil : catalogue.form
        var printer = form.map { RowPrinter($0, columns: Listing(markdown: MutantHunt.header).columns) }
        if catalogue.form == nil { Output.bytes(Array(MutantHunt.header.utf8)) }
        let isComplete: Bool
        do {
            isComplete = try MutantHunt(files: files, seeds: seeds).run { line in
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

    /// - Parameter cells: a row of the table of a hunt.
    private static func sentence(_ cells: [String]) -> String {
        let (seed, found) = (cells[cells.count - 2], cells[cells.count - 1])
        let end = UInt64(seed) == nil ? "SURVIVES, \(seed) seeds fails" : "dies at seed \(seed) of \(found)"
        return VisibleText.shown("\(cells[0]) in \(cells[1]): \(end)")
    }
}
