import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaLive
import PatinaSim

/// The command `patina compare`.
struct Compare: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compare",
        abstract: "Compare simulated runs, live runs or a deployment's measurements.",
        discussion: """
            Each result is a metrics.json, the folder of a run, of several runs or of a swarm, or the measurements of sim capture. With \
            --run, the command first makes both results: it runs the scenario in the simulator (a) and on real agents (b), with the same \
            seeds. Each live run takes as long as the scenario lasts.

            It prints the verdict, the checks, and the latencies pooled over the runs. Confidence intervals come from resampling whole \
            runs. They need at least two runs on each side, and are unreliable with fewer than ten.

            Exit codes: 0 success, whatever the verdict; 1 the limit of --ks-at-most is exceeded; 2 a result cannot be read or made.
            """)

    private static let defaultSeeds = 10

    @Argument(help: ArgumentHelp("The first result.", valueName: "a"))
    var left: String?

    @Argument(help: ArgumentHelp("The second result.", valueName: "b"))
    var right: String?

    @Option(name: .customLong("run"), help: ArgumentHelp("Run this scenario simulated and live, and compare those.", valueName: "file"))
    var scenario: String?

    @Option(help: ArgumentHelp("With --run, the number of seeds. (default: \(defaultSeeds))", valueName: "count"))
    var seeds: Int?

    @OptionGroup var seedOption: SeedOption
    @OptionGroup var overrides: OverrideOptions

    @Option(help: ArgumentHelp("With --run, the folder for the runs. (default: a new folder in runs)", valueName: "folder"))
    var out: String?

    @Option(help: ArgumentHelp("A second result of the same kind as b, to show the noise between runs.", valueName: "result"))
    var floor: String?

    @Option(help: ArgumentHelp("Fail if the Kolmogorov-Smirnov distance of the propagation latency exceeds this.", valueName: "0..1"))
    var ksAtMost: Double?

    @Flag(help: "Also print all metrics, and the distances between the distributions.")
    var metrics = false

    @OptionGroup var format: FormatOptions

    @Option(
        help: ArgumentHelp("Also write the comparison to this HTML file. Without a file, print the HTML.", valueName: "file"),
        alone: "-")
    var html: String?

    func validate() throws {
        guard scenario == nil else {
            if left != nil { throw ValidationError("--run makes both results; omit <a> and <b>.") }
            return
        }
        if right == nil { throw ValidationError("Give two results to compare, or a scenario with --run.") }
        if seeds != nil || seedOption.seed != nil || !overrides.settings.isEmpty || out != nil {
            throw ValidationError("--seeds, --seed, --set and --out need --run.")
        }
    }

    func run() async throws {
        var sides = [left, right].compactMap { $0 }
        if let scenario { sides = try await runBothSides(of: InstalledManual.locate(scenario)) }
        let comparison: Comparison
        do {
            comparison = try CompareCommand.run(sides[0], sides[1], floor: floor)
            if let html, html != "-" { try CompareCommand.writePage(of: comparison, to: html) }
        } catch {
            throw Failure("\(error)", code: 2)
        }
        format.print(report: comparison.json) {
            if html == "-" { return Output.bytes(Array(CompareCommand.page(of: comparison).utf8)) }
            for line in lines(comparison) { Output.line(line) }
        }
        Output.flush()
        if let ksAtMost, (comparison.propagationDistance ?? 1) > ksAtMost {
            throw Failure("the KS distance of the propagation latency is \(comparison.propagationDistance ?? 1), more than \(ksAtMost)")
        }
    }

    /// - Returns: the folders of the simulated and of the live runs.
    private func runBothSides(of file: String) async throws -> [String] {
        let root = out ?? Self.claimFolder()
        // The folder is still empty if the scenario was refused.
        defer { if out == nil { rmdir(root) } }
        let folders = ["\(root)/sim", "\(root)/live"]
        let (settings, first, count) = (overrides.settings, seedOption.seed, seeds ?? Self.defaultSeeds)
        try await LiveRunCommand.untilStopped {
            let series = try SeedSeries(file: file, overrides: settings, first: first, count: count)
            for folder in folders { try series.validate(directory: folder) }
            var live = LiveCommand(file: file, executable: Environment.executable)
            live.overrides = settings
            let bar = ProgressBar(total: 2 * count)
            defer { bar.clear() }
            // One run at a time, because a simulation would take CPU time from the agents. The live run is first, so that a scenario
            // that it does not support is refused at once.
            for (index, seed) in series.seeds.enumerated() {
                _ = try await live.run(seed: seed, into: SeedSeries.folder(of: seed, in: folders[1]), bar, done: 2 * index)
                bar.show(done: 2 * index + 1, "seed \(seed), simulated")
                _ = try SimulationCommand.run(
                    file: file, seed: seed, overrides: settings, out: SeedSeries.folder(of: seed, in: folders[0]), build: Version.build)
            }
        }
        return folders
    }

    /// Creates the next free `runs/compare-N` at once, so that a second command takes another. The caller's validation reports failures.
    private static func claimFolder() -> String {
        mkdir("runs", 0o777)
        var number = 1
        while mkdir("runs/compare-\(number)", 0o777) != 0, errno == EEXIST { number += 1 }
        return "runs/compare-\(number)"
    }

    private func lines(_ comparison: Comparison) -> [String] {
        func table(_ cells: [[String]], areNumbers: Bool = true) -> [String] {
            guard cells.count > 1 else { return [] }
            var table = TextTable(columns: cells[0].enumerated().map { ($0.element, $0.offset > 0 && areNumbers ? .right : .left) })
            for row in cells.dropFirst() { table.add(row) }
            return table.lines()
        }
        let outline = ComparisonOutline(comparison)
        let showsDistances = metrics || floor != nil || ksAtMost != nil
        var both = [comparison.left.name, comparison.right.name].map(SimulationCommand.argument)
        if let floor { both += ["--floor", SimulationCommand.argument(path: floor)] }
        var next: [String] = []
        if !metrics { next.append("all metrics:    \(SimulationCommand.line(["compare"] + both + ["--metrics"]))") }
        if html == nil { next.append("charts:         \(SimulationCommand.line(["compare"] + both + ["--html", "comparison.html"]))") }
        let sections: [[String]] = [
            outline.heading, table(outline.checks, areNumbers: false), outline.failures, table(outline.latencies),
            showsDistances ? table(comparison.distanceCells) : [], table(metrics ? comparison.metricCells : outline.differences),
            outline.notes, next,
        ]
        return Array(sections.filter { !$0.isEmpty }.joined(separator: [""]))
    }
}
