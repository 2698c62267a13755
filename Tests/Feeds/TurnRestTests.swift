// Goal: writers get their rest from the thread of followed queries, and few writes do not pile up behind it when clients are many.
// Method: the rule is asked.

import PatinaFeeds
import Testing

@Suite struct TurnRestTests {
    @Test("turn rest: twice as long as the evaluation, within bounds, however few the commits are")
    func evaluation() {
        let rests = [10, 1_000, 50_000].map { TurnRest.after(evaluating: .microseconds($0), telling: .zero, commits: 1) }
        #expect(rests == [.microseconds(200), .milliseconds(2), .milliseconds(8)])
    }

    @Test("turn rest: many writes get the whole rest for the sending too")
    func manyWrites() {
        #expect(TurnRest.after(evaluating: .zero, telling: .milliseconds(3), commits: 20) == .milliseconds(6))
        #expect(TurnRest.after(evaluating: .zero, telling: .milliseconds(15), commits: 20) == .milliseconds(8))
    }

    @Test("turn rest: a write every 20 ms finds the thread ready, although each takes 15 ms to send")
    func fewWrites() {
        let (evaluating, telling) = (Duration.microseconds(500), Duration.milliseconds(15))
        #expect(evaluating + telling + TurnRest.after(evaluating: evaluating, telling: telling, commits: 1) <= .milliseconds(20))
    }
}
