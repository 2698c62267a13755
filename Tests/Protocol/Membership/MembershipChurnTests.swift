// Goal: hosts that have come and gone neither slow down recovery nor keep new members out.
// Method: one machine on the bench. Member 1 reports the arrivals and departures of the others.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct MembershipChurnTests {
    typealias Bench = MembershipBench

    /// Members 1 to `count` have been present for ten minutes.
    private func settled(_ count: UInt64, limit: Int = Limits().members) -> Bench {
        var limits = Limits()
        limits.members = limit
        let bench = Bench(limits: limits)
        bench.meet(count)
        bench.now = bench.now + .seconds(600)
        return bench
    }

    /// The members arrive, and are declared down a few seconds later.
    private func churn(_ bench: Bench, _ numbers: Range<UInt64>) {
        bench.receive(.gossip, from: 1, claims: numbers.map { Bench.claim($0, .suspect, by: [1]) })
        bench.now = bench.now + .seconds(10)
        bench.receive(.gossip, from: 1, claims: numbers.map { Bench.claim($0, .down) })
    }

    @Test("churn: long-lived members are tried and persisted first, whether the others went before or after them", arguments: [3, 40])
    func reconnection(present: UInt64) {
        let bench = settled(present)
        churn(bench, 100..<250)
        bench.bury(2, 3)
        churn(bench, 250..<400)
        let wanted = [Bench.record(2), Bench.record(3)]
        let rounds = (0..<60).map { _ in bench.fire(.announce(life: 1), after: .seconds(5)).packets.map(\.address) }
        #expect(rounds.allSatisfy { $0.count <= (present == 3 ? 3 : 1) })
        #expect(rounds.count { $0.contains(where: wanted.map(\.address).contains) } >= (present == 3 ? 20 : 4))
        let absent = bench.machine.absent(forListOf: 128, now: bench.now)
        #expect(absent.count == 16 && Set(absent.prefix(2)) == Set(wanted))
        let list = bench.receive(.announce, from: 1).packets.flatMap(\.packet.claims)
        #expect(list.count { $0.state == .down } == Membership.listedDeparturesLimit)
    }

    @Test("churn: the oldest departure makes room, except for a member that may be behind a partition")
    func room() {
        let bench = settled(2, limit: 8)
        bench.bury(2)
        for number: UInt64 in 10..<15 { churn(bench, number..<number + 1) }
        #expect(bench.machine.all.count == 8)
        let outputs = bench.receive(.gossip, from: 1, claims: [Bench.claim(20, .alive), Bench.claim(10, .down), Bench.claim(21, .alive)])
        #expect(!outputs.contains(.measure(.dropped(.members))))
        #expect(bench.machine.all.map(\.record.actor.high) == [0, 1, 2, 12, 13, 14, 20, 21])
        #expect(bench.machine.alive.map(\.actor.high) == [0, 1, 20, 21])
    }

    @Test("churn: a recent departure makes room only for a sender, so a late claim cannot revive it")
    func noResurrection() {
        let bench = settled(1, limit: 4)
        bench.receive(.gossip, from: 1, claims: [Bench.claim(10, .alive), Bench.claim(11, .alive)])
        for number: UInt64 in [10, 11] {
            bench.now = bench.now + .seconds(1)
            bench.receive(.gossip, from: 1, claims: [Bench.claim(number, .left)])
        }
        bench.receive(.gossip, from: 20)
        #expect(bench.state(of: 20) == .alive && bench.state(of: 10) == nil)
        #expect(bench.receive(.gossip, from: 1, claims: [Bench.claim(10, .alive)]).contains(.measure(.dropped(.members))))
        bench.now = bench.now + .seconds(20)
        bench.receive(.gossip, from: 1, claims: [Bench.claim(21, .alive)])
        #expect(bench.machine.all.map(\.record.actor.high) == [0, 1, 20, 21])
    }

    @Test("churn: a restarted node tries a quarter of its persisted members at a time")
    func persisted() {
        let bench = Bench(known: (1...20).map { Bench.record($0) })
        #expect(bench.handle(.started).packets.count == 5)
    }

    @Test("join: until a list arrives, a node announces itself to the first members that contact it")
    func contacts() {
        func announcements(_ bench: Bench, _ numbers: [UInt64]) -> [Address] {
            var outputs: [Membership.Output] = []
            for number in numbers { bench.machine.join(through: Bench.record(number).address, into: &outputs) }
            return outputs.packets.map(\.address)
        }
        let (waiting, joined) = (Bench(), Bench())
        waiting.handle(.started)
        #expect(announcements(waiting, [0, 1, 1, 2, 3, 4]) == (1...3).map { Bench.record($0).address })
        joined.handle(.started)
        joined.receive(.list(wantsAnswer: false), from: 1, reliably: true)
        #expect(announcements(joined, [2]).isEmpty)
    }

    @Test("probes: one helper is in a third region, which a cut between the other two does not affect")
    func thirdRegion() throws {
        let bench = Bench(attributes: MemberAttributes(region: "ams"))
        bench.handle(.started)
        for number: UInt64 in 1...20 {
            bench.receive(.gossip, from: number, attributes: MemberAttributes(region: number == 7 ? "iad" : "sjc"))
        }
        for _ in 0..<10 {
            let (target, sequence, _) = try bench.probe()
            let asked = bench.fire(.probeTimeout(sequence: sequence), after: .milliseconds(1)).packets.map(\.address)
            #expect(asked.contains(Bench.record(7).address))
            bench.receive(.acknowledgement(sequence: sequence, subject: Bench.record(target).actor, digest: .zero), from: target)
        }
    }

    @Test("generations: one that a node takes while it runs is persisted at once, even behind a write in progress")
    func raisedGeneration() throws {
        var node = Node(configuration: Sample.configuration(0), ledger: VersionLedger(), members: [])
        func saved(on event: Event) -> (generation: UInt64?, token: StoreToken)? {
            var effects = Effects()
            node.handle(event, now: .zero, into: &effects)
            for case .store(.saveMembers(let members), let token) in effects.items { return (members.first?.generation, token) }
            return nil
        }
        #expect(saved(on: .started) == nil)
        let first = try #require(saved(on: .commanded(.rejoin)))
        #expect(saved(on: .commanded(.rejoin)) == nil)
        let second = try #require(saved(on: .stored(first.token, .savedMembers)))
        #expect([first.generation, second.generation] == [2, 3])
        #expect(saved(on: .stored(second.token, .savedMembers)) == nil)
    }
}
