import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimReport
import PatinaSimScenario

/// Executes forked runs, decides which of them reproduce the failure, and tracks their cost against the budget.
final class ForkRunner {
    let journal: RunJournal
    let check: String
    let witness: Witness?
    private let pool: ForkPool
    private let progress: (WhyCommand.Progress) -> Void
    /// The cost of the original run.
    private let workOfRun: Int
    private(set) var cost: Explanation.Cost

    /// A forked run is abandoned when it costs this many times as much as the original.
    private static let overrun = 8

    init(
        journal: RunJournal, check: String, witness: Witness?, pool: ForkPool, workOfRun: Int, budget: Int,
        progress: @escaping (WhyCommand.Progress) -> Void
    ) {
        (self.journal, self.check, self.witness, self.pool) = (journal, check, witness, pool)
        (self.workOfRun, self.progress) = (workOfRun, progress)
        cost = Explanation.Cost(budget: budget)
    }

    /// - Parameter percent: the share of the budget that may be spent up to this point.
    func hasBudget(percent: Int = 100) -> Bool {
        let has = cost.work < cost.budget / 100 * percent
        if !has { cost.isExhausted = true }
        return has
    }

    /// Whether each forked run fails. An `open` fork may fail with any row; all others must fail with the witness.
    func failures(_ forks: [(kind: ForkedRun.Kind, steps: Int, number: Int)], until: Instant = .zero) throws(ScenarioError) -> [Bool] {
        // For a metric with two bounds, too small and too large are different failures.
        let isExcess = journal.failure?.facts?.exceedsUpperBound == true
        let outcomes = try pool.outcomes(
            of: forks.map {
                ForkedRun(
                    kind: $0.kind, steps: $0.steps, number: UInt64($0.number), until: until, check: check,
                    workMaximum: Self.overrun * workOfRun)
            })
        cost.forks += outcomes.count
        cost.died += outcomes.count(where: \.hasDied)
        cost.givenUp += outcomes.count(where: \.isGivenUp)
        cost.work += outcomes.reduce(0) { $0 + ($1.hasDied ? workOfRun : $1.work) }
        progress(WhyCommand.Progress(forks: cost.forks, percent: min(100, cost.work / max(1, cost.budget / 100))))
        return zip(forks, outcomes).map { forked, outcome in
            guard let failure = outcome.failure, failure.exceedsUpperBound == isExcess else { return false }
            return forked.kind == .open || witness?.isAmong(failure.rows) != false
        }
    }
}

/// Finds the steps that caused a failure: those after which `ForkedRun`s fail much more often than before. It bisects the run, and takes
/// more samples where the difference is small.
struct JumpSearch {
    typealias Point = Explanation.Point

    private let runner: ForkRunner
    private let kind: ForkedRun.Kind
    /// Ascending. The last is the failure itself.
    private(set) var points: [Point]

    /// The rise in percentage points that counts as a jump, and the percentage at which failure counts as certain.
    static let jump = 30
    static let certain = Explanation.certain
    private static let jumpsMaximum = 3
    /// Points that are measured before any is chosen.
    private static let grid = 4
    /// The numbers of forked runs for an intermediate point, a close decision, a reported point and a small jump.
    private static let forks = (glance: 4, close: 12, reported: 16, small: 32)

    init(_ runner: ForkRunner, kind: ForkedRun.Kind) {
        (self.runner, self.kind) = (runner, kind)
        let journal = runner.journal
        points = [Point(step: journal.last, at: journal.steps[journal.last].at, isFact: true)]
    }

    /// The adjacent points between which the failure rate jumps, sorted by height and then latest first.
    var jumps: [(before: Point, after: Point)] {
        zip(points, points.dropFirst()).map { (before: $0, after: $1) }.filter { $0.after.percent - $0.before.percent >= Self.jump }.sorted
        {
            ($0.after.percent - $0.before.percent, $0.after.step) > ($1.after.percent - $1.before.percent, $1.after.step)
        }
    }

    /// Measures the failure rate with different random choices from the start.
    mutating func measureBeginning() throws(ScenarioError) { try measure([0], forks: Self.forks.reported) }

    /// - Parameter percent: the share of the budget that may be spent up to this point.
    mutating func narrow(percent: Int) throws(ScenarioError) {
        guard points[0].percent < Self.certain, runner.hasBudget(percent: percent) else { return }
        try measure((1...Self.grid).map { runner.journal.last * $0 / (Self.grid + 1) }, forks: Self.forks.glance)
        while let (before, after) = unsettled, runner.hasBudget(percent: percent) {
            let wanted = Self.forks(between: before, and: after)
            if [before, after].contains(where: { !$0.isFact && $0.forks < wanted }) {
                try measure([before.step, after.step], forks: wanted)
            } else {
                try measure([middle(before.step, after.step)], forks: Self.forks.glance)
            }
        }
    }

    /// The highest jump that needs more samples. After a jump from nearly 0 to nearly 100 percent, the others do not matter.
    private var unsettled: (before: Point, after: Point)? {
        for (before, after) in jumps.prefix(Self.jumpsMaximum) {
            let wanted = Self.forks(between: before, and: after)
            guard after.step == before.step + 1, [before, after].allSatisfy({ $0.isFact || $0.forks >= wanted }) else {
                return (before, after)
            }
            if after.percent >= Self.certain, before.percent < Self.jump { return nil }
        }
        return nil
    }

    private static func forks(between before: Point, and after: Point) -> Int {
        let rise = after.percent - before.percent
        if rise < 50 { return forks.small }
        if after.step == before.step + 1 { return forks.reported }
        return rise < 75 ? forks.close : forks.glance
    }

    /// Most jumps are at a commit or a fault, so bisect on those steps first.
    private func middle(_ low: Int, _ high: Int) -> Int {
        let landmarks = runner.journal.landmarks.filter { $0 > low && $0 <= high }
        guard !landmarks.isEmpty else { return (low + high) / 2 }
        return min(landmarks[(landmarks.count - 1) / 2], high - 1)
    }

    /// Adds forked runs at these steps until each has `count` of them.
    private mutating func measure(_ steps: [Int], forks count: Int) throws(ScenarioError) {
        var asked: [(kind: ForkedRun.Kind, steps: Int, number: Int)] = []
        for step in steps where !asked.contains(where: { $0.steps == step }) {
            if !points.contains(where: { $0.step == step }) {
                points.insert(Point(step: step, at: runner.journal.steps[step].at), at: points.count { $0.step < step })
            }
            guard let point = points.first(where: { $0.step == step }), !point.isFact, point.forks < count else { continue }
            asked += (point.forks..<count).map { (kind, step, $0) }
        }
        for (forked, hasFailed) in zip(asked, try runner.failures(asked)) {
            guard let place = points.firstIndex(where: { $0.step == forked.steps }) else { continue }
            points[place].forks += 1
            if hasFailed { points[place].failed += 1 }
        }
    }
}
