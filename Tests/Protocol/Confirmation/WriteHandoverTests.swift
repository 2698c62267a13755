// Goal: a stopping node waits exactly as long as its versions are reaching a permanent member, and names those that have not.
// Method: the machine alone, with a ledger and given times. graceful-stop.toml and stop-after-a-burst.toml in
// scenarios/networks cover whole nodes.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct WriteHandoverTests {
    private static func versions(_ own: ClosedRange<UInt64>, relayed: ClosedRange<UInt64>? = nil) -> VersionSets {
        var sets = VersionSets()
        sets.insert(IntervalSet(own), of: Sample.actor(0))
        if let relayed { sets.insert(IntervalSet(relayed), of: Sample.actor(9)) }
        return sets
    }

    private struct Bench {
        var machine = WriteHandover(configuration: Sample.configuration(0))
        var ledger = VersionLedger()
        var effects = Effects()
        var members = (1...5).map {
            Member(record: Sample.record($0), incarnation: 0, state: .alive, attributes: MemberAttributes(host: "h", features: .positions))
        }

        init(relayed: ClosedRange<UInt64>? = nil, timeout: Int64 = 60, pushedBytes: Int = 0, copies: Int = 1, isPushing: Bool = true) {
            ledger.apply(.completed(Sample.actor(0), versions: 1...5))
            if let relayed { ledger.apply(.completed(Sample.actor(9), versions: relayed)) }
            machine.wrote(bytes: pushedBytes, copies: copies, now: .zero)
            machine.begin(ledger.completeVersions, timeout: .seconds(timeout), isPushing: isPushing, now: .zero)
        }

        mutating func at(_ seconds: Int64, hasPeers: Bool = true) -> HandoverOutcome? {
            let members = members
            return machine.advance(ledger: ledger, hasPeers: hasPeers, members: { members }, now: .zero + .seconds(seconds), into: &effects)
        }

        mutating func answer(_ versions: VersionSets, by peer: Int = 1, isLeaving: Bool = false, number: UInt64? = nil) {
            let answer = PositionAnswer(
                member: Sample.actor(peer), number: number ?? machine.questionNumber, versions: versions, isLeaving: isLeaving)
            machine.heard(answer, from: Sample.record(peer), now: .zero)
        }

        var asked: [Address] { effects.items.compactMap { if case .sendMessage(let address, _) = $0 { address } else { nil } } }
    }

    @Test("handover: members are asked in turn until they have every version, whoever wrote it")
    func complete() {
        var bench = Bench(relayed: 1...2)
        let waiting = [bench.at(0), bench.at(1)]
        #expect(waiting == [nil, nil] && bench.asked == [1, 2, 3, 4, 5, 1].map(Sample.address))
        bench.answer(Self.versions(1...5), by: 2)
        #expect(bench.at(1) == nil)
        bench.answer(Self.versions(1...1, relayed: 1...2), by: 3)
        #expect(bench.at(1) == HandoverOutcome(reason: .complete, unconfirmed: VersionSets()))
        #expect(!bench.machine.isWaiting)
    }

    @Test("handover: it ends without a peer, without progress, and at the timeout, and names the unconfirmed versions")
    func incomplete() {
        var (alone, stalled, slow, pushing) = (Bench(), Bench(), Bench(timeout: 8), Bench(pushedBytes: 320_000))
        #expect(alone.at(0, hasPeers: false) == HandoverOutcome(reason: .noPeer, unconfirmed: Self.versions(1...5)))

        _ = stalled.at(0)
        stalled.answer(Self.versions(1...4))
        var outcomes = [stalled.at(2), stalled.at(4), stalled.at(5)]
        #expect(outcomes == [nil, nil, HandoverOutcome(reason: .stalled, unconfirmed: Self.versions(5...5))])

        slow.machine.served(at: .zero + .seconds(6))
        outcomes = [slow.at(7), slow.at(8)]
        #expect(outcomes.map { $0?.reason } == [nil, .timedOut])

        outcomes = [pushing.at(13), pushing.at(14)]
        #expect(outcomes.map { $0?.reason } == [nil, .stalled])
    }

    @Test("handover: small writes count as progress while their copies may be leaving, and offered ones only when they are pulled")
    func backlog() {
        var (small, offered) = (Bench(pushedBytes: 80_000, copies: 4, isPushing: false), Bench(pushedBytes: 320_000, isPushing: false))
        let outcomes = [small.at(13), small.at(14), offered.at(3)]
        #expect(outcomes.map { $0?.reason } == [nil, .stalled, .stalled])

        // A sync response that began before the stop.
        offered.machine.served(bytes: 320_000, at: .zero)
        offered.machine.begin(Self.versions(1...5), timeout: .seconds(60), isPushing: false, now: .zero + .seconds(4))
        let later = [offered.at(13), offered.at(14)]
        #expect(later.map { $0?.reason } == [nil, .stalled])
    }

    @Test("handover: a version that is committed meanwhile is handed over too")
    func lateCommit() {
        var bench = Bench()
        _ = bench.at(0)
        bench.ledger.apply(.completed(Sample.actor(0), versions: 6...6))
        bench.answer(Self.versions(1...5))
        let outcomes = [bench.at(0), bench.at(3)]
        #expect(outcomes == [nil, HandoverOutcome(reason: .stalled, unconfirmed: Self.versions(6...6))])
    }

    @Test("handover: a leaving member counts only if all members have the versions, and an answer to another question does not count")
    func leaving() {
        var bench = Bench()
        bench.answer(Self.versions(1...5), by: 5, number: 1)
        for peer in 1...4 { bench.answer(Self.versions(1...5), by: peer, isLeaving: true) }
        var all = bench
        #expect(bench.at(3)?.unconfirmed == Self.versions(1...5))
        all.answer(Self.versions(1...5), by: 5, isLeaving: true)
        var beside = all
        #expect(all.at(0)?.reason == .complete)
        beside.machine.begin(Self.versions(1...5), timeout: .seconds(60), isPushing: false, hasUnlistedHosts: true, now: .zero)
        #expect(beside.at(3) == HandoverOutcome(reason: .noPeer, unconfirmed: Self.versions(1...5)))
    }

    @Test("handover: a member's versions stop counting when it restarts, fails or is removed")
    func formerHolders() {
        func isComplete(after change: (inout Bench) -> Void) -> Bool {
            var bench = Bench()
            bench.answer(Self.versions(1...5))
            change(&bench)
            return bench.at(3)?.reason == .complete
        }
        #expect(isComplete { _ in })
        #expect(!isComplete { $0.members[0].record.generation += 1 })
        #expect(!isComplete { $0.members[0].state = .down })
        #expect(!isComplete { $0.members.removeFirst() })
    }

    @Test("handover: an equal digest counts only for a release that cannot tell its position", arguments: [true, false])
    func digests(tellsPosition: Bool) {
        var bench = Bench()
        bench.machine.agrees(Sample.record(1), with: bench.ledger, tellsPosition: tellsPosition, now: .zero)
        #expect(bench.at(0)?.reason == (tellsPosition ? nil : .complete))
    }
}
