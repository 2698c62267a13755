// Goal: chunks take a working detour around a cut between regions, and the direct route again once it heals.
// Method: machines in a `RegionalNet`, where a long link takes 50 ms and a short one 1 ms.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct DetourTests {
    private func slowest(_ times: [Duration?]) -> Duration { times.map { $0 ?? .seconds(1_000) }.max() ?? .zero }

    /// Cuts the links from some regions to the last one.
    private func cut(_ net: RegionalNet, from regions: Set<Int>, isOneWay: Bool = false) {
        let (count, last) = (net.regions, net.regions - 1)
        net.isLost = { sent in
            let (from, to) = (sent.from % count, sent.to % count)
            return regions.contains(from) && to == last || !isOneWay && from == last && regions.contains(to)
        }
    }

    @Test("detours: a cut costs one more long link and few duplicates until it heals", arguments: [6, 30], [false, true])
    func aroundCut(members: Int, isOneWay: Bool) {
        let net = RegionalNet(members, regions: 3)
        cut(net, from: [0], isOneWay: isOneWay)
        #expect(slowest(net.write(at: 0)) <= .seconds(1))
        for _ in 0..<3 {
            #expect(slowest(net.write(at: 0)) <= .milliseconds(105))
            #expect(net.hosts.reduce(0) { $0 + $1.copies } <= 2 * members + 2)
            net.wait(.seconds(7))
        }
        net.isLost = { _ in false }
        net.write(at: 0)
        #expect(slowest(net.write(at: 0)) <= .milliseconds(55))
        #expect(net.hosts.allSatisfy { $0.machine.detours.isEmpty })
    }

    @Test("detours: regions behind the same cut are not used, and a relay that loses its own link is replaced")
    func sharedCut() {
        let net = RegionalNet(25, regions: 5) { $0.trees = 1 }
        for behind: Set<Int> in [[0, 1, 2], [0, 1, 3]] {
            cut(net, from: behind)
            for _ in 0..<2 {
                net.wait(.seconds(1))
                net.write(at: 0)
            }
            net.wait(.seconds(1))
            #expect(slowest(net.write(at: 0)) <= .milliseconds(205))
            #expect(slowest(net.write(at: 0)) <= .milliseconds(105))
        }
    }

    @Test("detours: a node that writes only large transactions finds one too")
    func bulky() {
        let net = RegionalNet(30, regions: 3)
        cut(net, from: [0])
        for _ in 0..<2 { #expect(slowest(net.write(at: 0, pieces: 5)) <= .seconds(1)) }
        #expect(slowest(net.write(at: 0, pieces: 5)) <= .milliseconds(105))
    }

    @Test("detours: one dead gateway starts no search, and its substitutes are contacted")
    func deadGateway() throws {
        let net = RegionalNet(45, regions: 3) { $0.trees = 1 }
        net.write(at: 0)
        let gateway = try #require(net.sent.first { $0.from == 0 && $0.to % 3 == 1 }).to
        net.isLost = { $0.to == gateway }
        net.write(at: 0)
        #expect(net.sent.allSatisfy { $0.bytes[Envelope.overhead] != BroadcastRecord.Kind.detourProbe.rawValue })
        net.write(at: 0)
        let substitute = try #require(net.sent.first { $0.from == 0 && $0.to % 3 == 1 }).to
        #expect(substitute != gateway && ChunkRoute.Tree(of: Sample.actor(substitute)) == .first)
        #expect(net.hosts[0].machine.contacts.isWarm(Sample.record(substitute)))
    }

    @Test("detours: a member without the feature is not probed")
    func olderRelease() {
        let net = RegionalNet(30, regions: 3)
        for host in net.hosts { for index in host.context.traits.indices { host.context.traits[index].features.remove(.detours) } }
        cut(net, from: [0])
        #expect(slowest(net.write(at: 0)) <= .seconds(1))
        #expect(net.sent.allSatisfy { $0.bytes[Envelope.overhead] != BroadcastRecord.Kind.detourProbe.rawValue })
    }

    @Test("detours: mutated probes end no node, and none travels for ever")
    func fuzz() throws {
        let net = RegionalNet(24, regions: 3)
        cut(net, from: [0])
        net.write(at: 0)
        let probes = net.sent.filter { $0.bytes[Envelope.overhead] == BroadcastRecord.Kind.detourProbe.rawValue }
        try #require(probes.count >= 4)
        var mutator = Mutator(seed: 62)
        for _ in 0..<200 {
            let probe = probes[mutator.below(probes.count)]
            let bytes = mutator.mutate(Array(probe.bytes.dropFirst(Envelope.overhead)))
            net.handle(.received(ByteReader(bytes), from: Sample.address(probe.from)), at: probe.to)
            net.run()
        }
        #expect(net.hosts.allSatisfy { $0.machine.relays.count == 0 })
    }

    @Test("acknowledgements: one that waited behind a cut barely changes the timeout, but a slower path does")
    func lateAcknowledgement() throws {
        var relays = RelayAssignments()
        relays.measured(.milliseconds(100), to: 1)
        relays.measured(.seconds(9), to: 1)
        #expect(try #require(relays.timeout(with: 1, isCold: false)) < .milliseconds(200))
        for _ in 0..<6 { relays.measured(.milliseconds(600), to: 1) }
        #expect(try #require(relays.timeout(with: 1, isCold: false)) > .milliseconds(600))
    }

    @Test("joining: only a node that knows few members reports who has contacted it")
    func contacted() {
        let net = RegionalNet(30, regions: 3, views: .init { own, _ in own != 27 })
        net.write(at: 24)
        net.handle(.peerLost(Sample.address(27)), at: 24)
        net.run()
        #expect(net.hosts[27].contacts.contains(Sample.address(24)))
        #expect(net.hosts.count { !$0.contacts.isEmpty } == 1)
    }
}
