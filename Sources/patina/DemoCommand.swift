import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaSim

/// The command `patina dev demo`.
struct DevDemo: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demo",
        abstract: "Run two simulations and a live cluster of three agents, and compare their timings.",
        discussion: """
            The simulated part runs two scenarios with all their checks. The live part starts three agents with mutual TLS on loopback, \
            writes to one over HTTP and reads from the others. It then kills one agent with SIGKILL, continues writing, restarts the \
            agent, and waits until all three databases are equal.
            """)

    @Option(help: ArgumentHelp("The folder of the two scenarios, partition-heal.toml and restart-three.toml.", valueName: "folder"))
    var scenarios = "scenarios/smoke"

    func run() async throws {
        Output.line("1. Simulated")
        let partition = try simulate("partition-heal")
        let restart = try simulate("restart-three")
        Output.line("")
        Output.line("2. Live: three agents with mutual TLS on loopback")
        Output.flush()
        let live = try await runLive()
        Output.line("")
        Output.line("3. Side by side")
        for line in DemonstrationTimes.table([partition, restart, live]).lines(indentation: 3) { Output.line(line) }
        Output.line("")
        Output.line("   partition-heal simulates 20 nodes with milliseconds of latency; restart-three simulates the three live agents.")
        if let note = BuildMode.timingNote { Output.line("   For the live times: \(note).") }
        Output.flush()
    }

    /// Runs a scenario, which must pass, and returns the timings from its report.
    private func simulate(_ name: String) throws -> DemonstrationTimes {
        let file = "\(scenarios)/\(name).toml"
        let report: SimulationReport
        do {
            report = try SimulationCommand.run(file: file)
        } catch {
            throw Failure("\(error)", code: 2)
        }
        guard report.valid else {
            for check in report.checks where !check.valid { Output.line("   FAILED \(check.name): \(check.detail)") }
            throw Failure("\(file) failed; reproduce with: \(SimulationCommand.reproduction(file: file, seed: report.seed))")
        }
        let seconds = report.simulatedTime.components.seconds
        Output.line("   \(file): \(report.checks.count) checks passed; \(seconds) s in \((report.wallTime ?? .zero).inMilliseconds)")
        Output.flush()
        func time(_ name: String) -> Duration { .microseconds(Int64(((report.metric(name) ?? 0) * 1_000).rounded())) }
        return DemonstrationTimes(
            subject: "simulated, \(report.scenario)", propagationMedian: time("propagation.undisturbed.p50_ms"),
            propagation99: time("propagation.undisturbed.p99_ms"),
            propagationSamples: Int(report.metric("propagation.undisturbed.count") ?? 0),
            catchUp: time("catch_up.p50_ms"))
    }

    private func runLive() async throws -> DemonstrationTimes {
        let stop = StopSignals.task()
        let cluster = try DevelopmentCluster(.init(nodes: 3, executable: Environment.executable))
        let work = Task {
            try await cluster.start()
            Output.line("   started \(cluster.nodes.map { "\($0.name) (http://\($0.api))" }.joined(separator: ", "))")
            Output.flush()
            return try await Demonstration(cluster) { line in
                Output.line("   \(line)")
                Output.flush()
            }.run()
        }
        Task {
            await stop.value
            work.cancel()
        }
        do {
            let times = try await work.value
            await cluster.stop()
            return times
        } catch {
            await cluster.stop()
            if error is CancellationError { throw Failure("stopped") }
            throw Failure("the live part failed: \(error)")
        }
    }
}
