import PatinaProtocol
import PatinaSimEngine
import PatinaSimReport
import PatinaSimScenario
import PatinaStore

/// The earlier transaction that it takes as well: most mistakes of applications are two transactions, each of which is right by itself.
enum Counterpart {
    /// Transactions that are left out on trial, and the futures of a first look at one and of the answer.
    private static let trialsMaximum = 12
    private static let futures = (glance: 2, reported: 16)

    /// - Returns: its step, and how futures fare when the run is without it; nil when there is none, or when any of several would do.
    static func find(
        of commit: RunJournal.Commit, in run: FailingRun, _ explorer: Explorer
    ) throws(ScenarioError) -> Explanation.Point? {
        let journal = explorer.journal
        let until = journal.steps[commit.step].at
        for other in suspects(of: commit, in: run, explorer).prefix(trialsMaximum) {
            guard explorer.hasBudget() else { return nil }
            let asked = (0..<futures.reported).map { (kind: Future.Kind.omitting, steps: other.step - 1, number: $0) }
            guard try !explorer.failures(Array(asked.prefix(futures.glance)), until: until).contains(true) else { continue }
            var point = Explanation.Point(step: other.step, at: journal.steps[other.step].at)
            point.futures = futures.reported
            point.failed = try explorer.failures(Array(asked.dropFirst(futures.glance)), until: until).count { $0 }
            if point.percent <= 100 - JumpSearch.certain { return point }
        }
        return nil
    }

    /// Those first that are about the same thing, then those that the node had not heard of; of equal ones the latest.
    private static func suspects(of commit: RunJournal.Commit, in run: FailingRun, _ explorer: Explorer) -> [RunJournal.Commit] {
        let simulation = run.begin()
        simulation.advance(steps: commit.step - 1)
        let known = simulation.hosts[commit.node].ledger ?? VersionLedger()
        let own = parameters(of: commit)
        let witness = explorer.witness?.words
        let weighed = explorer.journal.commits.filter { $0.step < commit.step && !$0.versions.isEmpty }.map { other in
            let theirs = parameters(of: other)
            let sharesValue = theirs.contains { one in
                own.contains { $0.value == one.value && ($0.name == one.name || $0.name.hasPrefix("read.")) }
            }
            let isWitness = theirs.contains { witness?.hasSuffix(" = \(StepWords.words($0.value))") == true }
            let isUnheard = !known.isComplete(other.writer, other.versions.lowerBound)
            return (commit: other, weight: (sharesValue || isWitness ? 2 : 0) + (isUnheard ? 3 : 0))
        }
        return weighed.filter { $0.weight > 0 }.sorted { ($0.weight, $0.commit.step) > ($1.weight, $1.commit.step) }.map(\.commit)
    }

    /// Those that say what a transaction is about.
    private static func parameters(of commit: RunJournal.Commit) -> [Statement.NamedValue] {
        commit.transactions.flatMap { $0.own?.workload.parameters(of: $0.statements) ?? [] }.filter {
            !["node", "now", "elapsed"].contains($0.name)
        }
    }
}
