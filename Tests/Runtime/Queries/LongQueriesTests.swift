// Goal: a subscription query on another thread ends at its timeout, and at once when it has no client any more.
// Method: queries that never end by themselves, on the threads and by the clock that agents have.

import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaFeeds
@testable import PatinaRuntime
@testable import PatinaStore

@Suite("Long queries") struct LongQueriesTests {
    private static let endless = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c"

    private func schema(_ readers: ReaderSource) throws -> Int64 {
        let evaluation = try readers.makeEvaluation(sortsOnDisk: true)
        defer { evaluation.close() }
        try evaluation.openSnapshot()
        defer { evaluation.closeSnapshot() }
        return try evaluation.schemaVersion()
    }

    @Test("long queries: the clock ends one, and its last client another, whose place is free then")
    func ends() async throws {
        let store = try Store(.memory(name: StoreLocation.uniqueName("long-queries")), options: StoreOptions())
        defer { store.close() }
        let readers = try store.readers()
        let schema = try schema(readers)
        let outcomes = (0..<7).map { _ in OneShot<String>() }
        let queries = LongQueries(readers) { number, result, _ in
            if case .failed(let error) = result.outcome { outcomes[Int(number)].complete("\(error)") }
        }
        func begin(_ number: UInt64, _ limit: Duration) {
            queries.begin(
                LongRun(
                    number: number, timeLimit: limit, sql: Self.endless, parameters: [],
                    layout: RowLayout(visible: 1, partition: 0, others: 0), schema: schema,
                    share: ResultBudget.Share(ResultBudget(limit: 1 << 20), own: 0)))
        }
        // As many as run at the same time.
        for number in 0..<3 as Range<UInt64> { begin(number, .seconds(3_600)) }
        begin(3, .milliseconds(20))
        #expect(await outcomes[3].wait(atMost: .seconds(60)) != nil, "its time is over, and it runs")
        begin(4, .seconds(3_600))
        begin(5, .milliseconds(20))
        queries.cancel(1)
        #expect(await outcomes[5].wait(atMost: .seconds(60)) != nil, "a query that nobody wants keeps its place")
        let began = Instant.now
        queries.stop(atMost: .seconds(60))
        #expect(.now - began < .seconds(60))
        #expect(await outcomes[1].wait(atMost: .zero) == nil)
    }
}
