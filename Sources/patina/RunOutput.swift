import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaSim

/// The options that `sim run` and `live run` share for several seeds and for their text.
struct RunOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Run this many consecutive seeds. --out then gets a folder for each.", valueName: "count"))
    var seeds: Int?

    @Flag(help: "Also print all metrics.")
    var metrics = false
}

/// Prints the results of `sim run` or `live run`, and the commands that lead on from them.
struct RunPrinter {
    struct Run {
        let report: SimulationReport
        let json: String
        /// The folder of its files, if it has one.
        let folder: String?
        var unusableReasons: [String] = []
        /// True if a check failed in a way that unusable timing does not excuse.
        var isViolated = false

        /// The path of one of its files, for a printed command.
        func path(of file: String) -> String? {
            folder.map { SimulationCommand.argument(path: $0) + ($0.hasSuffix("/") ? "" : "/") + file }
        }

        var isUsable: Bool { unusableReasons.isEmpty || isViolated }
        var verdict: SimulationReport.Verdict { isUsable ? report.verdict : .noVerdict }
    }

    private static func verdict(of runs: [Run]) -> SimulationReport.Verdict {
        // An unusable run may have hidden a failure.
        let passed = runs.allSatisfy(\.isUsable) ? runs.count { $0.verdict == .passed } : 0
        return .init(passed: passed, failed: runs.count { $0.verdict == .failed } + uncovered(by: runs).count)
    }

    /// The `sometimes` checks that no seed has met. A single seed cannot refute one.
    private static func uncovered(by runs: [Run]) -> [String] {
        guard runs.count > 1, runs.allSatisfy(\.isUsable), runs.contains(where: \.report.valid) else { return [] }
        return SimulationReport.uncovered(in: runs.map(\.report))
    }

    static func exit(after runs: [Run]) throws { if verdict(of: runs) != .passed { throw ExitCode(verdict(of: runs).exitCode) } }

    /// The maximum number of seeds that are listed one by one.
    private static let seedsShown = 20

    let file: String
    let overrides: [String]
    /// Further options that reproduce a simulated run.
    var options: [String] = []
    let format: FormatOptions
    let showsMetrics: Bool

    func print(_ run: Run) {
        format.print(report: run.json) { for line in lines(run) + changes(in: [run]) { Output.line(line) } }
        finish(run)
    }

    /// Prints one line per seed, and the first failure in full.
    func print(_ runs: [Run], out: String?) {
        let (verdict, failed) = (Self.verdict(of: runs), runs.filter { $0.verdict == .failed })
        let (unusable, open) = (runs.count { !$0.isUsable }, runs.filter { $0.isUsable && $0.verdict == .noVerdict })
        let documents = runs.map { String($0.json.dropLast()) }.joined(separator: ",\n")
        let uncovered = Self.uncovered(by: runs)
        let isValid = runs.contains { $0.report.valid } && !runs.contains { $0.report.verdict == .failed } && uncovered.isEmpty
        format.print(report: "{\"valid\": \(isValid), \"verdict\": \"\(verdict.rawValue)\", \"runs\": [\n\(documents)\n]}\n") {
            let word = failed.isEmpty && unusable > 0 ? "UNUSABLE" : verdict.word
            let rest = (unusable > 0 ? ", \(unusable) unusable" : "") + (open.isEmpty ? "" : ", \(open.count) without a verdict")
            let missed = uncovered.isEmpty ? "" : "; did not happen in any seed: \(uncovered.joined(separator: ", "))"
            Output.line("\(word): \(runs[0].report.scenario): \(failed.count) of \(runs.count) seeds failed\(rest)\(missed)\n")
            defer { for line in changes(in: runs) { Output.line(line) } }
            if showsMetrics {
                for run in runs { for line in lines(run) + [""] { Output.line(line) } }
                return
            }
            for run in runs.count <= Self.seedsShown ? runs : Array(failed.prefix(Self.seedsShown)) {
                Output.line("  " + SimulationSummary.verdict(run.report, isUsable: run.isUsable))
            }
            for line in [""] + ((failed.first ?? open.first).map(lines) ?? SimulationSummary.durability(runs[0].report)) {
                Output.line(line)
            }
        }
        if let first = failed.first { finish(first) }
        if let out, !format.isChosen { Output.line("results:        \(out), for patina compare") }
        Output.flush()
        for run in runs { for reason in run.unusableReasons { Output.error("seed \(run.report.seed): \(reason)") } }
    }

