// Goal: a node says that it has caught up when it has what there is, not when it has as much as others who have nothing.
// Method: stories in a deterministic cluster with fake stores, in which the only one that has the versions is slow to read them.

import Testing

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
}
