// Goal: every node comes to know how every member is, the dead included, and that costs little.
// Method: whole nodes in a `TestCluster` get their health report every three seconds, as in an agent.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

private final class ReportingCluster {
    let cluster: TestCluster
    var reports: [NodeHealth]
    /// Messages about conditions.
    var sent: [(from: Int, to: Address, bytes: Int)] = []
    private let older: Set<Int>

    /// - Parameter older: these run a release without health reports.
    init(_ count: Int, seed: UInt64 = 1, older: Set<Int> = [], configure: @escaping (inout NodeConfiguration) -> Void = { _ in }) {
        self.older = older
        reports = Array(repeating: .sample, count: count)
        cluster = TestCluster(count, seed: seed) { configuration in
            let number = Int(configuration.actor.low)
            configuration.attributes = MemberAttributes(
                host: "host-\(number)", region: "ams", features: older.contains(number) ? [] : .healthReports)
            configure(&configuration)
        }
        (cluster.keepsMeasurements, cluster.checksInvariants) = (false, false)
        cluster.filter = { [unowned self] number, effect in
            if case .sendMessage(let to, let bytes) = effect, bytes[3] == HealthMessage.kind { sent.append((number, to, bytes.count)) }
            return true
        }
        cluster.run(for: .seconds(1))
    }

    private var telling: [Int] { cluster.members.indices.filter { cluster.members[$0].isUp && !older.contains($0) } }

    func beat(_ times: Int = 1) {
        for _ in 0..<times {
            for number in cluster.members.indices where cluster.members[number].isUp {
                let lag = ArrivalLag(.region("ams"), median: .milliseconds(number), percentile99: .seconds(1))
                cluster.handle(Event(.command(.report(reports[number], lags: [lag]))), at: number)
            }
            cluster.run(for: .seconds(3))
        }
    }

    func known(at number: Int, of other: Int) -> MemberHealth? { cluster.members[number].node.health(of: Sample.actor(other)) }

    var agrees: Bool { telling.allSatisfy { number in telling.allSatisfy { known(at: number, of: $0)?.health == reports[$0] } } }

    func agrees(withinBeats limit: Int) -> Bool {
        for _ in 0..<limit where !agrees { beat() }
        for member in cluster.up { member.node.checkThoroughly() }
        return agrees
    }
}

@Suite struct HealthGossipTests {
    @Test("health reports: a change reaches each member once, within a beat; while nothing changes only sums are sent, rarely")
    func spreading() {
        let net = ReportingCluster(12)
        #expect(net.agrees(withinBeats: 5))
        net.beat(5)
        net.sent = []
        net.beat(20)
        #expect(net.sent.count <= 3 * 12 && net.sent.allSatisfy { $0.bytes == 33 })
        net.sent = []
        net.reports[11].behind = .seconds(6)
        net.beat()
        #expect(net.agrees)
        #expect(net.sent.count { $0.bytes > 100 } == 11)
    }

    @Test("health reports: what changed during loss and a cut is known everywhere afterwards", arguments: 1...3)
    func healing(seed: UInt64) {
        let net = ReportingCluster(10, seed: seed)
        net.cluster.lossPartsPerMillion = 100_000
        #expect(net.agrees(withinBeats: 30))
        net.cluster.partition([0, 3, 4, 9])
        net.beat(5)
        for number in 0..<10 { net.reports[number].build = "after \(number)" }
        net.beat(2)
        #expect(!net.agrees)
        net.cluster.heal()
        #expect(net.agrees(withinBeats: 40))
    }

