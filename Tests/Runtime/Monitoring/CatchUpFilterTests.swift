import PatinaProtocol
import Testing

@testable import PatinaRuntime

/// What counts as lag, and what the log says of refusals.
@Suite("Catch-up filter")
struct PresenceTests {
    private let alice = ActorID(high: 1, low: 1)
    private let bob = ActorID(high: 1, low: 2)
    private func at(_ seconds: Int) -> Instant { .zero + .seconds(seconds) }

    @Test("presence: what was written before the node, or its writer, was there is no lag")
    func catchingUp() {
        var catchUpFilter = CatchUpFilter()
        #expect(!catchUpFilter.counts(.milliseconds(1), of: alice, now: at(5)))
        catchUpFilter.caughtUp(at: at(10))
        #expect(!catchUpFilter.counts(.seconds(60), of: alice, now: at(11)))
        #expect(catchUpFilter.counts(.milliseconds(900), of: alice, now: at(11)))
        catchUpFilter.went(alice)
        catchUpFilter.came(alice, at: at(100))
        #expect(!catchUpFilter.counts(.seconds(50), of: alice, now: at(101)))
        #expect(catchUpFilter.counts(.seconds(50), of: bob, now: at(101)))
        #expect(catchUpFilter.counts(.seconds(50), of: alice, now: at(151)))
    }

    @Test("presence: what was written while its writer could not be heard is no lag, whatever arrives first when it can")
    func cut() {
        var catchUpFilter = CatchUpFilter()
        catchUpFilter.caughtUp(at: at(10))
        catchUpFilter.came(alice, at: at(10))
        // Suspected, and then down, since some seconds after the cut.
        catchUpFilter.went(alice)
        #expect(!catchUpFilter.counts(.seconds(12), of: alice, now: at(40)), "the news that it is back comes later")
        catchUpFilter.came(alice, at: at(41))
        #expect(!catchUpFilter.counts(.seconds(12), of: alice, now: at(42)))
        #expect(catchUpFilter.counts(.seconds(2), of: alice, now: at(44)))
        // A suspicion that was wrong ends with an answer.
        catchUpFilter.went(alice)
        catchUpFilter.answered(alice, at: at(50))
        #expect(!catchUpFilter.counts(.seconds(4), of: alice, now: at(51)))
        catchUpFilter.answered(alice, at: at(52))
        #expect(catchUpFilter.counts(.seconds(2), of: alice, now: at(53)))
    }

    @Test("presence: a node that heard no peer for a while was cut off, although none was suspected yet")
    func silence() {
        var catchUpFilter = CatchUpFilter()
        catchUpFilter.caughtUp(at: at(0))
        for second in 0...20 { catchUpFilter.receivedMessage(at: at(second), period: .seconds(1)) }
        #expect(catchUpFilter.counts(.seconds(12), of: bob, now: at(20)))
        catchUpFilter.receivedMessage(at: at(33), period: .seconds(1))
        #expect(!catchUpFilter.counts(.seconds(13), of: bob, now: at(33)))
        catchUpFilter.receivedMessage(at: at(34), period: .seconds(1))
        #expect(catchUpFilter.counts(.seconds(1), of: bob, now: at(34)))
    }

    @Test("presence: what was written while the process stood still is no lag")
    func pause() {
        var catchUpFilter = CatchUpFilter()
        catchUpFilter.stalled(until: at(5))
        #expect(!catchUpFilter.counts(.milliseconds(1), of: alice, now: at(6)), "it has not caught up yet")
        catchUpFilter.caughtUp(at: at(10))
        catchUpFilter.stalled(until: at(40))
        #expect(!catchUpFilter.counts(.seconds(8), of: alice, now: at(41)))
        #expect(catchUpFilter.counts(.seconds(8), of: alice, now: at(49)))
    }

    @Test("cause log: each subject has causes of its own")
    func subjects() {
        var log = RepeatedFailureLog()
        let lines = (0..<30).count { log.line("port \($0) is closed", of: "host-\($0 % 3)", now: at($0)) != nil }
        #expect(lines == 3)
    }

    @Test("cause log: one cause is one line, and then a count")
    func refusals() throws {
        var log = RepeatedFailureLog()
        var lines = 0
        for second in 0..<3_600 {
            if log.line("unknown table u; \(second) versions wait already", now: at(second)) != nil { lines += 1 }
        }
        #expect(lines == 6)
        let last = log.line("unknown table u; 9 versions wait already", now: at(7_200))
        #expect(last?["times since the last such line"] != nil)
        // However many causes there are, the log is bounded.
        let many = (0..<1_000).count { number in
            log.line(String(repeating: "x", count: number + 1), now: at(7_201)) != nil
        }
        #expect(many <= RepeatedFailureLog.causeLimit + 1)
    }
}
