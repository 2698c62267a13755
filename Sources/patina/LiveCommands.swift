import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaLive
import PatinaSim

/// The command group `patina live`.
struct Live: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "live", abstract: "Run a scenario on real agents on this machine.", subcommands: [LiveRunCommand.self])
}

/// The command `patina live run`.
struct LiveRunCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Run a scenario on local agent processes and evaluate its checks.",
        discussion: """
            The agents communicate through a relay that delays and drops their datagrams as the scenario specifies. The same faults are \
            injected at the same times as in a simulation with the same seed. The run takes as long as the scenario lasts. It measures \
            the relay's timing accuracy, and is reported as unusable if the machine was so slow that the result may be wrong. See \
            docs/guides/live-runs.md.

            Exit codes: 0 all evaluated checks passed; 1 a check failed; 2 the scenario cannot be run, or the machine could not keep up.
            """)

    @OptionGroup var scenario: ScenarioOptions
    @OptionGroup var seedOption: SeedOption

    @Option(help: ArgumentHelp("The number of agents; the same as --set topology.nodes=count.", valueName: "count"))
    var nodes: Int?

    @OptionGroup var format: FormatOptions

    @Option(
        help: ArgumentHelp(
            "Write report.html, report.json, metrics.json, trace.json and scenario.toml to this folder.", valueName: "folder"))
    var out: String?

    @Flag(help: "Keep the agents' databases, logs and recordings (inside --out, if given), and print their location.")
    var keep = false

    @Option(
        help: ArgumentHelp(
            "Report the run as unusable if the p99 of the relay's delay error exceeds this. (default: only if the error may "
                + "have changed the result)",
            valueName: "milliseconds"))
    var delayError: Double?

    func run() async throws {
        var command = LiveCommand(file: scenario.file, executable: Environment.executable)
        command.seed = seedOption.seed
        command.overrides = scenario.settings + (nodes.map { ["topology.nodes=\($0)"] } ?? [])
        command.output = out
        command.keepsFiles = keep
        if let delayError { command.delayErrorBound = .nanoseconds(Int64(max(0, min(delayError, 1e6)) * 1e6)) }
        command.progress = { Output.error($0) }
        let stop = StopSignals.task()
        let running = Task { [command] in try await command.run() }
        Task {
            await stop.value
            running.cancel()
        }
        let outcome: LiveCommand.Outcome
        do {
            outcome = try await running.value
        } catch is CancellationError {
            throw Failure("interrupted; all agents have stopped", code: 2)
        } catch {
            throw Failure("\(error)", code: 2)
        }
        format.print(report: outcome.json) { for line in SimulationSummary.lines(outcome.report) { Output.line(line) } }
        Output.flush()
        for unusableReason in outcome.unusableReasons { Output.error(unusableReason) }
        if let kept = outcome.kept { Output.error("the agents' files are in \(kept)") }
        if outcome.exitCode != 0 { throw ExitCode(outcome.exitCode) }
    }
}
