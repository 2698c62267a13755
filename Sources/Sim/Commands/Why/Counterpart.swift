import PatinaProtocol
import PatinaSimEngine
import PatinaSimReport
import PatinaSimScenario
import PatinaStore

/// For `patina sim why`, finds a second, earlier transaction without which the failure would not occur. Most application bugs involve two
/// transactions that are each correct alone.
enum Counterpart {
    /// An earlier commit, and how it relates to the decisive one.
    private struct Suspect {
        let step: Int
        /// True if the transaction shares a value with the decisive commit or with the witness.
        let isRelated: Bool
        /// True if the transaction wrote a value that the client of the decisive commit read.
        let wasRead: Bool
        let isUnheard: Bool

        var weight: Int { (isRelated ? 2 : 0) + (wasRead ? 2 : 0) + (isUnheard ? 3 : 0) }
    }

    /// The maximum number of transactions to try omitting, and the numbers of forked runs for screening, the control and the result.
    private static let trialsMaximum = 12
    private static let forks = (glance: 2, control: 8, reported: 16)

    /// Nil when no transaction stands out.
    static func find(
        of commit: RunJournal.Commit, in run: FailingRun, _ runner: ForkRunner
    ) throws(ScenarioError) -> (step: Int, finding: Explanation.Finding)? {
        let journal = runner.journal
        let suspects = suspects(of: commit, in: run, runner)
        for suspect in suspects.prefix(trialsMaximum) where runner.hasBudget() {
            func failing(_ kind: ForkedRun.Kind, _ numbers: Range<Int>) throws(ScenarioError) -> Int {
                try runner.failures(numbers.map { (kind, suspect.step - 1, $0) }, until: journal.steps[commit.step].at).count { $0 }
            }
            guard try failing(.omitting, 0..<forks.glance) == 0 else { continue }
            // A narrow race disappears whichever transaction is omitted.
            if !suspect.isRelated, try failing(.shaken, 0..<forks.control) < forks.control { continue }
            var point = Explanation.Point(step: suspect.step, at: journal.steps[suspect.step].at)
            point.forks = forks.reported
            point.failed = try failing(.omitting, forks.glance..<forks.reported)
            if point.percent <= 100 - JumpSearch.certain { return (suspect.step, .needed(without: point)) }
        }
        // If one transaction is omitted, another may take its place.
        return suspects.first { $0.isRelated && $0.isUnheard }.map { ($0.step, .unheard(by: commit.node)) }
    }

    /// Sorted by weight, and then latest first.
    private static func suspects(of commit: RunJournal.Commit, in run: FailingRun, _ runner: ForkRunner) -> [Suspect] {
        let simulation = run.begin()
        simulation.advance(steps: commit.step - 1)
        let known = simulation.hosts[commit.node].ledger ?? VersionLedger()
        let own = parameters(of: commit)
        let witness = runner.witness?.firstColumn
        let suspects = runner.journal.commits.filter { $0.step < commit.step && !$0.versions.isEmpty }.map { other in
            let theirs = parameters(of: other)
            let wasRead = theirs.contains { one in own.contains { $0.value == one.value && $0.name.hasPrefix("read.") } }
            let isWitness = theirs.contains { witness?.hasSuffix(" = \(StepDescriber.words($0.value))") == true }
            return Suspect(
                step: other.step, isRelated: wasRead || isWitness || theirs.contains(where: own.contains), wasRead: wasRead,
                isUnheard: !known.isComplete(other.writer, other.versions.lowerBound))
        }
        return suspects.filter { $0.weight > 0 }.sorted { ($0.weight, $0.step) > ($1.weight, $1.step) }
    }

    /// The parameters that identify the data of a transaction.
    private static func parameters(of commit: RunJournal.Commit) -> [Statement.NamedValue] {
        commit.transactions.flatMap { $0.own?.workload.parameters(of: $0.statements) ?? [] }.filter {
            !["node", "now", "elapsed"].contains($0.name)
        }
    }
}
