// Goal: a refused version is a counted gap, and what it overwrote is not lost with the only member that holds it.
// Method: a deterministic cluster with fake stores, of which one refuses a writer.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct ClusterRefusalTests {
    private static let causes: [RefusedChunk.Cause] = [.other, .deferralLimit, .forgottenDeletion, .quarantined]

    private func joined(_ count: Int) -> TestCluster {
        let cluster = TestCluster(count)
        #expect(cluster.run(atMost: .seconds(60)) { $0.isJoined } != nil, "the members did not find each other")
        cluster.run(for: .seconds(10))
        return cluster
    }

    private func gaps(at number: Int, _ cluster: TestCluster) -> UInt64 { cluster.members[number].node.lack.versions }

    /// While node 2 is down, node 1 writes a version and node 0 overwrites it with a version that node 2 refuses.
    private func overwritten(_ cause: RefusedChunk.Cause, isShared: Bool) -> TestCluster {
        let cluster = joined(3)
        cluster.crash(2)
        cluster.transact(1)
        cluster.run(for: .seconds(1))
        if !isShared { cluster.crash(1) }
        cluster.transact(0)
        cluster.run(for: .seconds(30))
        for number in isShared ? [0, 1] : [0] { cluster.members[number].store.overwrite(Sample.actor(1), 1...1) }
        cluster.members[2].store.refused = [Sample.actor(0)]
        cluster.members[2].store.refusal = cause
        cluster.restart(2)
        return cluster
    }

    @Test("refusals: a version that two nodes refuse is a gap at both, until no member holds it (cause)", arguments: causes)
    func counted(cause: RefusedChunk.Cause) {
        let cluster = joined(3)
        for number in [1, 2] { (cluster.members[number].store.refused, cluster.members[number].store.refusal) = ([Sample.actor(0)], cause) }
        cluster.transact(0)
        cluster.run(for: .seconds(1))
        for number in [1, 2] { cluster.members[number].store.refused = [] }
        cluster.transact(0)
        cluster.run(for: .milliseconds(100))
        for number in [1, 2] { cluster.members[number].store.refused = [Sample.actor(0)] }
        for _ in 0..<20 {
            cluster.run(for: .seconds(10))
            #expect([gaps(at: 1, cluster), gaps(at: 2, cluster)] == [1, 1])
        }
        #expect(cluster.members[1].node.refusedWrites.map(\.example.cause) == [cause])
        cluster.crash(0)
        cluster.run(for: .seconds(90))
        #expect(gaps(at: 1, cluster) == 0 && cluster.members[1].node.refusedWrites.isEmpty)
    }

    @Test("refusals: what a refused version overwrote is fetched from a member that still has it (cause)", arguments: causes)
    func soleHolder(cause: RefusedChunk.Cause) {
        let cluster = overwritten(cause, isShared: false)
        cluster.run(for: .seconds(300))
        #expect(!cluster.members[2].node.ledger.isComplete(Sample.actor(1), 1))
        #expect(gaps(at: 2, cluster) == 2)
        #expect(cluster.members[2].node.isLevel, "a refusal does not keep the node unready")

        // Other writes keep sync from backing off, and it still does not fetch the refused version in every round.
        cluster.forgetMeasurements()
        for _ in 0..<100 {
            cluster.transact(2)
            cluster.run(for: .seconds(1))
        }
        #expect(cluster.count { if case .synced(Sample.actor(0), let chunks, _) = $0 { chunks > 0 } else { false } } <= 3)

        cluster.crash(0)
        cluster.restart(1)
        cluster.run(for: .seconds(90))
        #expect(cluster.isConverged && cluster.firstDifference() == nil)
        #expect(gaps(at: 2, cluster) == 0)
    }

    @Test(
        "refusals: if two members hold a refused version, it holds up others only while it waits for the schema (cause)", arguments: causes)
    func twoHolders(cause: RefusedChunk.Cause) {
        let cluster = overwritten(cause, isShared: true)
        let isTaken = cluster.run(atMost: .seconds(40)) { $0.members[2].node.ledger.isComplete(Sample.actor(1), 1) } != nil
        #expect(isTaken == (cause != .deferralLimit))
        #expect(gaps(at: 2, cluster) == (isTaken ? 1 : 2))
    }

    @Test("refusals: a node with one peer takes the other versions, unless the refused one waits for the schema (cause)", arguments: causes)
    func onePeer(cause: RefusedChunk.Cause) {
        let cluster = joined(2)
        cluster.crash(1)
        for _ in 0..<2 { cluster.transact(0) }
        cluster.run(for: .seconds(30))
        cluster.members[0].store.overwrite(Sample.actor(0), 1...1)
        cluster.members[0].store.ties = .shared
        (cluster.members[1].store.refused, cluster.members[1].store.refusal) = ([Sample.actor(0)], cause)
        cluster.restart(1)
        let isTaken = cluster.run(atMost: .seconds(100)) { $0.members[1].node.ledger.isComplete(Sample.actor(0), 1) } != nil
        #expect(isTaken == (cause != .deferralLimit))
        #expect(gaps(at: 1, cluster) == (isTaken ? 1 : 2))
    }

    @Test("full history: a node lacks it while an offer is not stored, also after the peer is lost or the node restarts")
    func fullHistory() {
        let cluster = joined(3)
        #expect(cluster.members[2].node.hasFullHistory)
        for number in [1, 2] { cluster.members[number].store.refused = [Sample.actor(0)] }
        cluster.transact(0)
        cluster.run(for: .seconds(5))
        #expect(cluster.members[2].node.isLevel && !cluster.members[2].node.hasFullHistory)
        for number in [1, 2] { cluster.members[number].store.refused = [] }
        cluster.transact(0)
        cluster.run(for: .milliseconds(100))
        cluster.crash(0)
        cluster.crash(2)
        cluster.restart(2)
        cluster.run(for: .seconds(60))
        #expect(cluster.members[2].node.isLevel && !cluster.members[2].node.hasFullHistory, "node 0 may come back and fill the gap")
        cluster.restart(0)
        #expect(cluster.run(atMost: .seconds(60)) { $0.members[2].node.hasFullHistory } != nil)
        #expect(cluster.members[2].node.ledger.isComplete(Sample.actor(0), 1))
    }

    @Test("full history: a gap that no member can fill does not count")
    func skippedNumbers() {
        let cluster = joined(3)
        cluster.members[0].store.floor = 10
        cluster.transact(0)
        cluster.crash(1)
        cluster.run(for: .seconds(60))
        #expect(cluster.members[2].node.ledger.mayHaveGaps && cluster.members[2].node.hasFullHistory)
    }
}
