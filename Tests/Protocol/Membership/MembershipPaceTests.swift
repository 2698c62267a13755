import Testing

@testable import PatinaCore
@testable import PatinaProtocol

/// Slow members of a large cluster: how one says that it is behind, what it is spared, and what it does about that.
@Suite struct MembershipPaceTests {
    typealias Bench = MembershipBench

    /// A node among 40 others whose rounds of gossip come so much too late.
    private func bench(lateBy delays: [Int] = [], members: UInt64 = 40) -> Bench {
        let bench = Bench()
        bench.meet(members)
        bench.machine.isIntroducing = false
        bench.machine.updates.removeAll()
        bench.machine.pace = Pace()
        bench.receive(.gossip, from: members, incarnation: 1)
        for delay in delays {
            bench.now = max(bench.now, bench.machine.pace.gossipDue)
            bench.fire(.gossip(life: bench.machine.life), after: .milliseconds(delay))
        }
        return bench
    }

    @Test(
        "pace: two late rounds in a row are being behind; a standstill is not, and nothing is in a small cluster (delays, members, behind)",
        arguments: [([300, 300], 40, true), ([9_000, 0, 300], 40, false), ([300, 300], 10, false)] as [([Int], UInt64, Bool)])
    func behind(delays: [Int], members: UInt64, isBehind: Bool) {
        let bench = bench(lateBy: delays, members: members)
        #expect(bench.machine.identity.incarnation == (isBehind ? Pace.step : 0))
        #expect(bench.machine.updates.contains(MemberTable.own) == isBehind)
    }

    @Test("pace: an objection says it again, and punctual periods end it")
    func ending() throws {
        let bench = bench(lateBy: [300, 300])
        bench.receive(.gossip, from: 1, claims: [Bench.claim(0, .suspect, incarnation: Pace.step, by: [1])])
        bench.machine.prober.periodEnd = bench.now
        for _ in 0..<Pace.strainLimit {
            #expect(bench.machine.identity.incarnation == 2 * Pace.step)
            let (target, sequence, _) = try bench.probe()
            bench.receive(.acknowledgement(sequence: sequence, subject: Bench.record(target).actor, digest: .zero), from: target)
        }
        #expect(bench.machine.identity.incarnation == 2 * Pace.step + 1)
    }

    @Test(
        "pace: who is behind is drawn rarely, and as often as any where all are (members that are behind)", arguments: [1, 40] as [UInt64])
    func spared(behind: UInt64) {
        let bench = bench()
        for number in 1...behind { bench.receive(.gossip, from: number, incarnation: Pace.step) }
        let drawn = (0..<8_000).count { _ in bench.machine.pick(1) == [Bench.record(1)] }
        #expect((behind == 1 ? 5...80 : 140...260).contains(drawn))
    }

    @Test("pace: who is behind asks a suspect before it declares it down (it has objected)", arguments: [true, false])
    func asking(hasObjected: Bool) throws {
        let bench = bench(lateBy: [300, 300])
        let all = Membership.Timer.suspicion(Bench.record(0).actor)
        let heard = bench.receive(.gossip, from: 1, claims: [Bench.claim(2, .suspect, by: [3, 4, 5, 6])])
        bench.now = try #require(heard.time(of: all))
        let outputs = bench.fire(all, after: .zero)
        #expect(outputs.packets.map(\.address) == [Bench.record(2).address] && bench.state(of: 2) == .suspect)
        if hasObjected {
            bench.receive(.acknowledgement(sequence: 1, subject: Bench.record(2).actor, digest: .zero), from: 2, incarnation: 1)
        }
        bench.now = try #require(outputs.time(of: all))
        bench.fire(all, after: .zero)
        #expect(bench.state(of: 2) == (hasObjected ? .alive : .down))
    }

