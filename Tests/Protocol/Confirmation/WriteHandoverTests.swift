// Goal: a stopping node waits exactly as long as its writes are reaching a peer, and names those that have not.
// Method: the machine alone, with a ledger and given times. scenarios/networks/graceful-stop.toml covers whole nodes.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct WriteHandoverTests {
    private struct Bench {
        var machine = WriteHandover(configuration: Sample.configuration(0))
        var ledger = VersionLedger()
        var effects = Effects()

        /// A peer has shown that it has versions 1 to 3, and the node has written 4 and 5 since.
        init(timeout: Int64 = 60, pushedBytes: Int = 0, copies: Int = 1, isPushing: Bool = true) {
            ledger.apply(.completed(Sample.actor(0), versions: 1...3))
            machine.heard(ledger.fingerprint, ledger)
            ledger.apply(.completed(Sample.actor(0), versions: 4...5))
            machine.wrote(bytes: pushedBytes, copies: copies, now: .zero)
            machine.begin(timeout: .seconds(timeout), ledger: ledger, isPushing: isPushing, now: .zero)
        }

        mutating func at(_ seconds: Int64, peers: Int = 5) -> HandoverOutcome? {
            machine.advance(
                address: Sample.address(0), ledger: ledger, hasPeers: peers > 0, peers: { (0..<peers).map { Sample.address($0 + 1) } },
                now: .zero + .seconds(seconds), into: &effects)
        }

        mutating func confirm(_ version: UInt64, at seconds: Int64) {
            machine.confirmed(
                VersionList(address: Sample.address(0), actor: Sample.actor(0), versions: [version]), now: .zero + .seconds(seconds))
        }

        var asked: [Address] { effects.items.compactMap { if case .sendMessage(let address, _) = $0 { address } else { nil } } }
    }

    @Test("handover: peers are asked in turn until they have confirmed every version, or one has this node's digest")
    func complete() {
        var bench = Bench()
        let waiting = [bench.at(0), bench.at(1)]
        #expect(waiting == [nil, nil] && bench.asked == [1, 2, 3, 4, 5, 1].map(Sample.address))
        var other = bench
        for version in [4, 5] as [UInt64] { bench.confirm(version, at: 1) }
        other.machine.heard(other.ledger.fingerprint, other.ledger)
        let outcomes = [bench.at(1), other.at(1)]
        #expect(outcomes.allSatisfy { $0 == HandoverOutcome(reason: .complete, unconfirmed: IntervalSet()) })
        #expect(!bench.machine.isWaiting)
    }

    @Test("handover: it ends without a peer, without progress, and at the timeout, and names the unconfirmed versions")
    func incomplete() {
        var (alone, stalled, slow, pushing) = (Bench(), Bench(), Bench(timeout: 8), Bench(pushedBytes: 320_000))
        let outcome = alone.at(0, peers: 0)
        #expect(outcome == HandoverOutcome(reason: .noPeer, unconfirmed: IntervalSet(4...5)))

        stalled.confirm(5, at: 2)
        var outcomes = [stalled.at(4), stalled.at(5)]
        #expect(outcomes == [nil, HandoverOutcome(reason: .stalled, unconfirmed: IntervalSet(4...4))])

        slow.machine.served(at: .zero + .seconds(6))
        outcomes = [slow.at(7), slow.at(8)]
        #expect(outcomes.map { $0?.reason } == [nil, .timedOut])

        outcomes = [pushing.at(13), pushing.at(14)]
        #expect(outcomes.map { $0?.reason } == [nil, .stalled])
    }

    @Test("handover: small writes count as progress while their copies may be leaving, and offered ones only when they are pulled")
    func backlog() {
        var (small, offered) = (Bench(pushedBytes: 80_000, copies: 4, isPushing: false), Bench(pushedBytes: 320_000, isPushing: false))
        let outcomes = [small.at(13), small.at(14), offered.at(3)]
        #expect(outcomes.map { $0?.reason } == [nil, .stalled, .stalled])

        // A sync response that began before the stop.
        offered.machine.served(bytes: 320_000, at: .zero)
        offered.machine.begin(timeout: .seconds(60), ledger: offered.ledger, isPushing: false, now: .zero + .seconds(4))
        let later = [offered.at(13), offered.at(14)]
        #expect(later.map { $0?.reason } == [nil, .stalled])
    }

    @Test("handover: any history fits one question, and the newest versions are asked about singly")
    func groups() {
        var scattered = IntervalSet()
        for version in 1...2_000 as ClosedRange<UInt64> { scattered.insert(2 * version) }
        for versions in [IntervalSet(1...UInt64.max), scattered] {
            let groups = WriteHandover.groups(of: versions)
            #expect(groups.count <= VersionList.readLimit && groups.prefix(512).allSatisfy { $0.lowerBound == $0.upperBound })
            var rest = versions
            for group in groups { rest.remove(group) }
            #expect(rest.isEmpty && groups.allSatisfy { versions.contains($0.lowerBound) })
        }
    }
}
