// Goal: a node says that it has caught up when it has what there is, not when it has as much as others who have nothing.
// Method: stories in a deterministic cluster with fake stores, in which the only one that has the versions is slow to read them.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct CaughtUpTests {
    private static let versions: UInt64 = 300

    /// All but the first lose their files, and come back as others at the same addresses or as themselves.
    private func rebuilt(_ count: Int, seed: UInt64, asOthers: Bool) -> TestCluster {
        let cluster = TestCluster(count, seed: seed) { configuration in
            guard asOthers, configuration.generation > 1 else { return }
            configuration.actor = Sample.actor(100 + ((0..<count).first { Sample.address($0) == configuration.address } ?? 0))
        }
        #expect(cluster.run(atMost: .seconds(60)) { $0.isJoined } != nil, "the members did not find each other")
        for number in 1..<count { cluster.crash(number) }
        for _ in 0..<Self.versions { cluster.transact(0) }
        cluster.members[0].storeLatency = .seconds(3_600)
        cluster.run(for: .seconds(1))
        for number in 1..<count { cluster.restart(number, wiped: true) }
        return cluster
    }

    private func expectLevelOnlyWithAll(_ cluster: TestCluster) {
        let rebuilt = cluster.members.dropFirst()
        func isEarly(_ member: TestCluster.Member) -> Bool {
            member.node.isLevel && member.store.ledger[Sample.actor(0)]?.contiguous != Self.versions
        }
        #expect(cluster.run(atMost: .seconds(40)) { _ in rebuilt.contains(where: isEarly) } == nil)
        #expect(!rebuilt.contains { $0.node.isLevel }, "the story needs versions that have not come")
        cluster.members[0].storeLatency = .milliseconds(1)
        #expect(
            cluster.run(atMost: .seconds(120)) { _ in rebuilt.allSatisfy { $0.node.isLevel } || rebuilt.contains(where: isEarly) } != nil)
        #expect(!rebuilt.contains(where: isEarly))
    }

    @Test("caught up: who had the address before does not stand for the cluster once it is down (seed)", arguments: 1...4)
    func formerIdentity(seed: UInt64) { expectLevelOnlyWithAll(rebuilt(2, seed: seed, asOthers: true)) }

    @Test("caught up: many that are new at once do not take each other for the cluster (seed, as others)", arguments: 1...4, [false, true])
    func newcomers(seed: UInt64, asOthers: Bool) { expectLevelOnlyWithAll(rebuilt(6, seed: seed, asOthers: asOthers)) }

    @Test("caught up: nor do they when one of them writes at once (seed)", arguments: 1...4)
    func writingNewcomer(seed: UInt64) {
        let cluster = rebuilt(6, seed: seed, asOthers: false)
        cluster.run(for: .milliseconds(300))
        cluster.transact(1)
        expectLevelOnlyWithAll(cluster)
    }

    @Test("caught up: a finished session proves nothing while a chunk of it that the apply queue dropped is missing")
    func droppedChunk() {
        let harness = SyncHarness(members: 2)
        var ledger = VersionLedger()
        func suffice() -> Bool { harness.sync.caughtUp.suffice(among: harness.context.members, ledger, hasDifferences: false) }
        harness.sync.markCaughtUp(with: Sample.actor(1))
        harness.sync.chunkWasDropped(Sample.id(1, 1), now: .zero)
        #expect(!suffice())
        ledger.apply(.completed(Sample.actor(1), versions: 1...1))
        #expect(suffice())
        // Its only holder may be gone for good.
        harness.sync.chunkWasDropped(Sample.id(1, 2), now: .zero)
        harness.sync.caughtUp.age(to: .zero + CaughtUpTracker.timeout, sessions: [])
        #expect(suffice())
    }

    @Test("caught up: two members of an empty cluster that hear of each other only through others do not wait for ever")
    func outOfReach() {
        let cluster = TestCluster(6)
        cluster.filter = { number, effect in
            switch effect {
            case .sendDatagram(let address, _), .sendMessage(let address, _), .openSession(_, let address):
                !(number == 4 && address == Sample.address(5) || number == 5 && address == Sample.address(4))
            default: true
            }
        }
        #expect(cluster.run(atMost: .seconds(60)) { $0.isJoined && $0.members.allSatisfy { $0.node.isLevel } } != nil)
    }

    @Test("caught up: new nodes that have met only each other wait a few seconds for their other bootstrap addresses")
    func silentBootstrap() {
        let cluster = TestCluster(2) { $0.bootstrap.append(Sample.address(9)) }
        #expect(cluster.run(atMost: CaughtUpTracker.bootstrapTimeout - .seconds(1)) { $0.members.contains { $0.node.isLevel } } == nil)
        #expect(cluster.isJoined)
        #expect(cluster.run(atMost: .seconds(5)) { $0.members.allSatisfy { $0.node.isLevel } } != nil)
    }

    @Test("caught up: peers that are starting too stand for the cluster only after a few seconds, or if no member is missing")
    func starters() {
        let cluster = TestCluster(5)
        #expect(cluster.run(atMost: .seconds(60)) { $0.isJoined } != nil)
        let members = cluster.members[0].node.membership.members
        func suffice(_ standings: [SyncStanding], unheard: Int, after time: Duration = .zero) -> Bool {
            var peers = CaughtUpTracker(isNew: false)
            for (index, standing) in standings.enumerated() {
                peers.told(standing, by: Sample.actor(index + 1))
                peers.add(Sample.actor(index + 1))
            }
            peers.heardDigest(at: .zero)
            peers.heardDigest(at: .zero + time)
            let persisted = (1...4 + unheard).map(Sample.record)
            return peers.suffice(among: members, VersionLedger(), hasDifferences: false, persisted: persisted)
        }
        let three = [SyncStanding](repeating: .synced, count: 3)
        #expect(!suffice(three, unheard: 0))
        #expect(!suffice(three + [.synced], unheard: 1))
        #expect(suffice(three + [.synced], unheard: 0))
        #expect(suffice([.synced, .synced, .current], unheard: 1))
        #expect(suffice(three, unheard: 1, after: CaughtUpTracker.startersTimeout))
    }

    @Test("caught up: versions that a peer has reported hold a node back while that peer is asked, and no longer")
    func lapsedLead() {
        let cluster = TestCluster(5)
        #expect(cluster.run(atMost: .seconds(60)) { $0.isJoined } != nil)
        let (members, ledger) = (cluster.members[0].node.membership.members, VersionLedger())
        var peers = CaughtUpTracker(isNew: false)
        for number in 1...3 { peers.add(Sample.actor(number)) }
        #expect(peers.suffice(among: members, ledger, hasDifferences: false))
        for asked in [Instant.zero, .zero + .seconds(20)] { peers.isBehind(Sample.actor(4), lacking: 1, isFar: false, ledger, now: asked) }
        peers.age(to: .zero + CaughtUpTracker.timeout, sessions: [])
        #expect(!peers.suffice(among: members, ledger, hasDifferences: false))
        peers.age(to: .zero + .seconds(20) + CaughtUpTracker.timeout, sessions: [])
        #expect(peers.suffice(among: members, ledger, hasDifferences: false))
    }
}