    @Test("pace: a probe whose other ways had no time makes no suspect (milliseconds until its timer)", arguments: [500, 900])
    func lateProbe(wait: Int) throws {
        let bench = bench()
        bench.machine.prober.periodEnd = bench.now
        let (target, sequence, _) = try bench.probe()
        bench.fire(.probeTimeout(sequence: sequence), after: .milliseconds(wait))
        _ = try bench.probe()
        #expect(bench.state(of: target) == (wait == 500 ? .suspect : .alive))
    }

    @Test(
        "damping: among very many members that keep refuting, two probes must fail (members, refutations, seconds since, probes)",
        arguments: [(600, 3, 0, 2), (600, 2, 0, 1), (600, 30, 500, 2), (600, 30, 600, 1), (400, 3, 0, 1)] as [(UInt64, UInt64, Int, Int)])
    func wariness(members: UInt64, objections: UInt64, seconds: Int, probes: Int) throws {
        let bench = Bench()
        bench.handle(.started)
        bench.receive(.list(wantsAnswer: false), from: 1, claims: (2...members).map { Bench.claim($0, .alive) })
        bench.receive(.gossip, from: 1, claims: (2..<2 + objections).map { Bench.claim($0, .suspect, by: [1]) })
        bench.receive(.gossip, from: 1, claims: (2..<2 + objections).map { Bench.claim($0, .alive, incarnation: 1) })
        bench.machine.prober.periodEnd = bench.now + .seconds(seconds)
        let target = try bench.probe().target
        for _ in 0..<probes {
            #expect(bench.state(of: target) == .alive)
            _ = try bench.probe()
        }
        #expect(bench.state(of: target) == .suspect)
    }

    @Test(
        "claims: in a large cluster, claims from before the sender's last refutation accuse no other member", arguments: [0, 1] as [UInt64])
    func stale(incarnation: UInt64) {
        let bench = bench()
        let claims = [Bench.claim(2, .suspect, by: [40]), Bench.claim(0, .suspect, by: [40])]
        bench.receive(.gossip, from: 40, incarnation: incarnation, claims: claims)
        #expect(bench.state(of: 2) == (incarnation == 0 ? .alive : .suspect))
        #expect(bench.machine.identity.incarnation == 1)
    }

    @Test("announcements: a large cluster calls a silent bootstrap address ever more seldom, and a new one at once")
    func searches() {
        let bench = bench()
        func calls(to number: UInt64, beside present: UInt64 = 0, in periods: Int) -> Int {
            let address = Bench.record(number).address
            bench.handle(.bootstrapResolved([address] + (0..<present).map { Bench.record($0 + 1).address }))
            return (0..<periods).count { _ in
                bench.fire(.announce(life: bench.machine.announceTimerID), after: .seconds(8)).packets.contains { $0.address == address }
            }
        }
        // That of a member costs no tries.
        #expect(calls(to: 900, beside: 19, in: 100) > 0 && bench.machine.discovery.searches < 20)
        #expect(calls(to: 902, in: 8) == 8)
        #expect((20...100).contains(calls(to: 902, in: 200)))
        #expect(calls(to: 901, in: 8) == 8)
    }

    @Test("suspicion: in a large cluster one timer serves all, and each ends at its own time")
    func oneTimer() throws {
        let bench = bench()
        let (all, start) = (Membership.Timer.suspicion(Bench.record(0).actor), bench.now)
        var outputs = bench.receive(.gossip, from: 1, claims: (2...9).map { Bench.claim($0, .suspect, by: [1]) })
        outputs += bench.receive(.gossip, from: 1, claims: [Bench.claim(2, .suspect, by: [1, 20, 21, 22])])
        #expect(outputs.count { if case .schedule(.suspicion, _) = $0 { true } else { false } } == 1)
        for (time, down) in [(2_500, 1), (5_000, 8)] {
            bench.now = try #require(outputs.time(of: all))
            outputs = bench.fire(all, after: .zero)
            #expect(bench.now - start == .milliseconds(time))
            #expect((2...9).count { bench.state(of: $0) == .down } == down)
        }
        #expect(outputs.time(of: all) == nil)
    }
}
