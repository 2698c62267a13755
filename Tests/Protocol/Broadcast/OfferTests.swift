// Goal: a large transaction crosses each link once, at the link's pace, and survives lost connections and sources.
// Method: whole nodes in a test cluster for the paths; the pull state and the window alone for pacing and failures.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct OfferTests {
    private func cluster(_ count: Int, fanout: Int = 8, older: Set<Int> = []) -> TestCluster {
        let cluster = TestCluster(count) { configuration in
            configuration.broadcast.fanout = fanout
            if !older.map(Sample.actor).contains(configuration.actor) { configuration.attributes = MemberAttributes(features: .offers) }
        }
        #expect(cluster.run(atMost: .seconds(20), until: \.isJoined) != nil)
        cluster.run(for: .seconds(3))
        cluster.forgetMeasurements()
        return cluster
    }

    private func received(_ cluster: TestCluster) -> Int {
        cluster.measurements.reduce(0) { sum, each in if case .received(_, let bytes) = each { sum + bytes } else { sum } }
    }

    @Test("offers: every member gets a large transaction once, directly or through relays", arguments: [(4, 8), (9, 2)])
    func once(members: Int, fanout: Int) {
        let cluster = cluster(members, fanout: fanout)
        cluster.transact(0, chunks: 4, bytes: 50_000)
        cluster.transact(1, bytes: 200_000)
        #expect(cluster.run(atMost: .milliseconds(400), until: \.isConverged) != nil)
        cluster.run(for: .seconds(2))
        #expect(received(cluster) < (members - 1) * 440_000)
        #expect(cluster.firstDifference() == nil)
        cluster.run(for: .seconds(15))
        #expect(cluster.members.allSatisfy { $0.node.broadcast.offered.cache.count == 0 && $0.node.sync.pulled.isEmpty })
    }

    @Test("offers: a node keeps no more than its limit, and sync delivers the rest")
    func limited() {
        let cluster = TestCluster(3) { configuration in
            configuration.attributes = MemberAttributes(features: .offers)
            configuration.limits.offeredBytes = 250_000
        }
        #expect(cluster.run(atMost: .seconds(20), until: \.isJoined) != nil)
        cluster.run(for: .seconds(3))
        cluster.transact(0, chunks: 4, bytes: 50_000)
        cluster.transact(0, chunks: 8, bytes: 50_000)
        cluster.transact(0, bytes: 300_000)
        #expect((200_000...250_000).contains(cluster.members[0].node.broadcast.offered.cache.bytes))
        #expect(cluster.run(atMost: .seconds(60), until: \.isConverged) != nil)
        #expect(cluster.firstDifference() == nil)
    }

    @Test("offers: a member without the feature gets the chunks pushed")
    func mixed() {
        let cluster = cluster(3, older: [2])
        var largest: [Address: Int] = [:]
        cluster.filter = { sender, effect in
            if sender == 0, case .sendMessage(let address, let bytes) = effect {
                largest[address] = max(largest[address] ?? 0, bytes.count)
            }
            return true
        }
        cluster.transact(0, bytes: 200_000)
        #expect(cluster.run(atMost: .milliseconds(400), until: \.isConverged) != nil)
        #expect(largest[Sample.address(1)] ?? .max < 64 << 10 && largest[Sample.address(2)] ?? 0 > 200_000)
    }

    @Test("offers: an interrupted transfer counts as lag, and resumes on a new connection or is left to sync", arguments: [true, false])
    func interrupted(reconnects: Bool) {
        let cluster = cluster(2)
        var budget = 100_000
        cluster.filter = { sender, effect in
            guard sender == 0, case .sendMessage(_, let bytes) = effect, Envelope.isBroadcast(bytes) else { return true }
            budget -= bytes.count
            return budget > 0
        }
        cluster.transact(0, bytes: 200_000)
        cluster.run(for: .seconds(3))
        #expect(!cluster.isConverged && received(cluster) < 110_000, "sync must not fetch what is being pulled")
        #expect(cluster.members[1].node.lack.spans[Sample.actor(0)] == 1...1)
        cluster.filter = nil
        if reconnects { cluster.handle(.peerLost(Sample.address(0)), at: 1) }
        #expect(cluster.run(atMost: reconnects ? .milliseconds(400) : .seconds(20), until: \.isConverged) != nil)
        #expect((received(cluster) < 230_000) == reconnects)
    }

    @Test("offers: responses that were not requested are ignored, and a source that lacks the chunk releases it")
    func responses() throws {
        var pulls = ChunkPulls()
        let (id, other) = (Sample.id(1, 1), Sample.id(1, 2))
        let accepted = [(id, 100_000), (other, ChunkPulls.byteLimit)].map { id, size in
            pulls.offered(ChunkOffer.Item(id: id, hops: 1, size: size), as: .eager, by: Sample.address(1))
        }
        #expect(accepted == [true, false])
        let ranges = pulls.request(now: .zero) { _ in false }.flatMap(\.ranges)
        #expect(ranges.reduce(0) { $0 + $1.length } == DelayWindow().bytes)
        _ = pulls.received([1], of: other, at: 0, now: .zero)
        _ = pulls.received([1], of: id, at: 1, now: .zero)
        #expect(pulls.unanswered(by: Sample.address(1)) == ranges)
        _ = pulls.received([], of: id, at: 0, now: .zero)
        #expect(pulls.versions.isEmpty && pulls.unanswered(by: Sample.address(1)).isEmpty)
    }

    @Test("offers: mutated offers, pulls and ranges crash no node")
    func fuzz() {
        let cluster = cluster(2)
        var samples: [(to: Int, bytes: [UInt8])] = []
        cluster.filter = { sender, effect in
            if case .sendMessage(_, let bytes) = effect, Envelope.isBroadcast(bytes), bytes.count < 4_000 {
                samples.append((1 - sender, bytes))
            }
            return true
        }
        cluster.transact(0, bytes: 200_000)
        cluster.run(for: .milliseconds(20))
        cluster.filter = nil
        var mutator = Mutator(seed: 62)
        for _ in 0..<500 {
            let (target, bytes) = samples[mutator.below(samples.count)]
            cluster.handle(.messageReceived(from: Sample.address(1 - target), bytes: mutator.mutate(bytes)), at: target)
        }
        cluster.run(for: .seconds(30))
        #expect(cluster.members.allSatisfy { !$0.node.broadcast.pulls.isActive })
    }

    @Test("window: it fills a link without a long queue, also after the path got longer", arguments: [32_000, 10_000_000])
    func window(bytesPerSecond: Int) {
        var window = DelayWindow()
        // The first packet of a transfer finds the queue empty.
        window.delivered(1_200, of: window.bytes, after: .milliseconds(20 + 1_200_000 / bytesPerSecond))
        for path in [Duration.milliseconds(20), .milliseconds(300)] {
            let capacity = bytesPerSecond * Int(path.milliseconds) / 1_000
            var queued = Duration.zero
            for _ in 0..<4_000 {
                queued = .milliseconds(Int64(max(0, window.bytes - capacity) * 1_000 / bytesPerSecond))
                window.delivered(max(1_200, window.bytes / 16), of: window.bytes, after: path + queued)
            }
            #expect(window.bytes >= capacity && queued < .milliseconds(300))
        }
    }
}
