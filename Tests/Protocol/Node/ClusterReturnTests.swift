// Goal: who was cut off, or could not take what others wrote, has everything soon after the cause is gone, and asks for nothing in vain.
// Method: stories in a deterministic cluster with fake stores.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct ClusterReturnTests {
    private func joined(_ count: Int, configure: @escaping (inout NodeConfiguration) -> Void = { _ in }) -> TestCluster {
        let cluster = TestCluster(count, configure: configure)
        #expect(cluster.run(atMost: .seconds(60)) { $0.isJoined } != nil, "the members did not find each other")
        cluster.run(for: .seconds(10))
        cluster.forgetMeasurements()
        return cluster
    }

    private func restart(_ numbers: [Int], of cluster: TestCluster) {
        for number in numbers { cluster.crash(number) }
        cluster.run(for: .seconds(1))
        for number in numbers { cluster.restart(number) }
    }

    @Test(
        "cluster: halves that are started again while they are cut off find each other, without a bootstrap host (times started)",
        arguments: 1...3)
    func halves(starts: Int) {
        let cluster = joined(5)
        cluster.crash(0)
        cluster.partition([1, 2])
        cluster.run(for: .seconds(40))
        for _ in 0..<starts {
            restart([1, 2, 3, 4], of: cluster)
            // Long enough to persist whom they have found.
            cluster.run(for: .seconds(70))
        }
        #expect(cluster.up.allSatisfy { $0.node.aliveMembers.count == 2 })
        cluster.heal()
        #expect(cluster.run(atMost: .seconds(90)) { $0.isJoined } != nil)
    }

    @Test("cluster: a node alone keeps those that it knew, however often it is started")
    func alone() {
        let cluster = joined(3)
        cluster.partition([2])
        for _ in 0..<3 {
            restart([2], of: cluster)
            cluster.run(for: .seconds(60))
        }
        #expect(cluster.members[2].store.savedMembers.map(\.actor) == Sample.members(3).map(\.actor))
    }

    @Test("cluster: what a schema does not take is fetched once, counts as missing, and comes at once when the schema changes")
    func schema() throws {
        let cluster = joined(3)
        cluster.members[2].store.refused = [Sample.actor(0)]
        cluster.members[2].store.refusal = .deferralLimit
        cluster.crash(2)
        for _ in 0..<200 { cluster.transact(0) }
        cluster.run(for: .seconds(1))
        cluster.restart(2)
        for _ in 0..<100 {
            cluster.transact(1)
            cluster.transact(0)
            cluster.run(for: .seconds(6))
        }
        let fetched = cluster.measurements.reduce(0) { if case .synced(_, let chunks, _) = $1 { $0 + chunks } else { $0 } }
        #expect((200...320).contains(fetched), "each once, and few that broadcast brought as well")
        let missing = cluster.members[2].node.absentVersions.missing(LedgerEntry(), of: Sample.actor(0))
        #expect(missing.count == 300)
        cluster.members[2].store.refused = []
        cluster.handle(.storeChanged(StoreUpdate(mayAcceptRefused: true).encoded), at: 2)
        #expect(cluster.run(atMost: .seconds(4)) { $0.isConverged } != nil)
        #expect(cluster.firstDifference() == nil)
    }

    @Test(
        "cluster: a node is level once its store has written what it kept back, not when that has come (ties)",
        arguments: [.none, .shared] as [ChunkTies])
    func level(ties: ChunkTies) throws {
        let cluster = joined(3)
        for _ in 0..<300 { cluster.transact(0) }
        cluster.run(for: .seconds(1))
        for number in 0...1 {
            cluster.members[number].store.ties = ties
            cluster.members[number].store.overwrite(Sample.actor(0), 1...20)
        }
        cluster.crash(2)
        cluster.restart(2, wiped: true)
        cluster.members[2].storeLatency = .seconds(3)
        _ = try #require(cluster.run(atMost: .seconds(60)) { $0.members[2].node.isLevel })
        #expect(cluster.members[2].store.ledger[Sample.actor(0)]?.contiguous == 300)
    }
}
