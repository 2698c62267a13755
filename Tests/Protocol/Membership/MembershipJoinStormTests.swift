// Goal: large clusters pay for what differs, and for each arrival once, without leaving any member out.
// Method: clusters of some dozen nodes, which is above `Membership.smallCluster`, and one machine on the bench.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct MembershipJoinStormTests {
    typealias Bench = MembershipBench

    private static let packing = MemberAttributes(region: "ams", features: .packedLists)

    private func cluster(_ nodes: Int, seed: UInt64) -> MembershipCluster {
        let cluster = MembershipCluster(seed: seed)
        cluster.attributes = { _ in Self.packing }
        var random = Random(seed: seed)
        for _ in 0..<nodes { cluster.start(bootstrap: (0..<3).map { _ in MembershipCluster.address(random.below(nodes)) }) }
        return cluster
    }

    /// A machine that knows so many members, all of them with packed lists.
    private func bench(_ own: UInt64 = 0, knowing numbers: some Sequence<UInt64>) -> MembershipBench {
        let bench = MembershipBench()
        bench.machine = Membership(
            configuration: .init(), identity: Bench.record(own), attributes: Self.packing, cluster: 1, bootstrap: [], known: [],
            limits: .init(), random: Random(seed: own))
        bench.handle(.started)
        bench.receive(.list(wantsAnswer: false), from: 2, claims: numbers.map { alive($0) })
        return bench
    }

    private func alive(_ number: UInt64, generation: UInt64 = 1) -> MemberClaim {
        var claim = Bench.claim(number, .alive, generation: generation)
        claim.attributes = Self.packing.bytes[...]
        return claim
    }

    /// Carries packets to and fro between some machines until they have no more to say. Returns their bytes.
    private func talk(_ benches: [MembershipBench], after first: [Membership.Output]) -> Int {
        var (queue, bytes) = (first.packets[...], 0)
        while let sent = queue.popFirst(), bytes < 100_000 {
            guard let bench = benches.first(where: { $0.machine.identity.record.address == sent.address }) else { continue }
            bytes += sent.packet.encoded.count
            queue += bench.handle(.messageReceived(sent.packet.encoded[...], from: bench.source)).packets
        }
        return bytes
    }

    @Test(
        "join storm: members that fall behind together, or catch up, are none (incarnations one after the other, a join storm)",
        arguments: [([1], true), ([Pace.step, Pace.step + 1], false)] as [([UInt64], Bool)])
    func pace(incarnations: [UInt64], isJoinStorm: Bool) {
        let bench = bench(knowing: 1...40)
        bench.machine.joinStorm.isOn = false
        for incarnation in incarnations {
            bench.now = bench.now + .seconds(60)
            bench.receive(.gossip, from: 2, claims: (10...30).map { Bench.claim($0, .alive, incarnation: incarnation) })
            #expect(bench.machine.joinStorm.isOn == isJoinStorm)
        }
    }

    @Test("long lists: a comparison brings each side what it lacks and little else (400 members)")
    func difference() {
        let (first, second) = (bench(0, knowing: 1...400), bench(1, knowing: [0] + Array(2...399) + [401]))
        second.receive(.gossip, from: 2, claims: [alive(7, generation: 2), Bench.claim(8, .left)])
        let bytes = talk([first, second], after: first.receive(.compare(.zero, attributes: .zero), from: 1, reliably: true))
        #expect(first.machine.alive == second.machine.alive)
        #expect(first.machine.attributesView == second.machine.attributesView)
        #expect(first.machine.alive.count == 401)
        #expect(first.state(of: 8) == .left)
        #expect(bytes < 1_000)
    }

    @Test("long lists: a member of an earlier build is sent the whole list")
    func earlierBuild() {
        let bench = bench(knowing: 1...40)
        let answers = bench.receive(.announce, from: 50).packets
        #expect(answers.map(\.packet.claims.count) == [41])
        #expect(bench.receive(.announce, from: 40, attributes: Self.packing).packets.map(\.packet.body) == [.offer(isJoinStorm: false)])
        // It was put back with its database, and has the generation of the later build.
        #expect(bench.receive(.announce, from: 40).packets.map(\.packet.claims.count) == [41])
    }

    @Test("long lists: of many that are said to be down a few are asked, and others hear only of those that stay silent")
    func doubts() {
        let bench = bench(knowing: 1...100)
        let sent = bench.receive(.entries(.init()), from: 1, claims: (2...100).map { Bench.claim($0, .down) }, reliably: true).packets
        #expect(sent.count == Membership.questionedLimit)
        #expect(sent.allSatisfy { $0.packet.claims.map(\.record.address) == [$0.address] && $0.packet.claims[0].state == .suspect })
        #expect(bench.machine.updates.isEmpty)
        bench.receive(.gossip, from: 2, incarnation: 1)
        bench.fire(.suspicion(Bench.record(2).actor), after: .seconds(5))
        bench.fire(.suspicion(Bench.record(3).actor), after: .zero)
        #expect([bench.state(of: 2), bench.state(of: 3)] == [.alive, .suspect])
        #expect(!bench.machine.updates.isEmpty)
        bench.fire(.suspicion(Bench.record(3).actor), after: .seconds(5))
        #expect(bench.state(of: 3) == .down)
    }

    @Test("join storm: who is named a parent that does not answer asks the one who named it")
    func silentParent() {
        let bench = bench(9, knowing: [2])
        let asked = bench.receive(.offer(isJoinStorm: false), from: 2, claims: [alive(1)]).packets
        #expect(asked.map(\.address) == [Bench.record(1).address])
        let later = bench.fire(.gossip(life: bench.machine.life), after: JoinStorm.linkTimeout).packets
        #expect(later.filter(\.reliably).map(\.address) == [Bench.record(2).address])
    }

    @Test("join storm: a member of an earlier build ends it, and gossip makes up for what that member did not relay")
    func abandoned() {
        let bench = bench(knowing: 1...40)
        #expect(bench.machine.joinStorm.isOn)
        #expect(bench.machine.updates.isEmpty)
        var former = Bench.claim(41, .alive)
        former.attributes = MemberAttributes(region: "ams").bytes[...]
        bench.receive(.gossip, from: 1, claims: [former])
        #expect(!bench.machine.joinStorm.isOn)
        #expect(bench.machine.updates.count == 42)
    }

    @Test("join storm: a cluster forms for a few kilobytes a node, and a later one is gossiped of (60 nodes)")
    func forming() throws {
        let cluster = cluster(60, seed: 1)
        _ = try #require(cluster.run(limit: .seconds(3)) { $0.agree(on: 0..<60) })
        cluster.run(for: .seconds(5))
        #expect(cluster.bytes < 60 * 6_000)
        #expect(cluster.peers.allSatisfy { !$0.machine.joinStorm.isOn })
        cluster.start()
        _ = try #require(cluster.run(limit: .seconds(1)) { $0.agree(on: 0...60) })
        #expect(cluster.peers.count(where: { $0.machine.joinStorm.isOn }) == 1)
    }

    @Test("join storm: nodes that die in it cut no member off for long (40 nodes, then 20 more)")
    func brokenLinks() throws {
        let cluster = cluster(40, seed: 2)
        _ = try #require(cluster.run(limit: .seconds(3)) { $0.agree(on: 0..<40) })
        let dead = (0..<40).sorted { cluster.actor($0) < cluster.actor($1) }.prefix(3)
        for node in dead { cluster.crash(node) }
        let living = (0..<60).filter { !dead.contains($0) }
        for _ in 0..<20 { cluster.start(bootstrap: [MembershipCluster.address(living[0])]) }
        _ = try #require(cluster.run(limit: .seconds(12)) { $0.agree(on: living) })
    }

    @Test("suspicion: in a large cluster who hears of it from its first accuser probes the suspect too", arguments: [1, 3] as [UInt64])
    func secondOpinion(accuser: UInt64) throws {
        let bench = bench(knowing: 1...130)
        bench.receive(.gossip, from: 1, claims: [Bench.claim(5, .suspect, by: [accuser])])
        let pinged = try bench.probe().outputs.packets.filter { !$0.reliably }.map(\.address)
        #expect(pinged.contains(Bench.record(5).address) == (accuser == 1))
    }
}
