// Goal: work that nobody waits for lets others go first often, only while it is asked to, and is not starved by that.
// Method: a clock that the test moves, and a yield that takes as long as others would keep the processor.

import PatinaProtocol
import Testing

@testable import PatinaIO

@Suite struct CourtesyTests {
    /// Works in steps of 10 µs for a second, and offers after each.
    private func work(keeping: Duration?, othersTake pause: Duration) -> (offers: Int, worked: Duration) {
        let start = Instant.zero + .seconds(5)
        var (now, offers, worked) = (start, 0, Duration.zero)
        let courtesy = Courtesy(clock: { now }, yield: { (now, offers) = (now + pause, offers + 1) })
        if let keeping { courtesy.keep(for: keeping) }
        while now < start + .seconds(1) {
            courtesy.offer()
            (now, worked) = (now + .microseconds(10), worked + .microseconds(10))
        }
        return (offers, worked)
    }

    @Test("courtesy: an offer every 100 µs, for as long as it is kept")
    func offers() {
        #expect(work(keeping: nil, othersTake: .zero).offers == 0)
        #expect(work(keeping: .milliseconds(100), othersTake: .zero).offers == 1_000)
    }

    @Test("courtesy: where each offer is taken for 4 ms, so few are made that a fifth of the time is left")
    func share() {
        let (offers, worked) = work(keeping: .seconds(1), othersTake: .milliseconds(4))
        #expect(offers > 100 && (.milliseconds(190)...(.milliseconds(200))).contains(worked), "\(offers) offers, \(worked)")
    }
}
