// Goal: a caller that waits for peers to have a version is notified once, at the right moment and about the right members.
// Method: the machine alone; members are made up, and their answers are given to it.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct ConfirmationsTests {
    /// The machine of node 0, and what it wanted last.
    private struct Asker {
        var machine = Confirmations(configuration: Sample.configuration(0))
        var now = Instant.zero
        private(set) var effects: [Effect] = []

        mutating func ask(
            _ wanted: ConfirmationRequest.Wanted, version: UInt64 = 5, regional: Bool = false, among members: [Member],
            unheard: [MemberRecord] = []
        ) {
            let request = ConfirmationRequest(
                number: version, version: version, wanted: wanted, isRegional: regional, patience: .seconds(10))
            run { $0.begin(request, among: members, unheard: unheard, now: $1, into: &$2) }
        }

        mutating func answer(by member: Int, _ versions: UInt64..., of actor: Int = 0, over messenger: Int = 0) {
            let list = VersionList(address: Sample.address(messenger), actor: Sample.actor(actor), versions: versions)
            run { $0.confirmed(list, by: Sample.actor(member), into: &$2) }
        }

        mutating func run(_ body: (inout Confirmations, Instant, inout Effects) -> Void) {
            var wanted = Effects()
            body(&machine, now, &wanted)
            machine.checkInvariants()
            effects = wanted.items
        }

        mutating func wait(until time: Duration) {
            now = .zero + time
            run { $0.timePassed(now: $1, into: &$2) }
        }

        /// The members that were asked just now.
        var asked: [Int] { (0..<64).filter { member in effects.contains { Self.isMessage($0, to: Sample.address(member)) } } }

        /// Whom others were asked to ask, and which others.
        var errands: [(asked: ActorID, messenger: Address)] {
            effects.compactMap { effect in
                guard case .sendMessage(let address, let bytes) = effect else { return nil }
                var reader = ByteReader(bytes)
                guard (try? Envelope.read(from: &reader)) != nil,
                    case .indirectQuestion(let list, let asked)? = try? BroadcastRecord.read(from: &reader)
                else { return nil }
                return list.actor == Sample.actor(0) ? (asked, address) : nil
            }
        }

        private static func isMessage(_ effect: Effect, to address: Address) -> Bool {
            if case .sendMessage(address, _) = effect { true } else { false }
        }

        var told: ConfirmedVersion? {
            for case .notify(.confirmed(_, let confirmation)) in effects { return confirmation }
            return nil
        }
    }

    private func members(_ numbers: ClosedRange<Int>, region: String? = nil) -> [Member] {
        numbers.map { number in
            Member(
                record: Sample.record(number), incarnation: 0, state: .alive, roundTrip: .milliseconds(Int64(100 - number)),
                attributes: MemberAttributes(region: region))
        }
    }

    @Test("confirmations: version 0 needs all that the node had applied, shown by a position or by an equal digest")
    func positions() {
        var (asker, ledger) = (Asker(), VersionLedger())
        ledger.apply(.completed(Sample.actor(0), versions: 1...3))
        let behind = ledger.completeVersions
        ledger.apply(.completed(Sample.actor(7), versions: 1...1))
        let request = ConfirmationRequest(number: 1, version: 0, wanted: .atLeast(2), patience: .seconds(10))
        var peers = members(1...3)
        // Member 3 runs an older release.
        for index in 0..<3 { peers[index].attributes = peers[index].attributes.with(features: index < 2 ? .positions : .core) }
        asker.run { $0.begin(request, among: peers, ledger: ledger, now: $1, into: &$2) }
        #expect(asker.asked == [1, 2] && asker.told == nil)
        asker.answer(by: 1, 0)
        asker.run { $0.holds(Sample.actor(1), behind, into: &$2) }
        asker.run { $0.holds(Sample.actor(2), ledger.completeVersions, into: &$2) }
        #expect(asker.told == nil)
        asker.wait(until: .milliseconds(40))
        #expect(asker.asked == [1])
        asker.run { $0.holds(Sample.actor(3), nil, into: &$2) }
        #expect(asker.told == ConfirmedVersion(version: 0, holders: [Sample.actor(2), Sample.actor(3)], missing: []))
    }

    @Test("confirmations: the answer comes with the last that is wanted, and names those that were asked in vain")
    func atLeast() {
        var asker = Asker()
        asker.ask(.atLeast(2), among: members(1...3))
        #expect(asker.asked == [1, 2, 3] && asker.told == nil)
        asker.answer(by: 3, 5)
        // A duplicate, another version, another actor, a non-member: none of them counts.
        asker.answer(by: 3, 5)
        asker.answer(by: 1, 4)
        asker.answer(by: 1, 5, of: 2)
        asker.answer(by: 9, 5)
        #expect(asker.told == nil)
        asker.answer(by: 1, 4, 5)
        #expect(asker.told == ConfirmedVersion(version: 5, holders: [Sample.actor(3), Sample.actor(1)], missing: []))
        asker.answer(by: 2, 5)
        #expect(asker.told == nil, "told once")
    }

    @Test("confirmations: the nearest are asked first, and all after a pause")
    func nearestFirst() {
        var asker = Asker()
        asker.ask(.atLeast(1), among: members(1...40))
        // The higher its number, the nearer a member is here.
        #expect(asker.asked == Array(33...40))
        asker.answer(by: 35, 6)
        asker.wait(until: .milliseconds(1_000))
        #expect(asker.asked == Array(1...40))
        asker.wait(until: .milliseconds(2_999))
        #expect(asker.effects.isEmpty)
    }

    @Test("confirmations: on timeout, the members that have the version and those that are missing are reported")
    func timeOver() {
        var asker = Asker()
        asker.ask(.atLeast(3), among: members(1...2))
        asker.answer(by: 2, 5)
        for second in 1...9 { asker.wait(until: .seconds(Int64(second))) }
        #expect(asker.told == nil)
        asker.wait(until: .seconds(10))
        #expect(asker.told == ConfirmedVersion(version: 5, holders: [Sample.actor(2)], missing: [Sample.actor(1)]))
    }

    @Test("confirmations: all are those that stay; who goes is missing and not waited for")
    func all() {
        var asker = Asker()
        asker.ask(.all, among: members(1...3))
        asker.answer(by: 1, 5)
        asker.run { $0.departed(Sample.actor(3), into: &$2) }
        #expect(asker.told == nil)
        asker.answer(by: 2, 5)
        #expect(asker.told == ConfirmedVersion(version: 5, holders: [Sample.actor(1), Sample.actor(2)], missing: [Sample.actor(3)]))
        asker.ask(.all, among: [])
        #expect(asker.told == ConfirmedVersion(version: 5, holders: [], missing: []))
    }

    @Test("confirmations: a region is the members that say that they are in it")
    func region() {
        var asker = Asker()
        var configuration = Sample.configuration(0)
        configuration.attributes = MemberAttributes(region: "ams")
        asker.machine = Confirmations(configuration: configuration)
        asker.ask(.all, regional: true, among: members(1...2, region: "ams") + members(3...3, region: "sjc") + members(4...4))
        #expect(asker.asked == [1, 2])
    }

    @Test("confirmations: a question is answered at once, or when the version has come")
    func answers() {
        var asker = Asker()
        var ledger = VersionLedger()
        ledger.apply(.completed(Sample.actor(1), versions: 1...4))
        let question = VersionList(address: Sample.address(1), actor: Sample.actor(1), versions: [4, 5])
        asker.run { $0.asked(question, ledger: ledger, now: $1, into: &$2) }
        #expect(asker.asked == [1])
        asker.run { $0.answer(from: ledger, into: &$2) }
        #expect(asker.effects.isEmpty)
        ledger.apply(.completed(Sample.actor(1), versions: 5...5))
        asker.run { $0.answer(from: ledger, into: &$2) }
        #expect(asker.asked == [1])
        asker.run { $0.answer(from: ledger, into: &$2) }
        #expect(asker.effects.isEmpty, "answered once")
    }

    @Test("confirmations: too many at once are answered with no holders, and questions beyond the limit are counted")
    func bounds() {
        var asker = Asker()
        for version in 1...UInt64(Confirmations.Bounds.waits) { asker.ask(.atLeast(1), version: version, among: members(1...1)) }
        #expect(asker.told == nil)
        asker.ask(.atLeast(1), version: .max, among: members(1...1))
        #expect(asker.effects.contains(.measure(.dropped(.confirmations))) && asker.told?.holders == [])
        let ledger = VersionLedger()
        let questions = UInt64(Confirmations.Bounds.questions)
        asker.run { machine, now, effects in
            for version in 1...questions + 1 {
                let list = VersionList(address: Sample.address(1), actor: Sample.actor(1), versions: [version])
                machine.asked(list, ledger: ledger, now: now, into: &effects)
            }
        }
        #expect(asker.effects == [.measure(.dropped(.confirmations))])
    }
    @Test("confirmations: all does not mean none when peers are expected, and a member that comes up is asked")
    func nobodyHeard() {
        var asker = Asker()
        let down = members(1...2).map { Member(record: $0.record, incarnation: 0, state: .down, roundTrip: nil) }
        asker.ask(.all, among: down)
        #expect(asker.told == ConfirmedVersion(version: 5, holders: [], missing: [Sample.actor(1), Sample.actor(2)]))
        asker.ask(.all, among: members(3...3) + down)
        #expect(asker.asked == [3], "those that are down are not waited for where somebody is heard")
        // A process that has just started has not heard of those of the last one.
        asker.ask(.all, version: 6, among: [], unheard: [Sample.record(4)])
        #expect(asker.told == nil)
        asker.run { $0.joined(Sample.record(4), into: &$2) }
        #expect(asker.asked == [4])
        asker.answer(by: 4, 6)
        #expect(asker.told == ConfirmedVersion(version: 6, holders: [Sample.actor(4)], missing: []))
        asker.ask(.atLeast(1), version: 7, among: [])
        asker.run { $0.joined(Sample.record(5), into: &$2) }
        asker.answer(by: 5, 7)
        #expect(asker.told?.holders == [Sample.actor(5)])
    }

    @Test("confirmations: who does not answer is asked by others, and at once the next time")
    func errands() {
        var asker = Asker()
        asker.ask(.all, among: members(1...4))
        #expect(asker.errands.isEmpty)
        for member in 1...3 { asker.answer(by: member, 5) }
        asker.wait(until: .seconds(1))
        #expect(asker.errands.count == IndirectQuestions.forwarders && asker.errands.allSatisfy { $0.asked == Sample.actor(4) })
        #expect(asker.errands.allSatisfy { $0.messenger != Sample.address(4) })
        asker.answer(by: 4, 5, over: 2)
        #expect(asker.told?.missing == [])
        asker.ask(.all, version: 6, among: members(1...4))
        #expect(asker.errands.count == IndirectQuestions.forwarders && asker.errands.allSatisfy { $0.asked == Sample.actor(4) })
        // It is heard again.
        asker.answer(by: 4, 6)
        asker.ask(.all, version: 7, among: members(1...4))
        #expect(asker.errands.isEmpty)
    }

    @Test("confirmations: a messenger asks in its own name, and passes the answer on")
    func messenger() {
        var messenger = Asker()
        let list = VersionList(address: Sample.address(1), actor: Sample.actor(1), versions: [5])
        messenger.run { $0.sent(list, to: Sample.record(2), into: &$2) }
        #expect(messenger.asked == [2])
        messenger.run { $0.sent(list, to: nil, into: &$2) }
        #expect(messenger.effects.isEmpty)
        let answer = VersionList(address: Sample.address(0), actor: Sample.actor(1), versions: [5])
        messenger.run { $0.confirmed(answer, by: Sample.actor(2), asker: Sample.record(1), into: &$2) }
        #expect(messenger.asked == [1])
        messenger.run { $0.confirmed(answer, by: Sample.actor(2), into: &$2) }
        #expect(messenger.effects.isEmpty)
        // What another messenger has asked, and what is meant for a previous holder of this address.
        messenger.run { $0.confirmed(list, by: Sample.actor(2), asker: Sample.record(1), into: &$2) }
        #expect(messenger.effects.isEmpty)
        let former = MemberRecord(actor: Sample.actor(1), address: Sample.address(0), generation: 1)
        messenger.run { $0.confirmed(answer, by: Sample.actor(2), asker: former, into: &$2) }
        #expect(messenger.effects.isEmpty)
    }
}