    private func lines(_ run: Run) -> [String] {
        SimulationSummary.lines(run.report, showsMetrics: showsMetrics, isUsable: run.isUsable)
    }

    /// What differs from the cluster, if the scenario was captured from one.
    private func changes(in runs: [Run]) -> [String] {
        guard !options.contains("--swarm"), let baseline = CapturedBaseline.find(for: file, named: runs[0].report.scenario),
            let scenario = try? Scenario.load(path: file, overrides: overrides)
        else { return [] }
        let title = runs.count == 1 ? "this run" : "median run"
        var table = TextTable(columns: [("against the baseline", .left), ("captured", .right), (title, .right), ("change", .right)])
        for row in baseline.comparison(with: runs.map(\.report), of: scenario) { table.add(row) }
        return [""] + table.lines()
    }

    private func finish(_ run: Run) {
        let steps = nextSteps(run)
        if !format.isChosen {
            for line in [""] + steps { Output.line(line) }
        } else if run.report.verdict == .failed, !run.report.traceHash.isEmpty {
            Output.error(steps[0])
        }
        Output.flush()
        for reason in run.unusableReasons { Output.error(reason) }
    }

    /// For a failed simulation, the first is the command that reproduces it.
    private func nextSteps(_ run: Run) -> [String] {
        let settings = overrides.flatMap { ["--set", $0] }
        let same = ["--seed", "\(run.report.seed)"] + options.filter { $0 == "--swarm" } + settings + options.filter { $0 != "--swarm" }
        let again = SimulationCommand.line("run", file: file, options: same)
        var steps: [String] = []
        if run.report.traceHash.isEmpty {
            if !run.report.valid { steps.append("simulate with:  \(again)") }
            let both = ["compare", "--run", SimulationCommand.argument(path: file)] + settings
            steps.append("compare with:   \(SimulationCommand.line(both))")
        } else if run.report.valid {
            if !options.contains("--mutant") {
                steps.append("try more seeds: \(SimulationCommand.line("swarm", file: file, options: settings))")
            }
        } else {
            steps.append("reproduce with: \(again)")
            // A fault that never fired is an error in the scenario, which has no cause to search for.
            if run.report.checks.contains(where: { !$0.valid && $0.name != SimulationReport.idleFaultsCheck }) {
                // A run's folder knows the seed and the other options.
                let (source, arguments) = (run.folder ?? file, run.folder == nil ? same : [])
                let small = run.path(of: "shrunk.toml")
                let shrink = SimulationCommand.line("shrink", file: source, options: arguments + (small.map { ["--out", $0] } ?? []))
                steps += [
                    "explain with:   \(SimulationCommand.line("why", file: source, options: arguments))", "shrink with:    \(shrink)",
                ]
                if let folder = run.folder {
                    steps.append("inspect with:   \(SimulationCommand.line("replay", file: folder, options: ["--until", "violation"]))")
                }
            }
        }
        let metrics = showsMetrics ? "" : "--metrics to print the metrics, or "
        let report = run.path(of: "report.html")
        return steps + [report.map { "report:         \($0)" } ?? "Add \(metrics)--out FOLDER for a report with charts."]
    }
}

/// Shows on standard error how many of several runs are done: one line that is overwritten on a terminal, and otherwise a line per step.
struct ProgressBar: Sendable {
    private static let width = 20
    private static let lineLength = 79

    let total: Int
    private let isTerminal = isatty(STDERR_FILENO) == 1

    init(total: Int) { self.total = total }

    /// Call it before each run.
    func show(done: Int, _ text: String) {
        guard !isTerminal else { return update(done: done, text) }
        if done == 0 || done * Self.width / total > (done - 1) * Self.width / total { Output.progress(line(done, text) + "\n") }
    }

    /// Shows the progress within a run, on a terminal only.
    func update(done: Int, _ text: String) {
        if isTerminal { Output.progress("\r\u{1B}[K" + String(line(done, text).prefix(Self.lineLength))) }
    }

    func clear() { if isTerminal { Output.progress("\r\u{1B}[K") } }

    private func line(_ done: Int, _ text: String) -> String {
        let filled = done * Self.width / total
        return "[\(String(repeating: "#", count: filled))\(String(repeating: ".", count: Self.width - filled))] \(done)/\(total) \(text)"
    }
}
