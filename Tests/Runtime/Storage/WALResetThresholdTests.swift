// Goal: queries are ended for a log that goes on growing beyond its limit, and never for what one transaction has written.
// Method: the lengths that checkpoints find, by hand.

import Testing

@testable import PatinaRuntime

@Suite struct ReliefBoundTests {
    @Test("forced WAL reset: a log that grows is relieved at its limit, and again when it has grown by a quarter")
    func growing() {
        var bound = WALResetThreshold(limitPages: 100)
        let first = (1...999).first { bound.isReached(by: 1, pages: $0) }
        bound.didReset(leaving: 120)
        let second = (120...999).first { bound.isReached(by: 1, pages: $0) }
        #expect(first == 100 && second == 150)
    }

    @Test("forced WAL reset: large transactions end no query as long as the WAL restarts after them")
    func largeTransactions() {
        var bound = WALResetThreshold(limitPages: 100)
        let found: [(log: UInt64, pages: Int)] = [(1, 1_000), (1, 1_010), (2, 2_000), (2, 2_025)]
        let verdicts = found.map { bound.isReached(by: $0.log, pages: $0.pages) }
        #expect(verdicts == [false, false, false, true])
    }
}
