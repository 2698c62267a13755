// Goal: the parts of `patina sim why` are correct; whole explanations are in `make e2e ONLY=explanations`.
// Method: a mutant that acknowledges a write without committing it has one step at which the write is lost for good.

import PatinaProtocol
import Testing

@testable import PatinaSim

@Suite struct WhyTests {
    @Test("why: calm futures fail from the misdeed on, and the measure of truth knows that step from other commits")
    func misdeed() throws {
        let scenario = try Sample.scenario()
        let run = FailingRun(scenario: scenario, seed: 1, mutant: .acknowledgedWithoutCommit)
        let journal = RunJournal(run, check: nil)
        let check = try #require(journal.failure).name
        let lost = try #require(journal.commits.first { $0.versions.isEmpty }).step
        let kept = try #require(journal.commits.first { !$0.versions.isEmpty }).step
        func fails(after steps: Int) -> Bool {
            ForkedRun(kind: .calm, steps: steps, check: check, workMaximum: .max).outcome(of: run).failure != nil
        }
        #expect(!fails(after: lost - 1))
        #expect(fails(after: lost))
        #expect(FirstSymptom.find(from: lost, in: run, journal)?.step == lost)
        let truth = MutantGroundTruth(scenario: scenario, seed: 1, mutant: .acknowledgedWithoutCommit)
        #expect([lost - 1, lost, kept].map(truth.happened) == [false, true, false])
    }

    @Test("why: futures that are given up are counted, and the explanation says so")
    func givenUp() throws {
        let run = FailingRun(scenario: try Sample.scenario(), seed: 1, mutant: .acknowledgedWithoutCommit)
        let pool = ForkPool(run: run, file: "sample.toml", worker: nil, jobs: 1)
        let runner = ForkRunner(journal: RunJournal(run, check: nil), check: "", witness: nil, pool: pool, workOfRun: 1, budget: 1) { _ in }
        #expect(try runner.failures([(.open, 0, 0), (.open, 0, 1)]) == [false, false])
        let points = [Explanation.Point(step: 0, at: .zero)]
        let explanation = Explanation(
            scenario: "", seed: 1, check: "", checkDetail: "", witness: nil, candidates: [], open: points, calm: points, faults: [],
            cost: runner.cost, reproduction: "")
        #expect(explanation.lines.contains { $0.contains("2 of them were abandoned") })
        #expect(explanation.json.contains("\"futures_given_up\": 2"))
    }

    @Test("why: a commit that ends its process is not said to be of all that waited")
    func fatalCommit() throws {
        let fault = "[[fault]]\nkind = \"disk-error\"\nselect = \"node:0\"\nat = \"2070ms\"\nfor = \"100ms\"\n"
        let scenario = try Sample.scenario(
            "run.duration=3s", "run.drain=700ms", "fault.0.at=1s", "fault.0.for=1ms", "workload.0.at=node:0", "workload.0.rate=1000/s",
            "node.disk.write=20ms", adding: fault)
        let run = FailingRun(scenario: scenario, seed: 1, mutant: nil)
        let journal = RunJournal(run, check: nil)
        let commit = try #require(journal.commits.first { $0.endsProcess })
        #expect(journal.commits.contains { $0.transactions.count > 1 })
        var words = StepDescriber(run, journal)
        let text = words.words(at: commit.step)
        #expect(text.hasPrefix("node:0 began a commit with a write") && text.contains("was down") && !text.contains("more"), "\(text)")
    }

    @Test("why: a witness is the first row or its first column, and is not found in a longer value")
    func witness() throws {
        let rows = [["seat = 1", "n = 2"], ["seat = 3", "n = 2"]]
        let witness = try #require(Witness(rows: rows, isWhole: false))
        #expect(witness.words == "seat = 1")
        #expect(witness.isAmong([["seat = 0", "n = 2"], ["seat = 1", "n = 3"]]))
        #expect(!witness.isAmong([["seat = 12", "n = 2"]]))
        let whole = try #require(Witness(rows: rows, isWhole: true))
        #expect(whole.words == "seat = 1, n = 2" && whole.isAmong(rows) && !whole.isAmong([["seat = 1", "n = 3"]]))
        #expect(Witness(rows: [], isWhole: true) == nil)
    }

    @Test("why: a future and its outcome pass to a worker and back, whatever a check is called")
    func lines() throws {
        let forked = ForkedRun(kind: .omitting, steps: 7, number: 3, until: .zero + .seconds(2), check: "a \"b\"\nc", workMaximum: 9)
        #expect(!forked.line.contains("\n"))
        #expect(try ForkedRun(line: forked.line) == forked)
        let failures = [ForkedRun.Failure(), ForkedRun.Failure(exceedsUpperBound: true, rows: [["a = 'x\n\\'", "b = 1"], ["a = 2"]])]
        for outcome in [ForkedRun.Outcome(work: 4, isGivenUp: true)] + failures.map({ ForkedRun.Outcome(failure: $0, work: 5) }) {
            #expect(try ForkedRun.Outcome(line: outcome.line) == outcome)
        }
        #expect(throws: JSONFailure.self) { try ForkedRun(line: "[\"calm\"]") }
    }
}
