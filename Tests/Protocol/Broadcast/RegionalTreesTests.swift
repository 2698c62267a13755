// Goal: the regional trees reach every member over one long link, once per tree, even if some members are dead, cut off or unknown.
// Method: machines in a `RegionalNet`, where a long link takes 50 ms and a short one 1 ms.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct RegionalTreesTests {
    private func slowest(_ times: [Duration?]) -> Duration? { times.contains(nil) ? nil : times.compactMap { $0 }.max() }

    @Test("regional trees: a chunk crosses one long link, and each member gets one copy for each tree", arguments: [1, 2])
    func copies(trees: Int) throws {
        let net = RegionalNet(75, regions: 3) { $0.trees = trees }
        for origin in [0, 31, 74] {
            #expect(try #require(slowest(net.write(at: origin))) <= .milliseconds(54))
            #expect(net.hosts.indices.allSatisfy { net.hosts[$0].copies == (origin == $0 ? trees - 1 : trees) })
            #expect(net.measured.contains(.announced(chunks: 1)) == (trees == 1))
        }
    }

    @Test("regional trees: the ring tree takes several long links")
    func baseline() throws {
        let net = RegionalNet(75, regions: 3) { $0.shape = .ring }
        #expect(try #require(slowest(net.write(at: 0))) >= .milliseconds(150))
    }

    @Test("regional trees: except in the origin's own part, no member relays chunks in both trees")
    func disjoint() {
        let net = RegionalNet(96, regions: 2) { $0.fanout = 6 }
        net.write(at: 4)
        let inner = [ChunkRoute.Tree.first, .second].map { tree in
            Set(net.sent.filter { $0.head?.route.tree == tree && $0.head?.ticket != nil }.map(\.to))
        }
        #expect(inner[0].count > 6 && inner[1].count > 6)
        #expect(inner[0].isDisjoint(with: inner[1]))
    }

    @Test("regional trees: every relay assignment across regions goes to a member that was greeted before")
    func greeted() {
        let net = RegionalNet(45, regions: 3)
        let greetings = Set(net.sent.map { [$0.from, $0.to] })
        net.write(at: 7)
        let long = net.sent.filter { $0.head != nil && $0.from % 3 != $0.to % 3 }
        #expect(long.count == 4)
        #expect(long.allSatisfy { greetings.contains([$0.from, $0.to]) })
    }

    @Test("regional trees: what a dead member was to pass on goes another way after a round trip, and the next write avoids it")
    func dead() throws {
        let net = RegionalNet(45, regions: 3) { $0.trees = 1 }
        net.write(at: 0)
        let gateway = try #require(net.sent.first { $0.from == 0 && $0.to % 3 == 1 }).to
        net.isLost = { $0.to == gateway }
        let repaired = net.write(at: 0).compactMap { $0 }
        #expect(repaired.count == 43)
        #expect((.milliseconds(150) ... .milliseconds(230)).contains(try #require(repaired.max())))
        net.write(at: 0)
        #expect(!net.sent.contains { $0.from == 0 && $0.to == gateway })
    }

    @Test("regional trees: a region to which the origin has no link is reached by way of a neighbour")
    func detour() {
        let net = RegionalNet(30, regions: 3) { $0.trees = 1 }
        net.isLost = { $0.from == 0 && $0.to % 3 == 2 }
        #expect(slowest(net.write(at: 0)) != nil)
    }

    @Test("regional trees: when a whole region is dead, the attempts end")
    func givenUp() {
        let net = RegionalNet(30, regions: 3)
        net.isLost = { $0.to % 3 == 2 }
        #expect(net.write(at: 0).count { $0 != nil } == 19)
        #expect(net.sent.count { $0.to % 3 == 2 && $0.head?.count ?? 0 > 0 } <= 16)
        #expect(net.measured.contains(.leftToSync(chunks: 1)))
    }

    @Test("regional trees: differing member lists cause no duplicates, and a member that its neighbours know is reached")
    func views() {
        // Every fifth member has just come, and other regions have not heard of it.
        let net = RegionalNet(75, regions: 3, views: .init { $1 % 5 != 4 || $0 % 3 == $1 % 3 }) { $0.trees = 1 }
        #expect(slowest(net.write(at: 0)) != nil)
        #expect(net.hosts.allSatisfy { $0.copies <= 1 })
    }

    @Test("regional trees: a member that only its neighbour knows gets an announcement, and requests the chunk")
    func unknown() throws {
        // Of the ten in region 0, the one half-way round from 3 is 21.
        let net = RegionalNet(30, regions: 3, views: .init { $1 != 21 || $0 == 3 })
        net.membersChanged(at: 3)
        #expect(try #require(slowest(net.write(at: 1))) <= .milliseconds(130))
        #expect(net.measured.contains(.graftSent(chunks: 1)))
    }

    @Test("regional trees: a leaf whose connection broke gets announcements of what it missed")
    func peerLost() throws {
        let net = RegionalNet(30, regions: 3)
        net.isLost = { $0.to == 27 }
        #expect(slowest(net.write(at: 24)) == nil)
        net.isLost = { _ in false }
        // Not by one of another region, whose leaf it never is.
        let before = net.sent.count
        net.handle(.peerLost(Sample.address(27)), at: 25)
        #expect(net.sent[before...].allSatisfy { $0.head != nil }, "it may greet, and announces nothing")
        net.handle(.peerLost(Sample.address(27)), at: 24)
        net.run()
        #expect(net.hosts[27].arrivals.count == 1)
    }

    @Test("regional trees: an older release whose connection broke gets announcements of what it missed, wherever it is")
    func formerLost() throws {
        let net = RegionalNet(30, regions: 3, older: [28])
        net.isLost = { $0.to == 28 }
        #expect(slowest(net.write(at: 24)) == nil)
        net.isLost = { _ in false }
        net.handle(.peerLost(Sample.address(28)), at: 24)
        net.run()
        #expect(net.hosts[28].arrivals.count == 1)
    }

    @Test("regional trees: a member that is alone in its region gets announcements of what its broken connection lost", arguments: [0, 1])
    func lonerLost(teller: Int) throws {
        let net = RegionalNet(20, regions: 20) { $0.trees = 1 }
        net.isLost = { $0.to == 7 }
        let start = net.now
        net.handle(.committed([Sample.chunk(0, 1)]), at: 0)
        net.run(until: start + .milliseconds(60))
        net.isLost = { _ in false }
        let before = net.sent.count
        net.handle(.peerLost(Sample.address(7)), at: teller)
        #expect(net.sent[before...].contains { $0.to == 7 && $0.head == nil } == (teller == 0), "by the one that has sent to it")
    }

    @Test("regional trees: beside older releases no member gets a chunk later than in the ring tree", arguments: [0, 1, 20])
    func mixed(origin: Int) throws {
        let before = RegionalNet(45, regions: 3) { $0.shape = .ring }.write(at: origin)
        let net = RegionalNet(45, regions: 3, older: [1, 2, 9, 30, 44])
        for (mixed, older) in zip(net.write(at: origin), before) { #expect(try #require(mixed) <= #require(older)) }
        #expect(!net.sent.contains { $0.head != nil && [1, 2, 9, 30, 44].contains($0.to) })
    }

    @Test("regional trees: many writes at a time travel together, 10 ms later at most")
    func batches() throws {
        let net = RegionalNet(30, regions: 3)
        net.write(at: 0)
        let single = net.sent.count
        #expect(try #require(slowest(net.write(at: 0, versions: 100))) <= .milliseconds(64))
        #expect(net.sent.count <= 5 * single)
        #expect(net.hosts.dropFirst().allSatisfy { $0.arrivals.count == 101 })
    }

    @Test("regional trees: many small writes of many members meet on their way, large ones do not", arguments: [10, 3_000])
    func gathering(bytes: Int) {
        let net = RegionalNet(40, regions: 1)
        net.writeInTurn(versions: 300, bytes: bytes)
        #expect(net.hosts.allSatisfy { $0.arrivals.count == 300 })
        #expect(net.sent.contains { $0.head?.count ?? 0 >= 8 } == (bytes == 10))
    }

    @Test("regional trees: when members at which writes meet are dead, one tree still reaches all others")
    func deadGatherers() {
        let net = RegionalNet(40, regions: 1) { $0.trees = 1 }
        let dead = Set(0..<3)
        net.isLost = { dead.contains($0.to) }
        net.writeInTurn(versions: 300, bytes: 10, silent: dead)
        #expect(net.hosts.dropFirst(3).allSatisfy { $0.arrivals.count == 300 })
        #expect(net.sent.contains { $0.head?.count ?? 0 >= 8 })
    }

    @Test("regional trees: while writes meet, chunks are kept briefly, but not by who waits for a repair", arguments: [false, true])
    func keptForRepairs(isCut: Bool) {
        let net = RegionalNet(40, regions: 2)
        net.isLost = { isCut && $0.from == 0 && $0.to % 2 == 1 }
        net.writeInTurn(versions: 850, bytes: 10)
        let isKept = net.hosts[0].machine.cache.contains(Sample.id(0, 1))
        #expect(isKept == isCut)
    }

    @Test("regional trees: a node that leaves keeps nothing back for a batch")
    func leaving() {
        let net = RegionalNet(30, regions: 3)
        for version in UInt64(1)...9 { net.handle(.committed([Sample.chunk(0, version)]), at: 0) }
        #expect(net.hosts[0].machine.batches.count == 5)
        net.handle(.leaving, at: 0)
        net.handle(.committed([Sample.chunk(0, 10)]), at: 0)
        #expect(net.hosts[0].machine.batches.count == 0)
    }

    @Test("regional trees: a repeated relay assignment is acknowledged, and not carried out again")
    func repeated() throws {
        let net = RegionalNet(30, regions: 3)
        net.write(at: 0)
        let assignment = try #require(net.sent.first { $0.head?.route.assignment == .world })
        let before = net.sent.count
        net.handle(.received(ByteReader(assignment.bytes.dropFirst(Envelope.overhead)), from: Sample.address(0)), at: assignment.to)
        net.run()
        #expect(net.sent[before...].map(\.to) == [0])
    }

    @Test("regional trees: a node does not start with the generation that its last process took for a found region")
    func generation() {
        var saved = Sample.members(20)
        saved[0].generation = 2
        var configuration = Sample.configuration(0)
        configuration.generation = 2
        #expect(Node(configuration: configuration, ledger: VersionLedger(), members: saved).aliveMembers.map(\.generation) == [3])
        #expect(PersistedMembers.sample(of: Sample.table(500), by: Sample.actor(0), limit: 4).contains(Sample.record(0)))
    }

    @Test("regional trees: a version of several chunks goes once to each, and leaves the links of the first tree free")
    func bulky() {
        let net = RegionalNet(30, regions: 3)
        #expect(slowest(net.write(at: 0, pieces: 5)) != nil)
        #expect(net.hosts.dropFirst().allSatisfy { $0.copies == 5 })
        #expect(!net.sent.contains { $0.head?.route.tree == .first })
    }

    @Test("regional trees: what was written before the members were known is sent when they are")
    func early() {
        let net = RegionalNet(30, regions: 3, views: .init { own, _ in own != 0 })
        #expect(net.write(at: 0).allSatisfy { $0 == nil })
        net.hosts[0].context.members = RegionalNet(30, regions: 3).hosts[0].context.members
        net.membersChanged(at: 0)
        net.run()
        #expect(net.hosts.dropFirst().allSatisfy { $0.arrivals.count == 1 })
    }

    @Test("learnt tree: duplicates prune it until each member gets about one copy")
    func learnt() {
        let net = RegionalNet(30, regions: 1) { ($0.shape, $0.fanout) = (.learnt, 8) }
        let copies = (0..<6).map { _ in
            #expect(slowest(net.write(at: 0)) != nil)
            return net.hosts.reduce(0) { $0 + $1.copies }
        }
        #expect(copies[0] > 60 && copies[5] <= 32)
    }

    @Test("regional trees: mutated routes and receipts end no node, and nothing goes round for ever")
    func fuzz() {
        let net = RegionalNet(24, regions: 2)
        net.write(at: 0)
        let samples = net.sent
        var mutator = Mutator(seed: 36)
        for _ in 0..<300 {
            let sample = samples[mutator.below(samples.count)]
            let bytes = mutator.mutate(Array(sample.bytes.dropFirst(Envelope.overhead)))
            net.handle(.received(ByteReader(bytes), from: Sample.address(sample.from)), at: sample.to)
            net.run()
        }
        #expect(net.hosts.allSatisfy { $0.machine.relays.count == 0 })
    }
}