    /// Four nodes with current evidence. The health messages between `broken` nodes are lost.
    private func withEvidence(seed: UInt64, broken: Set<Int>) -> ReportingCluster {
        let net = ReportingCluster(4, seed: seed) {
            $0.attributes = MemberAttributes(host: "a", features: [.healthReports, .checkEvidence])
        }
        for number in 0..<4 { net.reports[number].checks = .current(version: 1) }
        net.beat(15)
        let ends = broken.compactMap { net.known(at: 0, of: $0)?.record.address }
        #expect(ends.count == broken.count)
        net.cluster.filter = { number, effect in
            guard case .sendMessage(let to, let bytes) = effect, bytes[3] == HealthMessage.kind else { return true }
            return !(broken.contains(number) && ends.contains(to))
        }
        return net
    }

    @Test("check evidence: a member that was down is known only with its latest, which any peer may pass on", arguments: 1...3, [0, 1])
    func evidenceAfterPartition(seed: UInt64, observer: Int) {
        let net = withEvidence(seed: seed, broken: [observer, 3])
        net.cluster.partition([3])
        net.beat(10)
        net.reports[3].checks = .current(version: 3)
        net.beat()
        net.cluster.heal()
        for _ in 0..<10 {
            #expect([nil, 3].contains(net.known(at: observer, of: 3)?.health.checks?.version))
            net.beat()
        }
        #expect(net.known(at: observer, of: 3)?.health.checks?.version == 3)
    }

    @Test("check evidence: failed checks reach all members within a beat, whichever link is broken", arguments: [0, 3], 1...2)
    func failuresAroundBrokenLink(failing: Int, other: Int) {
        let net = withEvidence(seed: 1, broken: [0, failing == 0 ? other : failing])
        net.reports[failing].checks = .unpublished
        net.beat()
        #expect((0..<4).allSatisfy { net.known(at: $0, of: failing)?.health.checks?.state == .unpublished })
    }

    @Test("check evidence: a member that leaves sends the setbacks that the pause has held back")
    func setbacksBeforeLeaving() {
        let net = withEvidence(seed: 1, broken: [])
        for version in UInt64(2)...4 {
            net.reports[3].checks?.setbacks.append(.init(tag: UInt32(version), version: version))
            net.cluster.handle(Event(.command(.report(net.reports[3]))), at: 3)
            net.cluster.run(for: .milliseconds(100))
        }
        #expect(net.known(at: 0, of: 3)?.health.checks?.setbacks.count != 3)
        net.cluster.handle(.commanded(.leave), at: 3)
        net.cluster.run(for: .milliseconds(200))
        #expect((0..<3).allSatisfy { net.known(at: $0, of: 3)?.health.checks?.setbacks.count == 3 })
    }

    @Test("check evidence: urgent reports that do not fit into one datagram overtake the messages too")
    func manyUrgentReports() {
        let net = ReportingCluster(24)
        #expect(net.agrees(withinBeats: 10))
        net.cluster.filter = { _, effect in
            if case .sendMessage(_, let bytes) = effect { bytes[3] != HealthMessage.kind } else { true }
        }
        for number in 0..<24 {
            net.reports[number].checks = .unpublished
            net.reports[number].checks?.failures = Array(1...32)
            net.reports[number].checks?.setbacks = (1...32).map { .init(tag: $0, version: 1 << 40) }
            net.cluster.handle(Event(.command(.report(net.reports[number]))), at: number)
        }
        net.cluster.run(for: .seconds(4))
        #expect((0..<24).allSatisfy { number in (0..<24).allSatisfy { net.known(at: number, of: $0)?.health.checks != nil } })
    }

    @Test("health reports: updates that the tree loses are found by comparison")
    func lostNews() {
        let net = ReportingCluster(6)
        net.beat(8)
        net.cluster.filter = { _, effect in
            guard case .sendMessage(_, let bytes) = effect, bytes[3] == HealthMessage.kind else { return true }
            if case .updates? = try? HealthMessage(from: ByteReader(bytes[Envelope.overhead...])).body { return false }
            return true
        }
        net.reports[5].hasCaughtUp = false
        #expect(net.agrees(withinBeats: 40))
    }

