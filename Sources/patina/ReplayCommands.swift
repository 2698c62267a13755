import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaRuntime
import PatinaSim

/// The command `patina sim shrink`.
struct SimShrink: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "shrink",
        abstract: "Reduce a failing run to a minimal scenario that fails the same way.",
        discussion: """
            The command removes faults, workloads, nodes, time, link rules and settings one by one, as long as the same check still \
            fails. It prints the reduced scenario, or writes it to --out.

            Exit codes: 0 a scenario was found; 2 the run does not fail or cannot be read.
            """)

    @Argument(help: ArgumentHelp("A scenario file, or the output folder of a run.", valueName: "file|folder"))
    var source: String

    @Option(help: ArgumentHelp("The failing seed. (default: the run's seed, or the first of run.seeds)", valueName: "number"))
    var seed: UInt64?

    @Option(help: ArgumentHelp("Write the scenario to this file.", valueName: "file"))
    var out: String?

    @Option(help: ArgumentHelp("The maximum number of runs.", valueName: "number"))
    var runs = 600

    @Option(help: ArgumentHelp("The number of parallel processes. (default: one per core)", valueName: "number"))
    var jobs: Int?

    @OptionGroup var overrides: OverrideOptions
    @OptionGroup var drawOption: DrawOption

    @Option(help: ArgumentHelp("The injected bug with which the run failed, as in sim run.", valueName: "name"))
    var mutant: String?

    func run() throws {
        var command = ShrinkCommand(source: InstalledManual.locate(source))
        command.seed = seed
        command.overrides = overrides.settings
        command.draws = drawOption.draws
        command.mutant = try mutant.map(SimRun.parseMutant)
        command.runs = runs
        command.jobs = jobs ?? Processors.usable
        command.executable = Environment.executable
        let outcome: ShrinkCommand.Outcome
        do {
            if let out { try PathValidation.prepare(file: out) }
            outcome = try command.run { Output.error($0) }
            if let out { try outcome.write(to: out) }
        } catch {
            throw Failure("\(error)", code: 2)
        }
        if out == nil { Output.bytes(Array(outcome.text.utf8)) }
        Output.error("from \(outcome.before)")
        Output.error("to   \(outcome.after), in \(outcome.runs) runs\(outcome.isMinimal ? "" : "; more runs may reduce it further")")
        let again = SimulationCommand.reproduction(file: out ?? "FILE", seed: outcome.seed)
        Output.error("violates \(outcome.violated); reproduce with: \(again)\(outcome.mutant.map { " --mutant \($0.rawValue)" } ?? "")")
        guard let out else { return }
        let options = outcome.mutant.map { ["--mutant", $0.rawValue] } ?? []
        Output.error("explain with: \(SimulationCommand.line("why", file: out, options: options))")
    }
}

/// The command `patina sim replay`.
struct SimReplay: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replay",
        abstract: "Replay a simulation or a recorded agent, to verify it or inspect its state.",
        discussion: """
            For a folder from sim run --out, the command repeats the run and compares the trace hashes. If they differ, it shows the \
            first step that differs, and whether the same checks fail. Only the build that made a run is sure to repeat it exactly.

            For a folder or log from agent --record, it passes each recorded event to a new node and compares the effects. If they \
            differ, it shows the event and both sets of effects.

            With --until, it stops at that point and shows the state. At a violation, it also shows the offending rows.

            Exit codes: 0 identical, or the state was shown; 1 different; 2 the folder is corrupted or belongs to another scenario.
            """)

    @Argument(help: ArgumentHelp("The output folder of a run, or a recording.", valueName: "folder"))
    var folder: String

    @Option(
        help: ArgumentHelp(
            "Stop at a time (12.5s, cut.end), at a step or event number, or at the first violation (violation).", valueName: "event"))
    var until: String?

    @Option(help: ArgumentHelp("Show this node only.", valueName: "number"))
    var node: Int?

    @Option(help: ArgumentHelp("Compare with the run in this folder instead of a new run.", valueName: "folder"))
    var against: String?

    @Option(help: ArgumentHelp("The bug to inject. (default: the run's mutant)", valueName: "name"))
    var mutant: String?

    @OptionGroup var format: FormatOptions

    func validate() throws {
        guard format.isChosen, until != nil else { return }
        throw ValidationError("--\(format.json ? "json" : "csv") cannot be used with --until, which prints text only.")
    }

    func run() throws {
        if RecordingReplay.isRecording(folder) {
            try replayRecording()
        } else {
            try replayRun()
        }
    }

    private func replayRecording() throws {
        guard node == nil, against == nil, mutant == nil else {
            throw Failure("\(folder) is a recording of one agent: --node, --against and --mutant are for simulated runs", code: 2)
        }
        let replay = RecordingReplay(path: folder)
        let report: RecordingReport
        do {
            if let until {
                for line in try replay.show(until: until) { Output.line(line) }
                return
            }
            report = try replay.compare()
        } catch {
            throw Failure("\(error)", code: 2)
        }
        format.print(report: report.json) { for line in ["a recording"] + report.lines { Output.line(line) } }
        Output.flush()
        guard report.exitCode == 0 else { throw ExitCode(report.exitCode) }
    }

    private func replayRun() throws {
        var command = ReplayCommand(directory: folder)
        command.build = Version.build
        command.until = until
        command.node = node
        command.against = against
        command.mutant = try mutant.map(SimRun.parseMutant)
        let outcome: ReplayCommand.Outcome
        do {
            outcome = try command.run()
        } catch {
            throw Failure("\(error)", code: 2)
        }
        format.print(report: outcome.json) { for line in ["a simulated run"] + outcome.lines { Output.line(line) } }
        Output.flush()
        guard outcome.isIdentical else { throw ExitCode(1) }
    }
}
