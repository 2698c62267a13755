import PatinaProtocol
import PatinaSimEngine
import PatinaSimReport
import PatinaSimScenario

/// Runs futures and keeps count of what they cost.
final class Explorer {
    let journal: RunJournal
    let check: String
    let witness: Witness?
    private let pool: FuturePool
    private let progress: (WhyCommand.Progress) -> Void
    /// What the run itself costs.
    private let workOfRun: Int
    private(set) var cost: Explanation.Cost

    /// A future is given up when it has cost so many times as much as the run.
    private static let overrun = 8

    init(
        journal: RunJournal, check: String, witness: Witness?, pool: FuturePool, workOfRun: Int, budget: Int,
        progress: @escaping (WhyCommand.Progress) -> Void
    ) {
        (self.journal, self.check, self.witness, self.pool) = (journal, check, witness, pool)
        (self.workOfRun, self.progress) = (workOfRun, progress)
        cost = Explanation.Cost(budget: budget)
    }

    /// - Parameter percent: of the budget, what may be spent up to here.
    func hasBudget(percent: Int = 100) -> Bool {
        let has = cost.work < cost.budget / 100 * percent
        if !has { cost.isExhausted = true }
        return has
    }

    /// Of each future whether it fails. One that is open may fail with any row; the others must with the witness.
    func failures(_ futures: [(kind: Future.Kind, steps: Int, number: Int)], until: Instant = .zero) throws(ScenarioError) -> [Bool] {
        // A number with two bounds that is too small has not failed as one that was too large.
        let isExcess = journal.failure?.detail.contains(MetricBound.excess) == true
        let outcomes = try pool.outcomes(
            of: futures.map {
                Future(
                    kind: $0.kind, steps: $0.steps, number: UInt64($0.number), until: until, check: check,
                    workMaximum: Self.overrun * workOfRun)
            })
        cost.futures += outcomes.count
        cost.died += outcomes.count(where: \.hasDied)
        cost.givenUp += outcomes.count(where: \.isGivenUp)
        cost.work += outcomes.reduce(0) { $0 + ($1.hasDied ? workOfRun : $1.work) }
        progress(WhyCommand.Progress(futures: cost.futures, percent: min(100, cost.work / max(1, cost.budget / 100))))
        return zip(futures, outcomes).map { future, outcome in
            guard let objection = outcome.objection, objection.contains(MetricBound.excess) == isExcess else { return false }
            return future.kind == .open || witness?.isShown(in: objection) != false
        }
    }
}

/// Finds the steps at which the share of futures that fail jumps, by a bisection that asks more futures where the answer is close.
struct JumpSearch {
    typealias Point = Explanation.Point

    private let explorer: Explorer
    private let kind: Future.Kind
    /// Ascending. The last is the failure itself.
    private(set) var points: [Point]

    /// Percent that make a jump, and that make a failure all but certain.
    static let jump = 30
    static let certain = Explanation.certain
    private static let jumpsMaximum = 3
    /// Points that are measured before any is chosen.
    private static let grid = 4
    /// Futures of a point that is only passed, of one that is reported, and of one beside a small jump.
    private static let futures = (glance: 4, close: 12, reported: 16, small: 32)

    init(_ explorer: Explorer, kind: Future.Kind) {
        (self.explorer, self.kind) = (explorer, kind)
        let journal = explorer.journal
        points = [Point(step: journal.last, at: journal.steps[journal.last].at, isFact: true)]
    }

    /// The neighbours between which it jumps, the highest jump first, and of equal ones the later.
    var jumps: [(before: Point, after: Point)] {
        zip(points, points.dropFirst()).map { (before: $0, after: $1) }.filter { $0.after.percent - $0.before.percent >= Self.jump }.sorted
        {
            ($0.after.percent - $0.before.percent, $0.after.step) > ($1.after.percent - $1.before.percent, $1.after.step)
        }
    }

    /// How the run would have gone with other randomness from the start.
    mutating func measureBeginning() throws(ScenarioError) { try measure([0], futures: Self.futures.reported) }

    /// - Parameter percent: of the budget, what may be spent up to here.
    mutating func narrow(percent: Int) throws(ScenarioError) {
        guard points[0].percent < Self.certain, explorer.hasBudget(percent: percent) else { return }
        try measure((1...Self.grid).map { explorer.journal.last * $0 / (Self.grid + 1) }, futures: Self.futures.glance)
        while let (before, after) = unsettled, explorer.hasBudget(percent: percent) {
            let wanted = Self.futures(between: before, and: after)
            if [before, after].contains(where: { !$0.isFact && $0.futures < wanted }) {
                try measure([before.step, after.step], futures: wanted)
            } else {
                try measure([middle(before.step, after.step)], futures: Self.futures.glance)
            }
        }
    }

    /// The highest jump that is not known well enough. One that goes nearly all the way leaves nothing to ask.
    private var unsettled: (before: Point, after: Point)? {
        for (before, after) in jumps.prefix(Self.jumpsMaximum) {
            let wanted = Self.futures(between: before, and: after)
            guard after.step == before.step + 1, [before, after].allSatisfy({ $0.isFact || $0.futures >= wanted }) else {
                return (before, after)
            }
            if after.percent >= Self.certain, before.percent < Self.jump { return nil }
        }
        return nil
    }

    private static func futures(between before: Point, and after: Point) -> Int {
        let rise = after.percent - before.percent
        if rise < 50 { return futures.small }
        if after.step == before.step + 1 { return futures.reported }
        return rise < 75 ? futures.close : futures.glance
    }

    /// Most jumps are at a commit or a fault, so these are told apart first.
    private func middle(_ low: Int, _ high: Int) -> Int {
        let landmarks = explorer.journal.landmarks.filter { $0 > low && $0 <= high }
        guard !landmarks.isEmpty else { return (low + high) / 2 }
        return min(landmarks[(landmarks.count - 1) / 2], high - 1)
    }

    /// Brings the points at these steps to so many futures.
    private mutating func measure(_ steps: [Int], futures count: Int) throws(ScenarioError) {
        var asked: [(kind: Future.Kind, steps: Int, number: Int)] = []
        for step in steps where !asked.contains(where: { $0.steps == step }) {
            if !points.contains(where: { $0.step == step }) {
                points.insert(Point(step: step, at: explorer.journal.steps[step].at), at: points.count { $0.step < step })
            }
            guard let point = points.first(where: { $0.step == step }), !point.isFact, point.futures < count else { continue }
            asked += (point.futures..<count).map { (kind, step, $0) }
        }
        for (future, hasFailed) in zip(asked, try explorer.failures(asked)) {
            guard let place = points.firstIndex(where: { $0.step == future.steps }) else { continue }
            points[place].futures += 1
            if hasFailed { points[place].failed += 1 }
        }
    }
}
