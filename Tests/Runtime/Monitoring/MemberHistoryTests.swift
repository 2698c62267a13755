// Goal: operators learn which members are down, and since when.
// Method: a history is asked about members under a clock that stands still; its problems are compared.

import PatinaProtocol
import PatinaStore
import Synchronization
import Testing

@testable import PatinaRuntime

@Suite struct MemberHistoryTests {
    private let history = MemberHistory(
        notes: MemberDetails(cluster: 0, member: nil, hasCorrosionForms: false), wallClock: { 86_400_000_000_000 })

    private func member(_ number: UInt16, _ state: Member.State, port: UInt16? = nil) -> Member {
        let address = Address(ipv4: 0x7F00_0001, port: port ?? number)
        return Member(
            record: MemberRecord(actor: ActorID(high: 1, low: UInt64(number)), address: address, generation: 1), incarnation: 0,
            state: state, attributes: MemberAttributes(host: "host-\(number)"))
    }

    @Test("history: who is down is a problem; who has left, is suspected or was replaced is none")
    func down() {
        let members = [member(1, .alive), member(2, .left), member(3, .down), member(4, .suspect), member(5, .down, port: 1)]
        #expect(history.problems(among: members) == ["host-3 has been down since 1970-01-02T00:00:00Z: it does not respond at 127.0.0.1:3"])
    }

    @Test("history: a replaced member is no problem when its successor has left, but one that fails after another's leave is")
    func succession() {
        for (first, second, count) in [(Member.State.down, Member.State.left, 0), (.left, .down, 1)] {
            let seconds = Atomic<Int64>(1)
            var history = MemberHistory(
                notes: MemberDetails(cluster: 0, member: nil, hasCorrosionForms: false),
                wallClock: { seconds.add(1, ordering: .relaxed).newValue * 1_000_000_000 })
            let members = [member(1, first), member(2, second, port: 1)]
            for each in members {
                let row = MemberChanges.Row(record: each.record, state: each.state, attributes: each.attributes, roundTripClass: nil)
                history.show(MemberChanges(rows: [row]), member: { _ in each })
            }
            #expect(history.problems(among: members).count == count)
        }
    }

    @Test("history: of many that are down some are named, and the rest counted")
    func many() {
        let problems = history.problems(among: (1...25).map { member(UInt16($0), .down) })
        #expect(problems.count == MemberHistory.namedDownLimit + 1)
        #expect(problems.last?.hasPrefix("more members are down: 15;") == true)
    }
}
