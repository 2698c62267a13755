import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaRuntime
import PatinaSim

/// The command `patina sim swarm`.
struct SimSwarm: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "swarm",
        abstract: "Run a scenario with many seeds in parallel, each with random settings and faults.",
        discussion: """
            The scenario's [swarm] section defines what is randomised. By default the command stops at the first failure. It prints a \
            command that reproduces each failure. Shards of one swarm can run on different machines; sim merge combines their reports.

            Exit codes: 0 no seed failed and some passed; 1 a seed failed, or none met a coverage check; 2 the scenario cannot be read, or \
            no seed has a verdict.
            """)

    @Argument(help: ArgumentHelp("A scenario file (TOML), or the name of a built-in scenario such as swarm-five.", valueName: "file"))
    var file: String?

    @Flag(help: "Instead of a file: combine a random subset of all features for each seed, as the built-in scenario swarm-all does.")
    var all = false

    @OptionGroup var overrides: OverrideOptions

    @Option(
        help: ArgumentHelp(
            "The total number of seeds over all shards. (default: the range in run.seeds, or 100)", valueName: "number"))
    var seeds: UInt64?

    @Option(help: ArgumentHelp("The first seed. (default: the first of run.seeds)", valueName: "number"))
    var from: UInt64?

    @Option(help: ArgumentHelp("The number of parallel processes. (default: one per core)", valueName: "number"))
    var jobs: Int?

    @Option(help: ArgumentHelp("Run only one shard of the swarm, such as 1/8 for the first of eight.", valueName: "i/n"))
    var shard = Shard.whole

    @Flag(help: "Continue after a failure.")
    var keepGoing = false

    @Flag(help: "Draw more faults and more extreme values. Failures are written to --out, or to a folder in runs.")
    var guided = false

    @Option(
        help: ArgumentHelp(
            "Inject a known bug into all nodes, to test the swarm. \"patina sim mutants\" lists the bugs.", valueName: "name"))
    var mutant: String?

    @OptionGroup var format: FormatOptions

    @Option(help: ArgumentHelp("Write swarm.json, metrics for compare, and the first failures to this folder.", valueName: "folder"))
    var out: String?

    @Flag(help: "Continue the interrupted swarm whose report is in the folder of --out.")
    var resume = false

    @Flag(help: .hidden)
    var worker = false

    /// Has no effect. Older releases used it to ignore state coverage, and scripts may still pass it.
    @Flag(help: .hidden)
    var blind = false

    func run() throws {
        guard !worker else {
            return SwarmWorker.serve(overrides: overrides.settings) { line in
                Output.line(line)
                Output.flush()
            }
        }
        guard all == (file == nil) else { throw Failure("give either a scenario file or --all", code: 2) }
        var command = SwarmCommand(
            file: file.map(InstalledManual.locate) ?? BuiltInFile.everything, count: seeds ?? SwarmCommand.asNamed,
            jobs: jobs ?? Processors.usable)
        command.overrides = overrides.settings
        command.from = from
        command.shard = (shard.number, shard.count)
        command.keepGoing = keepGoing
        command.executable = Environment.executable
        command.directory = out
        command.resumes = resume
        command.build = Version.build
        command.isGuided = guided
        command.mutant = try mutant.map(SimRun.parseMutant)
        let ticker = Ticker()
        let report: SwarmReport
        do {
            report = try command.run { ticker.show(SwarmSummary.line($0), isLast: $0.done == $0.of) }
        } catch {
            throw Failure("\(error)", code: 2)
        }
        try SwarmSummary.print(report, format)
    }
}

/// One of several equal parts of a swarm: `1/8` is the first of eight.
struct Shard: ExpressibleByArgument, CustomStringConvertible {
    let number: UInt64
    let count: UInt64

    static let whole = Shard(number: 1, count: 1)
    static var expectation: String? { "a shard such as 1/8, the first number from 1 to the second" }

    var description: String { "\(number)/\(count)" }
}

extension Shard {
    init?(argument: String) {
        let parts = argument.split(separator: "/", omittingEmptySubsequences: false).map { UInt64($0) }
        guard parts.count == 2, let number = parts[0], let count = parts[1], number >= 1, number <= count else { return nil }
        self.init(number: number, count: count)
    }
}

/// The command `patina sim merge`.
struct SimMerge: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "merge", abstract: "Combine the reports of a swarm's shards.",
        discussion:
            "The command reads the swarm.json files from sim swarm --out, or the output of --json. The exit codes are those of sim swarm.")

    @Argument(help: ArgumentHelp("Reports of shards.", valueName: "report"))
    var reports: [String]

    @OptionGroup var format: FormatOptions

    func run() throws {
        let report: SwarmReport
        do {
            report = try SwarmCommand.merge(files: reports)
        } catch {
            throw Failure("\(error)", code: 2)
        }
        guard !report.isInterrupted else { throw Failure("a shard was interrupted: repeat its command with --resume", code: 2) }
        try SwarmSummary.print(report, format)
        guard report.isComplete else {
            throw Failure("only \(report.shards.count) of \(report.shardCount) shards were given, so the swarm has no verdict", code: 2)
        }
    }
}

