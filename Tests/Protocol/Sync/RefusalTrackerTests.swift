// Goal: withheld versions are retried after growing pauses, and a broken session does not count as a failed retry.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct RefusalTrackerTests {
    @Test("withheld versions: an interrupted retry continues at once, and does not lengthen the pause")
    func interruptedRetry() {
        let actor = ActorID(high: 1, low: 1)
        var (tracker, blockers) = (RefusalTracker(), VersionSets())
        blockers.insert(IntervalSet(2...2), of: actor)
        _ = tracker.withheld.add(IntervalSet(1...1), of: actor, haveRows: true, now: .zero)
        func retries(in seconds: Range<Int>) -> [Int] {
            seconds.filter { tracker.approach(given: blockers, unfitting: [:], now: .zero + .seconds($0)) == .retry }
        }
        #expect(retries(in: 0..<8) == [0, 1, 3, 7])
        for second in 8..<20 {
            tracker.retryWasInterrupted()
            #expect(retries(in: second..<second + 1) == [second])
        }
        #expect(retries(in: 20..<50) == [27, 43])
    }
}
