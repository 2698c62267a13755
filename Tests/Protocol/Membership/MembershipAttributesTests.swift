import Testing

@testable import PatinaCore
@testable import PatinaProtocol

/// What members say about themselves: the record, its way through a cluster, and who lies about it.
@Suite struct MembershipAttributesTests {
    typealias Bench = MembershipBench

    // MARK: The record

    @Test("attributes: what was said is read, and nothing is said by nothing")
    func roundTrip() throws {
        let attributes = MemberAttributes(host: "edge-7", region: "ams", features: [MemberFeatures(rawValue: 0x8001)])
        #expect((attributes.host, attributes.region) == ("edge-7", "ams"))
        #expect(attributes.features.rawValue == 0x8001)
        #expect(try MemberAttributes(bytes: attributes.bytes[...]) == attributes)
        #expect(MemberAttributes(host: "", region: nil).isEmpty)
        #expect(MemberAttributes().host == nil)
        #expect(MemberAttributes(region: "ams").host == nil)
    }

    @Test("attributes: texts are cut between characters, and always fit")
    func longTexts() throws {
        let text = String(repeating: "é", count: 40)
        let attributes = MemberAttributes(host: text, region: "x" + text, features: MemberFeatures(rawValue: .max))
        #expect(attributes.host?.utf8.count == 64)
        #expect(attributes.region?.utf8.count == 63)
        #expect(attributes.bytes.count <= MemberAttributes.byteLimit)
    }

    @Test("attributes: a field that this build does not know stays as it came")
    func unknownField() throws {
        let bytes: [UInt8] = [1, 1, 0x61, 0x90, 0x4E, 2, 0xFF, 0x00]
        let attributes = try MemberAttributes(bytes: bytes[...])
        #expect(attributes.bytes == bytes)
        #expect(attributes.host == "a")
        #expect(attributes[.init(rawValue: 10_000)].map(Array.init) == [0xFF, 0x00])
        // A text that is none is not shown.
        #expect(try MemberAttributes(bytes: [2, 1, 0xFF]).region == nil)
    }

