// Goal: the parts of `patina sim why` tell the truth; whole explanations are in `make e2e ONLY=explanations`.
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
            Future(kind: .calm, steps: steps, check: check, workMaximum: .max).outcome(of: run).objection != nil
        }
        #expect(!fails(after: lost - 1))
        #expect(fails(after: lost))
        #expect(FirstFlaw.find(from: lost, in: run, journal)?.step == lost)
        let truth = MutantMisdeeds(scenario: scenario, seed: 1, mutant: .acknowledgedWithoutCommit)
        #expect([lost - 1, lost, kept].map(truth.happened) == [false, true, false])
    }

    @Test("why: a witness is the first row or its first column, and is not found in a longer value")
    func witness() throws {
        let objection = "at 2s node:1 finds what must not be, 2 rows: (seat = 1, n = 2), (seat = 3, n = 2)"
        let witness = try #require(Witness(objection: objection, isWhole: false))
        #expect(witness.words == "seat = 1")
        #expect(witness.isShown(in: "2 rows: (seat = 0, n = 2), (seat = 1, n = 3)"))
        #expect(!witness.isShown(in: "1 row: (seat = 12, n = 2)"))
        #expect(Witness(objection: objection, isWhole: true)?.words == "seat = 1, n = 2")
        #expect(Witness(objection: "node:1 cannot run the query", isWhole: true) == nil)
    }

    @Test("why: a future and its outcome pass to a worker and back, whatever a check is called")
    func lines() throws {
        let future = Future(kind: .omitting, steps: 7, number: 3, until: .zero + .seconds(2), check: "a \"b\"\nc", workMaximum: 9)
        #expect(!future.line.contains("\n"))
        #expect(try Future(line: future.line) == future)
        for outcome in [Future.Outcome(work: 4), Future.Outcome(objection: "x\n\\", work: 5)] {
            #expect(try Future.Outcome(line: outcome.line) == outcome)
        }
        #expect(throws: JSONFailure.self) { try Future(line: "[\"calm\"]") }
    }
}