    @Test("health reports: a new process supersedes the old one, also with a generation that was there before", arguments: [false, true])
    func restart(isSameGeneration: Bool) {
        let net = ReportingCluster(4) { if isSameGeneration { $0.generation = 1 } }
        for round in 0..<4 {
            net.beat(3)
            net.cluster.crash(2)
            net.cluster.restart(2)
            net.cluster.run(for: .milliseconds(10))
            net.reports[2].build = "life \(round)"
            #expect(net.agrees(withinBeats: 15))
        }
    }

    @Test("health reports: who starts after a member's death knows its name, its last words and since when; in the end all forget it")
    func dead() throws {
        let net = ReportingCluster(4) { $0.membership.forgetDownAfter = .seconds(120) }
        #expect(net.agrees(withinBeats: 5))
        net.cluster.crash(3)
        let death = net.cluster.now
        net.beat(10)
        net.cluster.crash(2)
        net.cluster.restart(2, wiped: true)
        net.beat(4)
        let member = net.cluster.members[2].node.member(Sample.actor(3))
        #expect(member == nil)
        let known = try #require(net.known(at: 2, of: 3))
        let departure = try #require(known.departure)
        #expect(known.host == "host-3" && known.record == Sample.record(3) && known.health == .sample && known.publishedAt < death)
        #expect(departure.state == .down && departure.since > death && departure.since < death + .seconds(12))
        for _ in 0..<2 {
            net.beat(35)
            #expect((0..<3).allSatisfy { net.known(at: $0, of: 3) == nil })
        }
    }

    @Test("health reports: members of an older release are sent nothing, report nothing, and block no other member")
    func mixed() {
        let net = ReportingCluster(8, older: [0, 1, 5])
        #expect(net.agrees(withinBeats: 6))
        net.cluster.handle(Event(.command(.requestLags)), at: 2)
        #expect(net.sent.allSatisfy { ![0, 1, 5].contains($0.from) && ![0, 1, 5].map(Sample.address).contains($0.to) })
        #expect(net.known(at: 2, of: 0) == nil && net.known(at: 0, of: 2) == nil)
    }

    @Test("lags: they are sent only on request, are not requested again at once, and expire")
    func lags() {
        let net = ReportingCluster(4)
        net.beat(6)
        #expect(net.known(at: 0, of: 3)?.lags == [])
        net.sent = []
        for _ in 0..<3 {
            net.cluster.handle(Event(.command(.requestLags)), at: 0)
            net.cluster.run(for: .milliseconds(100))
        }
        #expect(net.sent.count == 6)
        #expect((1..<4).map { net.known(at: 0, of: $0)?.lags.first?.median } == [1, 2, 3].map { Duration.milliseconds($0) })
        net.beat(42)
        #expect(net.known(at: 0, of: 3)?.lags == [])
    }

    @Test("lack: a gap, and what waits for a slow store, are lacking until they are on the disk")
    func lack() {
        let cluster = TestCluster(2)
        cluster.run(for: .seconds(3))
        cluster.partition([0])
        for _ in 0..<3 { cluster.transact(0) }
        cluster.run(for: .milliseconds(100))
        cluster.heal()
        let filter = { (_: Int, effect: Effect) -> Bool in if case .openSession = effect { false } else { true } }
        cluster.filter = filter
        cluster.members[1].storeLatency = .milliseconds(200)
        cluster.transact(0)
        cluster.run(for: .milliseconds(100))
        let waiting = cluster.members[1].node.lack
        #expect(waiting.queued > waiting.stored)
        cluster.run(for: .milliseconds(150))
        let gap = cluster.members[1].node.lack
        #expect(gap.spans[Sample.actor(0)] == 1...3 && gap.versions == 3)
        cluster.filter = nil
        cluster.run(for: .seconds(30))
        let none = cluster.members[1].node.lack
        #expect(none.spans.isEmpty && none.queued == none.stored && none.fetchingSince == nil)
    }
}
