// Goal: removed hosts stay out, forgotten ones may return, and nothing waits for either.
// Method: small clusters of nodes with fake stores. The records are given to each node as its engine would.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

extension TestCluster {
    fileprivate func give(_ removals: [HostRemoval], to numbers: [Int]) {
        for number in numbers { handle(Event(.storeUpdated(StoreUpdate(clusterRecords: removals.map(\.record)))), at: number) }
    }

    fileprivate func listed(at number: Int) -> [ActorID] { members[number].node.members.map(\.record.actor) }

    fileprivate static func joined(_ count: Int, configure: @escaping (inout NodeConfiguration) -> Void = { _ in }) -> TestCluster {
        let cluster = TestCluster(count, configure: configure)
        cluster.run(for: .seconds(7))
        #expect(cluster.isJoined)
        return cluster
    }
}

@Suite struct RemovalTests {
    private let key = PublicKeyID(bytes: [UInt8](repeating: 7, count: 16))
    private let firstTwo = [Sample.actor(0), Sample.actor(1)]

    private func removal(_ number: Int, _ scope: HostRemoval.Scope = .permanent, keys: [PublicKeyID] = []) -> HostRemoval {
        HostRemoval(
            actor: Sample.actor(number), name: "cedar", scope: scope, keys: keys, author: Sample.actor(0), authorName: "ash", time: 5)
    }

    @Test("removal: records and notices survive encoding, and truncated ones are refused")
    func encoding() throws {
        let key = try #require(key)
        for removal in [removal(2, keys: [key]), removal(2, .forgotten(throughGeneration: 9))] {
            #expect(HostRemoval(removal.record) == removal)
            let notice = RemovalNotice(sender: Sample.actor(1), removal: removal)
            #expect(try RemovalNotice(from: ByteReader(notice.bytes(cluster: 7)[Envelope.overhead...])) == notice)
            for count in removal.record.value.indices {
                #expect(HostRemoval(ClusterRecord(kind: .removal, key: "", value: Array(removal.record.value[..<count]))) == nil)
            }
        }
        let life = MemberLife(startedAt: 1, floor: 0, homeFloor: 0)
        let attributes = MemberAttributes(host: "ash").markedEphemeral().with(keyIDs: [key, key]).with(life)
        #expect(attributes.keyIDs == [key] && attributes.isEphemeral && attributes.life == life)
        #expect(Event(.command(.advertiseKeys([key]))).encodedCommand == .advertiseKeys([key]))
    }

    @Test("removal: a running host is dropped, is told, and stops sending", arguments: [false, true])
    func dropped(byKey: Bool) throws {
        let key = try #require(key)
        let cluster = TestCluster.joined(3) { if $0.actor == Sample.actor(2) { $0.attributes = $0.attributes.with(keyIDs: [key]) } }
        let removal = byKey ? removal(9, keys: [key]) : removal(2)
        cluster.give([removal], to: [0, 1])
        cluster.transact(2)
        cluster.run(for: .seconds(7))
        #expect(cluster.members[2].node.ownRemoval == removal)
        for number in [0, 1] {
            #expect(cluster.listed(at: number) == firstTwo && cluster.members[number].store.savedMembers.map(\.actor) == firstTwo)
            #expect(cluster.members[number].store.ledger.actors.isEmpty)
        }
        var sent = 0
        cluster.filter = { number, effect in
            switch effect {
            case .sendDatagram, .sendMessage, .openSession: if number == 2 { sent += 1 }
            default: break
            }
            return true
        }
        cluster.transact(2)
        cluster.handle(.commanded(.rejoin), at: 2)
        cluster.run(for: .seconds(15))
        #expect(sent == 0)
    }

