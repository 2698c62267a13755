import PatinaFeeds
import RandomQueries
import Testing

// Goal: after each transaction the events that a client has got show what the query gives, whatever the query and the history.
// Method: random queries over random histories (`make test-random` runs many more), and the same with mistakes built in.

@Suite struct RandomQueriesTests {
    @Test(arguments: 0..<UInt64(15))
    func eventsShowTheResult(seed: UInt64) throws {
        let outcome = try QueryCase(seed: seed).run()
        #expect(outcome.failure == nil)
        #expect(outcome.refused == 0)
        // A result that is always computed whole would pass everything.
        #expect(outcome.work.wholeRuns > 0 && outcome.work.audits > 0)
    }

    @Test func partitionsAreUsed() throws {
        var work = SubscriptionWork()
        for seed in 0..<UInt64(10) { work += try QueryCase(seed: seed, queries: ["SELECT * FROM apps WHERE x = 1"]).run().work }
        #expect(work.partialRuns > 20)
        // At the beginning, after the restart, and after the change of the schema.
        #expect(work.wholeRuns <= 30)
    }

    @Test(arguments: EvaluationMutant.allCases)
    func mistakesAreFound(mutant: EvaluationMutant) throws {
        let isFound = try (0..<UInt64(60)).contains { try QueryCase(seed: $0, mutant: mutant).run().failure != nil }
        #expect(isFound, "no history shows what \(mutant.rawValue) does")
    }
}
