import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimReport
import PatinaSimScenario

/// Implements `patina sim why`, which finds the root cause of a failure. It forks the failing run at different steps, continues with new
/// random choices, and reports the events that make the failure likely (`docs/guides/debug-a-simulation.md`).
package struct WhyCommand {
    /// A scenario file, or the folder of a run.
    package var file: String
    /// Nil: that of the folder's report, or the scenario's first one.
    package var seed: UInt64?
    /// `path=value` each, as with `--set`.
    package var overrides: [String] = []
    /// Randomise the parameters listed in `[swarm]` from the seed, as a swarm does.
    package var draws = false
    package var mutant: Mutant?
    /// A part of the name of the check to explain; nil: the first that fails.
    package var check: String?
    /// The amount of work after which no more runs are forked. One unit is one event, 200 delivered bytes, or two rows written by a forked
    /// run.
    package var budget = Self.defaultBudget
    /// Affects only the speed, not the result.
    package var jobs = 1
    /// The worker executable. If it is nil, everything runs in this process, and a failed precondition kills it.
    package var executable: String?
    /// Is created if necessary, and receives `why.html` and `why.json`.
    package var directory: String?

    package static let defaultBudget = 8_000_000
    /// The budget must cover at least this many runs.
    private static let runsMinimum = 40
    /// The percentage of the budget for finding the point of no return. The rest is reserved for the `open` forks.
    private static let calmShare = 60

    package struct Progress {
        package let forks: Int
        /// The percentage of the budget that is used.
        package let percent: Int
    }

    package enum Answer {
        case explained(Explanation)
        /// Nothing fails. The message says what to do instead.
        case holds(String)
    }

    package init(file: String, seed: UInt64? = nil) { (self.file, self.seed) = (file, seed) }

    /// - Throws: if the scenario cannot be read, the run exceeds the budget or crashes, or the output cannot be written.
    package func run(progress: @escaping (Progress) -> Void = { _ in }) throws(ScenarioError) -> Answer {
        var command = self
        (command.file, command.seed, command.mutant) = try RunDirectory.origin(of: file, seed: seed, mutant: mutant)
        return try command.answer(progress: progress)
    }

    private func answer(progress: @escaping (Progress) -> Void) throws(ScenarioError) -> Answer {
        if executable != nil { try PathValidation.requireRereadable(file) }
        let run = try load()
        if let directory { try SimulationCommand.prepare(directory) }
        let pool = ForkPool(run: run, file: file, worker: executable.map { ($0, workerArguments(run.seed)) }, jobs: jobs)
        let most = budget / Self.runsMinimum
        let work = try rehearse(in: pool, workMaximum: most)
        let journal = RunJournal(run, check: check, workMaximum: most)
        guard !journal.isCut else {
            throw ScenarioError(
                file: file, line: nil,
                message: "a budget of \(budget) is not enough for \(Self.runsMinimum) runs of this size; shrink the scenario with "
                    + "\"patina sim shrink\", or raise --budget")
        }
        guard let failure = journal.failure else { return .holds(advice(run, others: journal.others)) }
        let rule = run.scenario.rules.first { $0.name == failure.name }
        if rule != nil, failure.facts == nil {
            throw ScenarioError(file: file, line: nil, message: "no event is to blame for \(failure.name), because \(failure.detail)")
        }
        let isWhole = if case .always? = rule?.timing { true } else { false }
        let witness = Witness(rows: failure.facts?.rows ?? [], isWhole: isWhole)
        let runner = ForkRunner(
            journal: journal, check: failure.name, witness: witness, pool: pool,
            workOfRun: work, budget: budget, progress: progress)
        let explanation = try explain(failure, rule: rule, of: run, runner)
        if let directory {
            try SimulationCommand.write(explanation.json, to: "\(directory)/why.json")
            try SimulationCommand.write(explanation.html, to: "\(directory)/why.html")
        }
        return .explained(explanation)
    }

    /// The worker side of `ForkPool`. It responds to each line of standard input with one line.
    ///
    /// - Parameter answer: is called in a child process, and must have written the line when it returns.
    package func serve(answer: (String) -> Void) throws(ScenarioError) {
        var trunk = ForkServer(try load())
        while let line = readLine() {
            guard let forked = try? ForkedRun(line: line) else { return answer("cannot parse the request \(line)") }
            // The pool detects a crashed fork by the exit of this worker.
            guard trunk.branch(forked, answer: { answer($0.line) }) else { return }
        }
    }

    /// The first violated liveness obligation, whether or not a check fails. `scripts/measure/why.py` uses it to count false alarms.
    package func violation() throws(ScenarioError) -> String? {
        let run = try load()
        do throws(LivenessViolation.Divergence) {
            return try LivenessViolation.find(in: run, RunJournal(run, check: check)).map { "step \($0.step): \($0.words)" }
        } catch {
            return "step \(error.step): the inspection changed the run"
        }
    }

    private func load() throws(ScenarioError) -> FailingRun {
        let scenario = try Scenario.load(path: file, overrides: overrides)
        let seed = seed ?? scenario.seeds.first
        return FailingRun(scenario: draws ? scenario.drawn(seed: seed) : scenario, seed: seed, mutant: mutant)
    }

    private func workerArguments(_ seed: UInt64) -> [String] {
        var arguments = ["sim", "why", "--worker", "--seed", "\(seed)"] + overrides.flatMap { ["--set", $0] }
        if draws { arguments.append("--swarm") }
        if let mutant { arguments += ["--mutant", mutant.rawValue] }
        return arguments + ["--", file]
    }

    /// Executes the run in a worker, where a crash is harmless, and returns its cost. A run that exceeds the maximum may still fail
    /// earlier.
    private func rehearse(in pool: ForkPool, workMaximum: Int) throws(ScenarioError) -> Int {
        let outcome = try pool.outcomes(of: [ForkedRun(kind: .same, workMaximum: workMaximum)])[0]
        guard !outcome.hasDied else {
            throw ScenarioError(
                file: file, line: nil,
                message: "the run crashes, and only a failed check can be explained; use \"patina sim shrink\" to reduce it")
        }
        return outcome.work
    }

    private func advice(_ run: FailingRun, others: [String]) -> String {
        guard others.isEmpty else {
            return "no check with \"\(check ?? "")\" in its name fails with seed \(run.seed); these do: \(others.joined(separator: ", "))"
        }
        let swarm = SimulationCommand.line("swarm", file: file, options: overrides.flatMap { ["--set", $0] })
        return "no check of \(run.scenario.name) fails with seed \(run.seed), so there is nothing to explain. Pass all options of the "
            + "command that reproduces the failure\(draws ? "" : ", including --swarm"), or search for a failing seed: \(swarm)"
    }

    private func explain(
        _ failure: SimulationReport.CheckResult, rule: SQLCheck?, of run: FailingRun, _ runner: ForkRunner
    ) throws(ScenarioError) -> Explanation {
        let journal = runner.journal
        var (open, calm) = (JumpSearch(runner, kind: .open), JumpSearch(runner, kind: .calm))
        try open.measureBeginning()
        try calm.measureBeginning()
        try calm.narrow(percent: open.points[0].percent < JumpSearch.certain ? Self.calmShare : 100)
        let decisive = calm.jumps.first
        var counterpart: (step: Int, finding: Explanation.Finding)?
        if rule != nil, let decisive, decisive.after.step == decisive.before.step + 1, let commit = journal.commit(at: decisive.after.step)
        {
            counterpart = try Counterpart.find(of: commit, in: run, runner)
        }
        try open.narrow(percent: 100)

        let start = (decisive ?? open.jumps.first)?.after.step ?? 1
        let flaw =
            if let rule {
                FirstSymptom.find(of: rule, witness: runner.witness, from: start, in: run, journal)
            } else {
                FirstSymptom.find(from: start, in: run, journal)
            }
        var findings: [(step: Int, finding: Explanation.Finding)] = []
        findings += open.jumps.prefix(1).map { ($0.after.step, .likely(before: $0.before, after: $0.after)) }
        findings += calm.jumps.prefix(1).map { ($0.after.step, .decided(before: $0.before, after: $0.after)) }
        if let violation = try? LivenessViolation.find(in: run, journal) { findings.append((violation.step, .neglected(violation.words))) }
        if let counterpart { findings.append(counterpart) }
        if let flaw { findings.append((flaw.step, .shows(flaw.words))) }
        if rule == nil, let flaw, let origin = journal.origin(of: flaw.step) { findings.append((origin, .setsOff)) }
        // Smaller jumps, if they were narrowed down to one step.
        for jump in calm.jumps.dropFirst() where jump.after.step == jump.before.step + 1 {
            findings.append((jump.after.step, .decided(before: jump.before, after: jump.after)))
        }
        for jump in open.jumps.dropFirst() where jump.after.step == jump.before.step + 1 {
            findings.append((jump.after.step, .likely(before: jump.before, after: jump.after)))
        }
        var explained = explanation(failure, findings, open: open.points, calm: calm.points, of: run, runner)
        if let rule, let rows = failure.facts?.rows, !rows.isEmpty {
            explained.conflicts = MergeConflicts(run, journal).sentences(steps: findings.map(\.step), rule: rule, offending: rows)
        }
        explained.stranded = StrandedWrites.sentences(run, journal)
        return explained
    }

    /// - Parameter findings: the most important first.
    private func explanation(
        _ failure: SimulationReport.CheckResult, _ findings: [(step: Int, finding: Explanation.Finding)], open: [Explanation.Point],
        calm: [Explanation.Point], of run: FailingRun, _ runner: ForkRunner
    ) -> Explanation {
        let journal = runner.journal
        var candidates: [Explanation.Candidate] = []
        for (step, finding) in findings {
            if let known = candidates.firstIndex(where: { $0.step == step }) {
                candidates[known].findings.append(finding)
            } else {
                candidates.append(Explanation.Candidate(step: step, at: journal.steps[step].at, node: journal.steps[step].node, finding))
            }
        }
        var words = StepDescriber(run, journal)
        for index in candidates.indices.sorted(by: { candidates[$0].step < candidates[$1].step }) {
            candidates[index].event = words.words(at: candidates[index].step)
            candidates[index].findings = candidates[index].findings.map { finding in
                switch finding {
                case .shows(let flaw): .shows(words.readable(flaw))
                case .neglected(let obligation): .neglected(words.readable(obligation))
                case .likely, .decided, .needed, .unheard, .setsOff: finding
                }
            }
        }
        let again = SimulationCommand.reproduction(file: file, seed: run.seed, overrides: overrides, draws: draws)
        let end = journal.steps[journal.last].at
        return Explanation(
            scenario: run.scenario.name, seed: run.seed, check: failure.name, checkDetail: words.readable(failure.detail),
            witness: runner.witness?.words, candidates: candidates, open: open, calm: calm,
            faults: journal.strikes.filter { $0.start <= end }.map {
                Explanation.TimedAction(id: run.scenario.faults[$0.fault].id, from: $0.start, to: min($0.end ?? end, end))
            }, cost: runner.cost, reproduction: again + (mutant.map { " --mutant \($0.rawValue)" } ?? ""))
    }
}
