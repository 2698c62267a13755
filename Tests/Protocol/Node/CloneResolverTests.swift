// Goal: each clone of a database is resolved once, and none hides another.
// Method: one process hears of others, call by call.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct CloneResolverTests {
    private let own = MemberRecord(actor: Sample.actor(1), address: Sample.address(1), generation: 1)
    private let life = MemberLife(startedAt: 2_000, floor: 50, homeFloor: 0)

    private func twin(at address: Int, startedAt: UInt64) -> Membership.Twin {
        Membership.Twin(
            record: MemberRecord(actor: own.actor, address: Sample.address(address), generation: 2),
            life: MemberLife(startedAt: startedAt, floor: 40, homeFloor: 40))
    }

    private func copy(startedAt: UInt64, floor: UInt64 = 40) -> FormerIdentity {
        FormerIdentity(actor: own.actor, floor: floor, startedAt: startedAt)
    }

    @Test("clone resolution: who started later leaves the identity, and each is said once")
    func once() {
        var cloneResolver = CloneResolver()
        let later = twin(at: 2, startedAt: 3_000)
        #expect(
            cloneResolver.meet(later, beside: own, life)
                == CloneResolution(step: .renumber, floor: 40, copy: 3_000, address: Sample.address(2)))
        #expect(cloneResolver.meet(later, beside: own, life) == nil)
        #expect(cloneResolver.observe(of: [copy(startedAt: 3_000)]) == [])
        #expect(cloneResolver.meet(twin(at: 3, startedAt: 1_000), beside: own, life)?.step == .giveUpIdentity)
        #expect(cloneResolver.meet(twin(at: 3, startedAt: 1_000), beside: own, life) == nil)
    }

    @Test("clone resolution: a clone does not hide another one that was started in the same millisecond")
    func sameStart() {
        var cloneResolver = CloneResolver()
        #expect(cloneResolver.observe(of: [copy(startedAt: 1_000)]).map(\.step) == [.renumber])
        #expect(cloneResolver.observe(of: [copy(startedAt: 1_000), copy(startedAt: 1_000, floor: 30)]).map(\.floor) == [30])
        #expect(cloneResolver.meet(twin(at: 3, startedAt: 1_000), beside: own, life)?.step == .giveUpIdentity)
    }
}