    @Test("removal: a confirmation by all members neither waits for a removed one nor reports it as missing")
    func confirmation() {
        let cluster = TestCluster.joined(3)
        cluster.crash(2)
        let request = ConfirmationRequest(number: 1, version: cluster.transact(0), wanted: .all, patience: .seconds(30))
        cluster.handle(.commanded(.confirm(request)), at: 0)
        cluster.run(for: .milliseconds(200))
        cluster.give([removal(2)], to: [0])
        let expected = Notice.confirmed(1, ConfirmedVersion(version: request.version, holders: [Sample.actor(1)], missing: []))
        #expect(cluster.notices.contains { $0.notice == expected })
    }

    @Test("removal: a forgotten member returns from a partition, and its next failure is reported")
    func forgotten() {
        let cluster = TestCluster.joined(3)
        let removal = removal(2, .forgotten(throughGeneration: 1))
        cluster.partition([2])
        cluster.run(for: .seconds(15))
        cluster.give([removal], to: [0, 1])
        #expect(cluster.listed(at: 0) == firstTwo)
        cluster.heal()
        cluster.give([removal], to: [2])
        #expect(cluster.run(atMost: .seconds(60)) { $0.isJoined } != nil)
        cluster.crash(2)
        cluster.run(for: .seconds(15))
        #expect(cluster.members[0].node.member(Sample.actor(2))?.state == .down)
    }

    @Test("removal: a namesake that ran side by side with a dead member does not replace it")
    func namesake() {
        let cluster = TestCluster.joined(2) {
            $0.attributes = MemberAttributes(host: "same").with(MemberLife(startedAt: 1 + $0.actor.low, floor: 0, homeFloor: 0))
        }
        cluster.crash(0)
        cluster.run(for: .seconds(30))
        #expect(cluster.members[1].node.member(Sample.actor(0))?.state == .down)
    }

    @Test("removal: discarding pieces restores the ledger that never had them, and keeps deferred versions")
    func pieces() {
        var ledger = VersionLedger()
        ledger.apply(.completed(Sample.actor(1), versions: 1...2))
        ledger.apply(.buffered(Sample.id(1, 3, 0...4, of: 4)))
        let before = ledger
        ledger.apply(.buffered(Sample.id(1, 5, 0...1, of: 4)))
        ledger.apply(.buffered(Sample.id(2, 1, 2...3, of: 4)))
        let results = [1, 2, 1].map { ledger.discardPieces(of: Sample.actor($0)) }
        ledger.checkInvariants()
        #expect(results == [true, true, false] && ledger == before)
    }

    @Test("removal: a version is written off once, stays so after a restart, and counts again when a member offers it")
    func writtenOff() {
        let (actor, version) = (Sample.actor(1), IntervalSet(1...1))
        var ledger = VersionLedger()
        ledger.apply(.buffered(Sample.id(1, 1, 0...1, of: 4)))
        var (lost, absent) = (LostVersions(), AbsentVersions(own: Sample.actor(0)))
        func review(at seconds: Int64, offered: IntervalSet = IntervalSet()) -> IntervalSet {
            lost.review(
                actor, missing: IntervalSet(), offered: offered, canJudge: true, &absent, ledger, now: .at(milliseconds: 1_000 * seconds))
        }
        let reports = [0, 14, 15, 16, 40].map { review(at: $0) }
        #expect(reports == [IntervalSet(), IntervalSet(), version, IntervalSet(), IntervalSet()])
        for _ in 0..<2 { absent.look(at: ledger) }
        #expect(absent.missing(ledger[actor] ?? LedgerEntry(), of: actor).isEmpty)
        var next = AbsentVersions(own: Sample.actor(0))
        next.recall(absent.bytes, ledger)
        #expect(next.writtenOff[actor] == version)
        _ = review(at: 41, offered: version)
        #expect(absent.missing(ledger[actor] ?? LedgerEntry(), of: actor) == version)
    }

