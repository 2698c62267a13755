// Goal: numbers that an actor skipped are distinguished from missing versions.
// Method: ledgers with holes are compared with what peers report; then a cluster in which a node skips numbers.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite("Absent versions")
struct AbsentVersionsTests {
    private let own = Sample.actor(0)
    private let other = Sample.actor(1)

    private func ledger(_ actor: ActorID, _ ranges: ClosedRange<UInt64>...) -> VersionLedger {
        var ledger = VersionLedger()
        for range in ranges { ledger.apply(.completed(actor, versions: range)) }
        return ledger
    }

    private func missing(_ absent: AbsentVersions, _ ledger: VersionLedger, _ actor: ActorID) throws -> [ClosedRange<UInt64>] {
        absent.missing(try #require(ledger[actor]), of: actor).ranges
    }

    private func compare(_ absent: inout AbsentVersions, _ ledger: VersionLedger, with peer: VersionLedger) {
        let state = peer.state { _ in true }
        absent.compared(with: state, needs: ledger.needs(comparedTo: state), ledger)
    }

    @Test("absent versions: a gap counts until a peer has the same, and again when another has the versions")
    func comparisons() throws {
        var absent = AbsentVersions(own: own)
        let ledger = ledger(other, 1...3, 10...12, 20...20)
        #expect(try missing(absent, ledger, other) == [4...9, 13...19])
        compare(&absent, ledger, with: self.ledger(other, 1...3, 10...11))
        #expect(try missing(absent, ledger, other) == [13...19], "what lies above the peer's newest version says nothing")
        compare(&absent, ledger, with: self.ledger(other, 1...3, 10...12, 30...30))
        #expect(try missing(absent, ledger, other) == [])
        compare(&absent, ledger, with: self.ledger(other, 1...5, 10...20))
        #expect(try missing(absent, ledger, other) == [4...5, 13...19])
    }

    @Test("absent versions: of peers that catch up like us nothing is learned about the oldest versions")
    func catchingUp() throws {
        var absent = AbsentVersions(own: own)
        let ledger = ledger(other, 50...60)
        compare(&absent, ledger, with: self.ledger(other, 40...70))
        #expect(try missing(absent, ledger, other) == [1...49])
        absent.heard(ledger.fingerprint, ledger)
        #expect(try missing(absent, ledger, other) == [], "with an equal digest there is nothing to catch up with")
    }

    @Test("absent versions: own gaps are skipped numbers unless a peer has the versions")
    func ownVersions() throws {
        var absent = AbsentVersions(own: own)
        let ledger = ledger(own, 1...3, 4_097...4_097)
        #expect(try missing(absent, ledger, own) == [])
        compare(&absent, ledger, with: self.ledger(own, 1...5))
        #expect(try missing(absent, ledger, own) == [4...5])
    }

    @Test("absent versions: an actor that says what it skipped is believed, until a peer has the versions")
    func ownWord() throws {
        var absent = AbsentVersions(own: own)
        let ledger = ledger(other, 1...3, 4_097...4_100)
        let life = MemberLife(startedAt: 1, floor: 4_096, homeFloor: 0, head: 3)
        let record = MemberRecord(actor: other, address: Sample.address(1), generation: 2)
        let member = Member(record: record, incarnation: 0, state: .alive, attributes: MemberAttributes().with(life))
        #expect(try missing(absent, ledger, other) == [4...4_096])
        #expect(try missing(absent.believing([member]), ledger, other) == [])
        // It had lost its newest versions with the power, and skipped their numbers.
        compare(&absent, ledger, with: self.ledger(other, 1...5, 4_097...4_100))
        #expect(try missing(absent.believing([member]), ledger, other) == [4...5])
    }

    @Test("absent versions: the next process knows what this one knew, but for what has come since")
    func recall() throws {
        var absent = AbsentVersions(own: own)
        let ledger = ledger(other, 1...3, 10...12, 20...20)
        compare(&absent, ledger, with: ledger)
        var next = AbsentVersions(own: own)
        next.recall(absent.bytes, self.ledger(other, 1...5, 10...12, 20...20, 30...30))
        #expect(try missing(next, self.ledger(other, 1...5, 10...12, 20...20, 30...30), other) == [21...29])
        // What is cut off is left out.
        for length in absent.bytes.indices {
            var spoilt = AbsentVersions(own: own)
            spoilt.recall(Array(absent.bytes[..<length]), ledger)
            #expect(try missing(spoilt, ledger, other) == [4...9, 13...19])
        }
    }

    @Test("absent versions: the revision moves with each change, and only then")
    func revisions() {
        var absent = AbsentVersions(own: own)
        let whole = ledger(other, 1...9)
        absent.heard(whole.fingerprint, whole)
        #expect(absent.revision == 0)
        let ledger = ledger(other, 1...3, 5...9)
        #expect(ledger.mayHaveGaps && !whole.mayHaveGaps)
        for _ in 0..<3 { absent.heard(ledger.fingerprint, ledger) }
        #expect(absent.revision == 1)
        ledger.checkInvariants()
    }

    @Test("absent versions: what a peer has not either is skipped before the rest of it has come")
    func foretold() throws {
        var absent = AbsentVersions(own: own)
        compare(&absent, VersionLedger(), with: ledger(other, 1...1, 4_097...4_097))
        #expect(try missing(absent, ledger(other, 1...1, 4_097...4_097), other) == [])
        #expect(try missing(absent, ledger(other, 1...1, 5_000...5_000), other) == [4_097...4_999])
    }

    @Test("absent versions: what an actor said that it skipped counts also when its next process says something else")
    func earlierWord() throws {
        var absent = AbsentVersions(own: own)
        absent.memberStarted(other, MemberLife(startedAt: 1, floor: 4_096, homeFloor: 0, head: 1))
        absent.memberStarted(other, MemberLife(startedAt: 2, floor: 8_192, homeFloor: 0, head: 4_097))
        absent.memberStarted(other, nil)
        #expect(try missing(absent, ledger(other, 1...1, 4_097...4_097, 8_193...8_193), other) == [])
    }

    @Test("absent versions: the next owner of a copied database knows what the previous one skipped")
    func copied() throws {
        let ledger = ledger(other, 1...3, 10...12)
        let third = Sample.actor(2)
        var absent = AbsentVersions(own: own)
        absent.recall(AbsentVersions.bytes(of: third, IntervalSet(1...2)) + AbsentVersions.bytes(of: other, IntervalSet(4...9)), ledger)
        #expect(try missing(absent, ledger, other) == [])
        #expect(AbsentVersions.bytes(of: other, IntervalSet()) == [])
    }

    @Test("missing versions: one that came in part counts once nothing more of it comes, and not while it waits for something else")
    func parts() throws {
        var absent = AbsentVersions(own: own)
        var ledger = VersionLedger()
        func buffer(_ sequences: ClosedRange<UInt64>) throws {
            ledger.apply(.buffered(try #require(ChunkID(actor: other, version: 1, sequences: sequences, lastSequence: 9))))
        }
        try buffer(0...3)
        absent.look(at: ledger)
        #expect(try missing(absent, ledger, other) == [], "it may just be arriving")
        absent.look(at: ledger)
        #expect(try missing(absent, ledger, other) == [1...1])
        try buffer(4...5)
        #expect(try missing(absent, ledger, other) == [], "it goes on")
        for _ in 0..<2 { absent.look(at: ledger) }
        #expect(try missing(absent, ledger, other) == [1...1])
        try buffer(6...9)
        for _ in 0..<2 { absent.look(at: ledger) }
        #expect(try missing(absent, ledger, other) == [], "all of it is here")
    }

    @Test("missing versions: what the store fails to write counts until it is there, also of an actor of whom nothing is")
    func failingStore() throws {
        let cluster = TestCluster(3, seed: 7)
        try #require(cluster.run(atMost: .seconds(10)) { $0.isJoined } != nil)
        cluster.transact(1)
        try #require(cluster.run(atMost: .seconds(20)) { $0.isConverged } != nil)
        func missing() -> [UInt64] {
            let absent = cluster.members[0].node.absentVersions
            let ledger = cluster.members[0].node.ledger
            return absent.actors(beside: ledger).map { absent.missing(ledger[$0] ?? LedgerEntry(), of: $0).count }
        }
        cluster.members[0].store.isFailing = true
        for _ in 1...5 { cluster.transact(1) }
        for _ in 1...3 { cluster.transact(2) }
        cluster.run(for: .seconds(5))
        #expect(missing() == [5, 3])
        // Who starts with a full disk learns from its peers what it lacks.
        cluster.crash(0)
        cluster.restart(0)
        cluster.run(for: .seconds(40))
        #expect(missing() == [5, 3])
        cluster.members[0].store.isFailing = false
        try #require(cluster.run(atMost: .seconds(60)) { $0.isConverged } != nil)
        #expect(missing() == [0, 0])
    }

    @Test("absent versions: no node of a cluster misses numbers that another skipped")
    func cluster() throws {
        let cluster = TestCluster(3, seed: 7)
        try #require(cluster.run(atMost: .seconds(10)) { $0.isJoined } != nil)
        for _ in 1...3 { cluster.transact(0) }
        try #require(cluster.run(atMost: .seconds(20)) { $0.isConverged } != nil)
        cluster.members[0].store.floor = 40
        #expect(cluster.transact(0) == 41)
        #expect(cluster.run(atMost: .seconds(30)) { $0.isConverged } != nil)
        cluster.run(for: .seconds(5))
        for member in cluster.members {
            let entry = try #require(member.node.ledger[Sample.actor(0)])
            #expect(entry.gaps.ranges == [4...40])
            #expect(member.node.absentVersions.missing(entry, of: Sample.actor(0)).isEmpty)
        }
    }
}
