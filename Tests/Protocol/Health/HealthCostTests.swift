// Goal: what conditions cost stays within its bounds in a cluster of a thousand.
// Method: one or two machines with a table of so many members; the others are played by the test.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol

@Suite struct HealthCostTests {
    private static let count = 1_000
    private static let table = Sample.table(count)

    private struct Player {
        var machine: HealthGossip
        let context: HealthContext

        init(_ number: Int, limits: Limits = Limits()) {
            var configuration = Sample.configuration(number)
            configuration.limits = limits
            machine = HealthGossip(configuration: configuration, random: Random(seed: UInt64(number)))
            context = HealthContext(
                own: Member(record: Sample.record(number), incarnation: 0, state: .alive), members: HealthCostTests.table,
                traits: [MemberTraits(MemberAttributes(features: .healthReports))])
        }

        mutating func sent(_ act: (inout HealthGossip, HealthContext, inout Effects) -> Void) -> [(to: Address, bytes: [UInt8])] {
            var effects = Effects()
            act(&machine, context, &effects)
            machine.checkInvariants()
            return effects.items.compactMap { if case .sendMessage(let to, let bytes) = $0 { (to, bytes) } else { nil } }
        }

        mutating func hear(_ body: HealthMessage.Body, from number: Int, now: Instant) -> [(to: Address, bytes: [UInt8])] {
            let message = HealthMessage(from: Sample.actor(number), at: Sample.address(number), body)
            return sent { $0.receive(message, now: now, context: $1, into: &$2) }
        }
    }

    /// Every member but the first two has a problem with a long text.
    private static let storm: [HealthUpdate] = {
        var health = NodeHealth.sample
        health.problems[0].text = String(repeating: "x", count: 250)
        let words = EncodedHealthReport(health, of: Member(record: Sample.record(2), incarnation: 0, state: .alive))
        return (2..<count).map { HealthUpdate(actor: Sample.actor($0), stamp: HealthStamp(generation: 1, serial: 1), report: words) }
    }()

    private func body(_ bytes: [UInt8]) throws -> HealthMessage.Body {
        try #require(try HealthMessage(from: ByteReader(bytes[Envelope.overhead...])).body)
    }

    @Test("health reports: when a thousand change at once, a node passes each on once to each child, at a bounded rate")
    func stormPassedOn() throws {
        var player = Player(1)
        var rounds = [player.hear(.updates(Self.storm), from: 0, now: .zero)]
        #expect(player.hear(.updates(Self.storm), from: 5, now: .at(milliseconds: 100)).isEmpty)
        for round in 1..<30 {
            rounds.append(player.sent { $0.sendTimerFired(now: .zero + HealthGossip.updatePause * round, context: $1, into: &$2) })
        }
        #expect(rounds.allSatisfy { $0.isEmpty || $0.map(\.to) == (5...8).map(Sample.address) })
        #expect(rounds.joined().allSatisfy { $0.bytes.count <= HealthGossip.updateBytes })
        var passed: [ActorID] = []
        for message in rounds.compactMap(\.first) { if case .updates(let items) = try body(message.bytes) { passed += items.map(\.actor) } }
        #expect(passed == Self.storm.map(\.actor))
    }

    @Test("health reports: one member of a thousand reports a drifting value rarely, and flapping at a bounded rate")
    func pace() {
        func withAttributes(_ alter: (inout NodeHealth, Int) -> Void) -> Int {
            var player = Player(1)
            var stamps: Set<HealthStamp?> = []
            for beat in 0..<100 {
                var health = NodeHealth.sample
                alter(&health, beat)
                _ = player.sent { $0.submit(health, now: .zero + .seconds(6 * beat), context: $1, into: &$2) }
                stamps.insert(player.machine.entries[Sample.actor(1)]?.stamp)
            }
            return stamps.count
        }
        #expect(withAttributes { $0.lag99 = .milliseconds(20 + 5 * $1) } == 2)
        #expect((20...30).contains(withAttributes { $0.hasCaughtUp = $1 % 2 == 0 }))
    }

    @Test("health reports: a newcomer gets those of a thousand in a few bounded answers, and does not pass them on")
    func newcomer() throws {
        var (old, new) = (Player(0), Player(1))
        _ = old.hear(.updates(Self.storm), from: 2, now: .zero)
        var rounds = 0
        while new.machine.entries.count < Self.storm.count, rounds < 10 {
            rounds += 1
            let now = Instant.zero + .seconds(3 * rounds)
            var toOld = [HealthMessage.Body.sums(new.machine.sums(bits: 6))]
            while let question = toOld.popLast() {
                for answer in old.hear(question, from: 1, now: now) where answer.to == Sample.address(1) {
                    #expect(answer.bytes.count <= HealthGossip.answerBytes)
                    let body = try body(answer.bytes)
                    if case .updates = body { continue }
                    let replies = new.hear(body, from: 0, now: now)
                    #expect(replies.allSatisfy { $0.to == Sample.address(0) })
                    toOld += try replies.map { try self.body($0.bytes) }
                }
            }
        }
        #expect((2...4).contains(rounds) && new.machine.sums(bits: 6) == old.machine.sums(bits: 6))
        // However many ask within a second.
        let wants = HealthMessage.Body.wants(Self.storm.map(\.actor))
        let answers = (10..<20).flatMap { number in
            old.hear(wants, from: number, now: .zero + .seconds(60)).filter { $0.to == Sample.address(number) }
        }
        #expect((1...2).contains(answers.count))
    }

    @Test("health reports: no more are kept than members may be")
    func bound() {
        var limits = Limits()
        limits.members = 100
        var player = Player(1, limits: limits)
        _ = player.hear(.updates(Self.storm), from: 0, now: .zero)
        _ = player.sent { $0.submit(.sample, now: .zero, context: $1, into: &$2) }
        #expect(player.machine.entries.count == 100 && player.machine.entries[Sample.actor(1)] != nil)
    }

    @Test("health reports: only those of the latest departures are kept, so they leave room for a new member")
    func departed() {
        var limits = Limits()
        limits.members = Self.count + 20
        var player = Player(1, limits: limits)
        let now = Instant.zero + .seconds(1_000)
        let gone = (0..<30).map { age in
            var item = HealthUpdate(actor: Sample.actor(Self.count + age), stamp: Self.storm[0].stamp, report: Self.storm[0].report)
            (item.state, item.goneFor) = (.down, .seconds(age))
            return item
        }
        _ = player.hear(.updates(gone), from: 0, now: now)
        _ = player.sent { $0.submit(.sample, now: now, context: $1, into: &$2) }
        _ = player.hear(.updates(gone + Self.storm), from: 0, now: now)
        #expect(gone.map { player.machine.entries[$0.actor] != nil } == (0..<30).map { $0 < 10 })
        #expect(Self.storm.allSatisfy { player.machine.entries[$0.actor] != nil })
    }

    @Test("lags: of a thousand fifty are asked at a time, and each has its turn")
    func survey() {
        var player = Player(1)
        let rounds = (0..<20).map { round in player.sent { $0.askForLags(now: .zero + LagSurvey.pause * round, context: $1, into: &$2) } }
        #expect(rounds.allSatisfy { $0.count == LagSurvey.askedLimit })
        #expect(Set(rounds.joined().map(\.to)).count == Self.count - 1)
    }
}