    @Test("removal: only the gaps after a dead writer's leap are reported as lost", arguments: [Merge.leap, Merge.leap - 100])
    func leap(length: UInt64) {
        let cluster = TestCluster.joined(3) { $0.attributes = $0.attributes.with(MemberLife(startedAt: 1, floor: 0, homeFloor: 0)) }
        var last = cluster.transact(0)
        // The first gap stands for the numbers that a clone skipped when it started.
        for skipped in [4_000, length, 2] {
            cluster.members[0].store.floor = last + skipped
            last = cluster.transact(0)
        }
        cluster.run(for: .seconds(30))
        cluster.crash(0)
        cluster.run(for: .seconds(90))
        for member in cluster.members[1...] {
            #expect(member.node.lostVersions[Sample.actor(0)] == IntervalSet((last - 2)...(last - 1)))
            #expect(member.node.lack.versions == 0)
        }
    }

    @Test("removal: a gap in a dead writer's versions may stand for writes", arguments: [0, 2] as [UInt64])
    func awaitedWriter(missing: UInt64) throws {
        let cluster = TestCluster.joined(3) { $0.attributes = $0.attributes.with(MemberLife(startedAt: 1, floor: 0, homeFloor: 0)) }
        cluster.members[0].store.floor = cluster.transact(0) + missing
        cluster.transact(0)
        cluster.run(for: .seconds(30))
        let writer = try #require(cluster.members[1].node.member(cluster.members[0].node.configuration.actor))
        cluster.crash(0)
        cluster.run(for: .seconds(90))
        #expect(cluster.members[1].node.mayLackWrites(of: writer) == (missing > 0))
    }

    @Test("removal: a leap that no peer has confirmed stops counting as missing, and only the known versions beside it are reported")
    func unconfirmedLeap() {
        let (actor, last) = (Sample.actor(1), Merge.leap)
        var ledger = VersionLedger()
        ledger.apply(.buffered(Sample.id(1, last, 0...1, of: 4)))
        var (lost, absent) = (LostVersions(), AbsentVersions(own: Sample.actor(0)))
        lost.strand(IntervalSet(1...2), of: actor)
        let missing = absent.missing(ledger[actor] ?? LedgerEntry(), of: actor)
        #expect(missing == IntervalSet(1...(last - 1)))
        let reports = [0, 15_000, 40_000].map {
            lost.review(actor, missing: missing, offered: IntervalSet(), canJudge: true, &absent, ledger, now: .at(milliseconds: $0))
        }
        #expect(reports.map { Array($0.ranges) } == [[], [1...2, last...last], []])
        #expect(absent.missing(ledger[actor] ?? LedgerEntry(), of: actor).isEmpty)
    }

    @Test("removal: a node writes off its own version when the only member that has it is gone, and fetches it if that member returns")
    func ownVersion() {
        let cluster = TestCluster.joined(3)
        let (writer, holder) = (cluster.members[0], cluster.members[2])
        let backup = writer.store
        cluster.partition([1])
        let version = cluster.transact(0)
        cluster.run(for: .seconds(1))
        cluster.crash(0)
        cluster.crash(2)
        writer.store = backup
        writer.store.floor = 10
        // The holder offers the version, but does not get to read it.
        holder.storeLatency = .seconds(600)
        for number in [0, 2] { cluster.restart(number) }
        cluster.run(for: .seconds(5))
        cluster.transact(0)
        cluster.run(for: .seconds(20))
        #expect(writer.node.lack.versions == 1 && writer.node.lostVersions.isEmpty)
        cluster.crash(2)
        cluster.run(for: .seconds(60))
        // While it is alone, it cannot know what the others have.
        #expect(writer.node.lostVersions.isEmpty)
        cluster.heal()
        cluster.run(for: .seconds(90))
        #expect(writer.node.lack.versions == 0)
        #expect(writer.node.lostVersions[Sample.actor(0)] == IntervalSet(version...version))
        holder.storeLatency = .milliseconds(1)
        cluster.restart(2)
        cluster.run(for: .seconds(60))
        #expect(writer.store.ledger.isComplete(Sample.actor(0), version) && writer.node.lostVersions.isEmpty)
    }
}