    @Test(
        "attributes: disorder, repetition, what is cut off and what is too long are refused",
        arguments: [[2, 0, 1, 0], [1, 0, 1, 0], [1], [1, 2, 0], [0x80], [1, 0x7F], [1, 0x80, 2] + [UInt8](repeating: 1, count: 256)])
    func unsound(bytes: [UInt8]) { #expect(throws: MalformedInput.self) { try MemberAttributes(bytes: bytes[...]) } }

    @Test("attributes: no bytes trap the reader", arguments: 0..<4 as Range<UInt64>)
    func fuzz(seed: UInt64) {
        var random = Random(seed: seed).fork("attributes")
        var sound = 0
        for _ in 0..<5_000 {
            let bytes = (0..<random.below(12)).map { _ in UInt8(random.below(random.below(2) == 0 ? 4 : 256)) }
            guard let attributes = try? MemberAttributes(bytes: bytes[...]) else { continue }
            sound += 1
            #expect(attributes.bytes == bytes)
            _ = (attributes.host, attributes.region, attributes.features)
        }
        #expect(sound > 100)
    }

    // MARK: Through a cluster

    /// Says where a node is, and in which of its runs.
    private static func said(_ node: Int, _ region: String = "ams") -> MemberAttributes {
        MemberAttributes(host: "host-\(node)", region: region)
    }

    /// True when each of `nodes` knows what all of them say in their present runs.
    private static func know(_ cluster: MembershipCluster, _ nodes: [Int]) -> Bool {
        nodes.allSatisfy { node in
            nodes.allSatisfy { other in
                let known = cluster.peers[node].machine.member(cluster.actor(other))
                return known?.record.generation == cluster.peers[other].machine.identity.record.generation
                    && known?.attributes == cluster.attributes(other)
            }
        }
    }

    private static func cluster(seed: UInt64, nodes: Int, isEarlierBuild: @escaping (Int) -> Bool = { _ in false }) -> MembershipCluster {
        let cluster = MembershipCluster(seed: seed)
        cluster.attributes = { isEarlierBuild($0) ? MemberAttributes() : said($0) }
        cluster.isEarlierBuild = isEarlierBuild
        for _ in 0..<nodes { cluster.start() }
        return cluster
    }

    @Test("attributes: every member learns them, however many datagrams are lost", arguments: [0, 100_000, 400_000] as [UInt32])
    func loss(partsPerMillion: UInt32) throws {
        let cluster = Self.cluster(seed: 21, nodes: 0)
        cluster.loss = partsPerMillion
        for _ in 0..<30 { cluster.start() }
        let took = try #require(cluster.run(limit: .seconds(90)) { Self.know($0, Array(0..<30)) })
        if partsPerMillion == 0 { #expect(took < .seconds(5)) }
        #expect(cluster.largestDatagram <= cluster.limits.datagramBytes)
    }

    @Test("attributes: a member that joins late learns all of them with its first list")
    func lateJoin() throws {
        let cluster = Self.cluster(seed: 22, nodes: 20)
        cluster.run(for: .seconds(60))
        cluster.start()
        let took = try #require(cluster.run(limit: .seconds(10)) { Self.know($0, Array(0...20)) })
        #expect(took < .seconds(3))
    }

    @Test("attributes: a member that moved while the cluster was cut has its new region everywhere, and never the old one again")
    func moved() throws {
        let cluster = Self.cluster(seed: 23, nodes: 20)
        cluster.run(for: .seconds(10))
        cluster.isCut = { ($0 < 7) != ($1 < 7) }
        cluster.run(for: .seconds(30))
        cluster.crash(3)
        cluster.attributes = { Self.said($0, $0 == 3 ? "fra" : "ams") }
        cluster.restart(3, bootstrap: [MembershipCluster.address(4)])
        _ = try #require(cluster.run(limit: .seconds(20)) { Self.know($0, Array(0..<7)) })
        #expect(cluster.peers[12].machine.member(cluster.actor(3))?.attributes.region == "ams")
        cluster.isCut = { _, _ in false }
        _ = try #require(cluster.run(limit: .seconds(60)) { Self.know($0, Array(0..<20)) })
        cluster.run(for: .seconds(60))
        #expect(Self.know(cluster, Array(0..<20)))
    }

    @Test("attributes: lists are compared early until those of a returning member are known", arguments: [true, false])
    func returnedWithoutAttributes(hasRestarted: Bool) {
        let bench = Bench(attributes: MemberAttributes(host: "own", region: nil, features: .checkEvidence))
        func compares() -> Bool {
            bench.fire(.exchange(life: bench.machine.life), after: .seconds(5)).packets.contains {
                if case .compare = $0.packet.body { true } else { false }
            }
        }
        bench.meet(3)
        for number in 1...3 { bench.receive(.gossip, from: UInt64(number), attributes: Self.said(number)) }
        bench.bury(2)
        #expect(compares())
        bench.receive(.gossip, from: 2, generation: hasRestarted ? 2 : 1, incarnation: 2)
        #expect(bench.state(of: 2) == .alive)
        for _ in 0..<2 { #expect(compares() == hasRestarted) }
        bench.receive(.gossip, from: 2, generation: hasRestarted ? 2 : 1, incarnation: 2, attributes: Self.said(2))
        #expect(!compares())
    }

    @Test("attributes: they find their way around builds that know none", arguments: [(10, 24), (18, 25), (2, 26)] as [(Int, UInt64)])
    func mixture(earlier: Int, seed: UInt64) throws {
        // The bootstrap node, through which all join, is of an earlier build.
        let cluster = Self.cluster(seed: seed, nodes: 20) { $0 < earlier }
        let rest = Array(earlier..<20)
        _ = try #require(cluster.run(limit: .seconds(60)) { Self.know($0, rest) })
        #expect(cluster.agree(on: 0..<20))
        cluster.crash(19)
        cluster.attributes = { $0 < earlier ? MemberAttributes() : Self.said($0, $0 == 19 ? "fra" : "ams") }
        cluster.restart(19)
        _ = try #require(cluster.run(limit: .seconds(60)) { Self.know($0, rest) })
        // Once every member knows them, no more lists are sent than among builds without attributes.
        cluster.run(for: .seconds(60))
        let mixed = Self.bytesAtRest(cluster)
        let plain = MembershipCluster(seed: seed, nodes: 20)
        plain.run(for: .seconds(120))
        #expect(mixed < Self.bytesAtRest(plain) * 3 / 2)
    }

    @Test("attributes: a cluster at rest sends hardly more because of them")
    func traffic() {
        let silent = MembershipCluster(seed: 27, nodes: 30)
        let telling = Self.cluster(seed: 27, nodes: 30)
        for cluster in [silent, telling] { cluster.run(for: .seconds(60)) }
        let (without, with) = (Self.bytesAtRest(silent), Self.bytesAtRest(telling))
        #expect(with * 100 <= without * 101, "\(without) bytes without, \(with) with")
    }

    private static func bytesAtRest(_ cluster: MembershipCluster) -> Int {
        let before = cluster.bytes
        cluster.run(for: .seconds(60))
        return cluster.bytes - before
    }

    // MARK: Bad input

    @Test("attributes: unsound ones are counted; the claim that carries them, and what follows, are believed")
    func damaged() {
        for bytes in [[1, 9, 0], [2, 0, 1, 0], [UInt8](repeating: 1, count: 300)] as [[UInt8]] {
            let bench = MembershipBench()
            bench.meet(1)
            var claim = Bench.claim(2, .alive)
            claim.attributes = bytes[...]
            let outputs = bench.receive(.gossip, from: 1, claims: [claim, Bench.claim(3, .alive)])
            #expect(outputs.filter { $0 == .measure(.skipped(.membership)) }.count == 1)
            #expect(bench.machine.alive.count == 4)
            #expect(bench.machine.member(Bench.record(2).actor)?.attributes.isEmpty == true)
            #expect(outputs.notices.allSatisfy { if case .malformed = $0 { false } else { true } })
        }
    }

    @Test("attributes: of two that contradict each other all keep the same one, in whatever order they come")
    func contradiction() {
        let (one, other) = (MemberAttributes(region: "ams"), MemberAttributes(region: "fra"))
        for order in [[one, other], [other, one]] {
            let bench = MembershipBench()
            bench.meet(1)
            for attributes in order {
                var claim = Bench.claim(2, .alive)
                claim.attributes = attributes.bytes[...]
                bench.receive(.gossip, from: 1, claims: [claim])
            }
            #expect(bench.machine.member(Bench.record(2).actor)?.attributes == other)
            #expect(bench.machine.attributes.count == 1)
        }
    }

    @Test("attributes: a member of which something else is said begins a generation that says otherwise")
    func objection() {
        let bench = MembershipBench()
        bench.meet(1)
        var claim = Bench.claim(0, .alive)
        claim.attributes = MemberAttributes(region: "nowhere").bytes[...]
        bench.receive(.gossip, from: 1, claims: [claim])
        #expect(bench.machine.identity.record.generation == 2)
        // Once, and not because of data that is never read.
        bench.receive(.gossip, from: 1, claims: [claim])
        claim.record.generation = 2
        claim.attributes = [1]
        bench.receive(.gossip, from: 1, claims: [claim])
        #expect(bench.machine.identity.record.generation == 2)
    }

    @Test("attributes: nothing is kept of members that are forgotten")
    func forgotten() {
        var configuration = MembershipConfiguration()
        configuration.forgetLeftAfter = .seconds(8)
        let bench = MembershipBench(configuration: configuration)
        bench.meet(1)
        var claim = Bench.claim(2, .alive)
        claim.attributes = MemberAttributes(region: "ams").bytes[...]
        bench.receive(.gossip, from: 1, claims: [claim])
        #expect(bench.machine.attributes.count == 1)
        bench.receive(.gossip, from: 1, claims: [Bench.claim(2, .left)])
        #expect(bench.machine.member(Bench.record(2).actor)?.attributes.region == "ams")
        bench.fire(.forget(life: bench.machine.life), after: .seconds(9))
        #expect(bench.machine.member(Bench.record(2).actor) == nil)
        #expect(bench.machine.attributes.count == 0)
    }
}
