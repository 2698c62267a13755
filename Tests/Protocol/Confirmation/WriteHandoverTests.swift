// Goal: a stopping node waits exactly as long as its writes are reaching a peer, and names those that have not.
// Method: the machine alone, with a ledger and given times. graceful-stop.toml and stop-after-a-burst.toml in
// scenarios/networks cover whole nodes.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct WriteHandoverTests {
    private struct Bench {
        var machine = WriteHandover(configuration: Sample.configuration(0))
        var ledger = VersionLedger()
        var effects = Effects()
        var members = (1...5).map { Member(record: Sample.record($0), incarnation: 0, state: .alive) }

        /// Peer 1 has shown that it has versions 1 to 3, and the node has written the others since.
        init(head: UInt64 = 5, timeout: Int64 = 60, pushedBytes: Int = 0, copies: Int = 1, isPushing: Bool = true) {
            ledger.apply(.completed(Sample.actor(0), versions: 1...3))
            machine.agrees(Sample.record(1), with: ledger, now: .zero)
            ledger.apply(.completed(Sample.actor(0), versions: 3...head))
            machine.wrote(bytes: pushedBytes, copies: copies, now: .zero)
            machine.begin(timeout: .seconds(timeout), isPushing: isPushing, now: .zero)
        }

        mutating func at(_ seconds: Int64, peers: Int = 5) -> HandoverOutcome? {
            let members = members
            return machine.advance(
                address: Sample.address(0), ledger: ledger, hasPeers: peers > 0, peers: { (0..<peers).map { Sample.address($0 + 1) } },
                member: { actor in members.first { $0.record.actor == actor } }, now: .zero + .seconds(seconds), into: &effects)
        }

        mutating func confirm(_ versions: [UInt64], by peer: Int = 1, at seconds: Int64) {
            let list = VersionList(address: Sample.address(0), actor: Sample.actor(0), versions: versions)
            machine.confirmed(list, by: Sample.record(peer), now: .zero + .seconds(seconds))
        }

        /// Lets peer 1 answer each question at once, as every release does, until no further one follows.
        mutating func answer(lacking: IntervalSet, at seconds: Int64) throws -> HandoverOutcome? {
            while true {
                effects = Effects()
                if let outcome = at(seconds, peers: 1) { return outcome }
                guard !asked.isEmpty else { return nil }
                for case .sendMessage(_, let bytes) in effects.items {
                    var reader = ByteReader(bytes)
                    _ = try Envelope.read(from: &reader)
                    guard case .question(let list)? = try BroadcastRecord.read(from: &reader) else { throw MalformedInput("no question") }
                    confirm(list.versions.filter { !lacking.contains($0) }, at: seconds)
                }
            }
        }

        var asked: [Address] { effects.items.compactMap { if case .sendMessage(let address, _) = $0 { address } else { nil } } }
    }

    @Test("handover: peers are asked in turn until they have confirmed every version, or one has this node's digest")
    func complete() {
        var bench = Bench()
        let waiting = [bench.at(0), bench.at(1)]
        #expect(waiting == [nil, nil] && bench.asked == [1, 2, 3, 4, 5, 1].map(Sample.address))
        var other = bench
        bench.confirm([4], by: 2, at: 1)
        bench.confirm([5], by: 3, at: 1)
        other.machine.agrees(Sample.record(4), with: other.ledger, now: .zero + .seconds(1))
        let outcomes = [bench.at(1), other.at(1)]
        #expect(outcomes.allSatisfy { $0 == HandoverOutcome(reason: .complete, unconfirmed: IntervalSet()) })
        #expect(!bench.machine.isWaiting)
    }

    @Test("handover: it ends without a peer, without progress, and at the timeout, and names the unconfirmed versions")
    func incomplete() {
        var (alone, stalled, slow, pushing) = (Bench(), Bench(), Bench(timeout: 8), Bench(pushedBytes: 320_000))
        let outcome = alone.at(0, peers: 0)
        #expect(outcome == HandoverOutcome(reason: .noPeer, unconfirmed: IntervalSet(4...5)))

        _ = stalled.at(0)
        stalled.confirm([5], at: 2)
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
        offered.machine.begin(timeout: .seconds(60), isPushing: false, now: .zero + .seconds(4))
        let later = [offered.at(13), offered.at(14)]
        #expect(later.map { $0?.reason } == [nil, .stalled])
    }

    @Test(
        "handover: a version that the peer lacks is named, wherever it is in a long history", arguments: [4, 5, 1_027, 1_028, 2_500, 3_000])
    func everyVersion(missing: UInt64) throws {
        var bench = Bench(head: 3_000)
        let lacking = IntervalSet(missing...missing)
        var patient = bench
        #expect(try bench.answer(lacking: lacking, at: 0) == nil)
        #expect(bench.at(3) == HandoverOutcome(reason: .stalled, unconfirmed: lacking))

        #expect(try patient.answer(lacking: lacking, at: 0) == nil)
        #expect(try patient.answer(lacking: IntervalSet(), at: 1)?.reason == .complete)
    }

    @Test("handover: ranges from sync settle a history that is too long to ask about")
    func ranges() throws {
        var bench = Bench(head: 1 << 40)
        _ = bench.at(0)
        bench.machine.holds(Sample.record(2), IntervalSet(1...(1 << 40)).subtracting(IntervalSet(77...77)), now: .zero)
        var stalled = bench
        #expect(stalled.at(3) == HandoverOutcome(reason: .stalled, unconfirmed: IntervalSet(77...77)))
        #expect(try bench.answer(lacking: IntervalSet(), at: 1)?.reason == .complete)
    }

    @Test("handover: a version that is committed meanwhile is handed over too")
    func lateCommit() {
        var bench = Bench()
        _ = bench.at(0)
        bench.ledger.apply(.completed(Sample.actor(0), versions: 6...6))
        bench.confirm([4, 5], at: 0)
        let outcomes = [bench.at(0), bench.at(3)]
        #expect(outcomes == [nil, HandoverOutcome(reason: .stalled, unconfirmed: IntervalSet(6...6))])
    }

    @Test("handover: a peer's versions stop counting when it restarts, is replaced, is removed, or departs before others")
    func formerHolders() {
        func unconfirmed(peers: Int, after change: (inout Bench) -> Void) -> IntervalSet? {
            var bench = Bench(head: 3)
            change(&bench)
            return bench.at(3, peers: peers)?.unconfirmed
        }
        let successor = MemberRecord(actor: Sample.actor(9), address: Sample.address(1), generation: 1)
        for peers in [0, 5] {
            #expect(unconfirmed(peers: peers) { $0.machine.joined(Sample.record(2)) } == IntervalSet())
            #expect(unconfirmed(peers: peers) { $0.members[0].record.generation += 1 } == IntervalSet(1...3))
            #expect(unconfirmed(peers: peers) { $0.machine.joined(successor) } == IntervalSet(1...3))
            #expect(unconfirmed(peers: peers) { $0.members.removeFirst() } == IntervalSet(1...3))
            #expect(unconfirmed(peers: peers) { $0.members[0].state = .left } == (peers == 0 ? IntervalSet() : IntervalSet(1...3)))
        }
    }

    @Test("handover: a sync session shows its server and its client which of their versions the other has")
    func sessions() throws {
        func seen(_ harness: SyncHarness) -> [IntervalSet] {
            harness.outputs.compactMap { if case .ownVersionsSeen(let versions, Sample.actor(1)) = $0 { versions } else { nil } }
        }
        var ledger = VersionLedger()
        ledger.apply(.completed(Sample.actor(0), versions: 1...9))
        let partial = PartialState(version: 5, lastSequence: 1, missing: IntervalSet(1...1))
        let behind = ActorState(actor: Sample.actor(0), head: 5, gaps: IntervalSet(1...2), partials: [partial])
        for (state, expected) in [(behind, [IntervalSet(3...4)]), (ActorState(actor: Sample.actor(1), head: 1), [])] {
            let client = SyncHarness(ledger: ledger)
            let id = try #require(client.openSession(with: 1, digest: Fingerprint(high: 1, low: 1)))
            client.receive(id, .state(.init(fingerprint: .zero, isLast: true, state: PeerState(actors: [state]))), isFirst: true)
            #expect(seen(client) == expected)
        }
        for head in [0, 8, 9] as [UInt64] {
            var other = VersionLedger()
            other.apply(.completed(Sample.actor(0), versions: 0...head))
            other.apply(.completed(Sample.actor(1), versions: 1...1))
            let (server, id) = (SyncHarness(ledger: ledger), SessionID(.peer, 1))
            server.handle(.sessionOpened(id, from: Sample.address(1)))
            let buckets = other.bucketDigests(bits: VersionLedger.bucketBits)
            server.receive(id, .greeting(.init(actor: Sample.actor(1), fingerprint: other.fingerprint, buckets: buckets)), isFirst: true)
            #expect(seen(server) == (head == 9 ? [IntervalSet(1...9)] : []))
        }
    }
}
