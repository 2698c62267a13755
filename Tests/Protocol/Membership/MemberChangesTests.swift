import Testing

@testable import PatinaCore
@testable import PatinaProtocol

/// What queries are shown of the members, and when.
@Suite struct MemberChangesTests {
    typealias Bench = MembershipBench

    private func take(_ bench: MembershipBench) -> [UInt64: Member.State]? {
        bench.machine.takeChanges(now: bench.now).map { changes in
            Dictionary(uniqueKeysWithValues: changes.rows.map { ($0.record.actor.high, $0.state) })
        }
    }

    @Test("member changes: who comes, goes down or leaves is shown at once, a suspicion only when it lasts")
    func urgency() {
        let bench = MembershipBench()
        bench.handle(.started)
        #expect(take(bench) == [0: .alive])
        bench.receive(.gossip, from: 1, claims: [Bench.claim(2, .alive)])
        #expect(take(bench) == [1: .alive, 2: .alive])
        #expect(take(bench) == nil)
        bench.receive(.gossip, from: 1, claims: [Bench.claim(2, .suspect, by: [1])])
        #expect(take(bench) == nil)
        bench.now = bench.now + PendingMemberChanges.timeout
        #expect(take(bench) == [2: .suspect])
        bench.now = bench.now + .seconds(3)
        bench.receive(.gossip, from: 1, claims: [Bench.claim(2, .down)])
        #expect(take(bench) == [2: .down])
        bench.receive(.gossip, from: 1, claims: [Bench.claim(1, .left)])
        #expect(take(bench) == [1: .left])
        bench.handle(.leaveRequested)
        #expect(take(bench) == [0: .left])
    }

    @Test("member changes: later ones replace earlier ones, of each member")
    func append() {
        func row(_ number: UInt64, _ state: Member.State) -> MemberChanges.Row {
            MemberChanges.Row(record: Bench.record(number), state: state, attributes: MemberAttributes(), roundTripClass: nil)
        }
        var changes = MemberChanges(forgotten: [Bench.record(4).actor], rows: [row(1, .alive), row(2, .alive), row(3, .alive)])
        changes.append(MemberChanges(forgotten: [Bench.record(3).actor], rows: [row(2, .down), row(4, .alive)]))
        #expect(changes.forgotten == [Bench.record(3).actor])
        #expect(changes.rows == [row(1, .alive), row(2, .down), row(4, .alive)])
    }

    @Test("round trip class: the limits are those of Corrosion's rings, and a mean near one changes nothing")
    func classes() {
        let first = [1, 6, 14, 15, 49, 50, 100, 199, 200, 5_000].map {
            RoundTripClass.next(after: RoundTripClass.unknown, mean: .milliseconds($0))
        }
        #expect(first == [0, 1, 1, 2, 2, 3, 4, 4, 5, 5])
        var present: UInt8 = 1
        for mean in [14, 15, 17, 14, 6, 5] {
            present = RoundTripClass.next(after: present, mean: .milliseconds(mean))
            #expect(present == 1)
        }
        #expect(RoundTripClass.next(after: 1, mean: .milliseconds(18)) == 2)
        #expect(RoundTripClass.next(after: 1, mean: .milliseconds(4)) == 0)
        #expect(RoundTripClass.next(after: 5, mean: .milliseconds(170)) == 5)
        #expect(RoundTripClass.next(after: 5, mean: .milliseconds(159)) == 4)
    }
}
