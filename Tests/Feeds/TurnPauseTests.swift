// Goal: the subscription thread pauses for writers, and a few writes do not pile up behind it when there are many clients.
// Method: the rule is asked.

import PatinaFeeds
import Testing

@Suite struct TurnPauseTests {
    @Test("turn rest: twice as long as the evaluation, within bounds, however few the commits are")
    func evaluation() {
        let rests = [10, 1_000, 50_000].map { TurnPause.after(evaluating: .microseconds($0), notifying: .zero, commits: 1) }
        #expect(rests == [.microseconds(200), .milliseconds(2), .milliseconds(8)])
    }

    @Test("turn rest: many writes get the whole rest for the sending too")
    func manyWrites() {
        #expect(TurnPause.after(evaluating: .zero, notifying: .milliseconds(3), commits: 20) == .milliseconds(6))
        #expect(TurnPause.after(evaluating: .zero, notifying: .milliseconds(15), commits: 20) == .milliseconds(8))
    }

    @Test("turn rest: a write every 20 ms finds the thread ready, although each takes 15 ms to send")
    func fewWrites() {
        let (evaluating, notifying) = (Duration.microseconds(500), Duration.milliseconds(15))
        #expect(evaluating + notifying + TurnPause.after(evaluating: evaluating, notifying: notifying, commits: 1) <= .milliseconds(20))
    }
}