/// Shows progress on standard error: one line that is overwritten on a terminal, and otherwise a new line every ten seconds.
final class Ticker {
    private let isTerminal = isatty(STDERR_FILENO) == 1
    private var last = ContinuousClock.now - .seconds(60)

    func show(_ text: String, isLast: Bool) {
        let now = ContinuousClock.now
        guard isLast || now - last > (isTerminal ? .milliseconds(100) : .seconds(10)) else { return }
        last = now
        Output.progress(isTerminal ? "\r\u{1B}[K\(text)\(isLast ? "\n" : "")" : text + "\n")
    }
}

/// Formats the progress and the report of a swarm for the terminal.
enum SwarmSummary {
    /// The maximum number of failures to print.
    private static let failuresShown = 20

    static func line(_ progress: SwarmCommand.Progress) -> String {
        let seconds = max(0.001, progress.elapsed / .seconds(1))
        let rate = (Double(progress.done) / seconds * 10).rounded() / 10
        let mode = BuildMode.isOptimised ? "" : " (unoptimised build)"
        return "\(progress.done) of \(progress.of) seeds, \(progress.failures) failed, \(rate) seeds/s\(mode)"
    }

    static func print(_ report: SwarmReport, _ format: FormatOptions) throws {
        format.print(report: report.json) { for line in lines(report) { Output.line(line) } }
        Output.flush()
        if format.isChosen {
            for failure in report.failures.prefix(failuresShown) {
                Output.error("reproduce with: \(report.reproduction(seed: failure.seed))")
            }
        }
        guard report.verdict != .failed, report.isCovered else { throw ExitCode(1) }
        guard !report.valid else { return }
        let faults = report.untestedFaults.joined(separator: " or ")
        if report.unevaluatedRuns == 0, !faults.isEmpty {
            throw Failure("there is no seed in which \(faults) had an effect; the fault table of sim run --swarm says why", code: 2)
        }
        let which = report.unevaluatedRuns == report.runs ? "" : " in which \(faults) had an effect"
        throw Failure("no seed\(which) has a verdict; the checks that were not evaluated, or sim run --swarm, say why", code: 2)
    }

    private static func lines(_ scrutiny: SwarmScrutiny, runs: UInt64) -> [String] {
        func percent(_ part: UInt64, of whole: UInt64) -> String { "\(Int(Double(part) * 100 / Double(max(whole, 1))))%" }
        var checks = TextTable(columns: [
            ("check", .left), ("applies to seeds", .right), ("in force in those", .right), ("of their simulated time", .right),
        ])
        for check in scrutiny.checks {
            checks.add([
                check.name, percent(check.seeds, of: runs), percent(check.seedsInForce, of: check.seeds),
                percent(check.millisecondsInForce, of: check.milliseconds),
            ])
        }
        return scrutiny.checks.isEmpty ? [] : checks.lines() + [""]
    }

    private static func lines(_ report: SwarmReport) -> [String] {
        var lines = ["\(report.runs) of \(report.count) seeds of \(report.scenario), from \(report.from); digest \(report.digest)", ""]
        if let guided = report.guidance {
            lines += [
                "guided: \(guided.states) fault states covered by \(guided.discoveries) runs; last new one in run \(guided.lastDiscovery)",
                "",
            ]
        }
        if !report.coverage.isEmpty {
            var table = TextTable(columns: [("must happen in one seed", .left), ("seeds", .right)])
            for covered in report.coverage { table.add([covered.check, "\(covered.seeds)"]) }
            lines += table.lines() + [""]
        }
        if !report.chaos.isEmpty {
            var table = TextTable(columns: [
                ("chaos point", .left), ("enabled in seeds", .right), ("fired in seeds", .right), ("times fired", .right),
            ])
            for strikes in report.chaos { table.add([strikes.point, "\(strikes.on)", "\(strikes.seeds)", "\(strikes.count)"]) }
            lines += table.lines() + [""]
        }
        lines += Self.lines(report.scrutiny, runs: report.runs)
        for each in report.unevaluated {
            lines.append("\(each.seeds) of \(report.runs) seeds did not evaluate \(each.check); seed \(each.seed): \(each.detail)")
        }
        for failure in report.failures.prefix(failuresShown) {
            for check in failure.checks { lines.append("seed \(failure.seed): \(check.name): \(check.detail)") }
            lines.append("reproduce with: \(report.reproduction(seed: failure.seed))")
        }
        if report.failures.count > failuresShown { lines.append("…") }
        let uncovered = report.coverage.filter { $0.seeds == 0 }.map(\.check)
        if !report.isCovered { lines.append("did not happen in any seed: \(uncovered.joined(separator: ", "))") }
        let open = report.unevaluatedRuns == 0 ? "" : ", and \(report.unevaluatedRuns) of \(report.runs) have no verdict"
        lines.append((report.failuresCount == 0 ? "no seed failed" : "\(report.failuresCount) seeds failed") + open)
        return lines
    }
}
