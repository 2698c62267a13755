import Testing

@testable import PatinaCore
@testable import PatinaProtocol

/// Versions that the store refuses, again and again, beside new ones that it refuses for the first time.
@Suite("Refused versions")
struct RefusedVersionsTests {
    private let actor = ActorID(high: 1, low: 1)

    @Test("refused versions: the pauses grow, whatever else is refused, and have an end")
    func pauses() {
        var refused = RefusedVersions()
        var now = Instant.zero
        var asked = 0
        // For an hour each of ten versions is asked for whenever it may be, and a new one is written every ten seconds.
        for second in 0..<3_600 as Range<UInt64> {
            let resting = refused.resting(at: now)[actor] ?? IntervalSet()
            if second % 10 == 0 { refused.add(actor, 100 + second, now: now) }
            for version in 1...10 as ClosedRange<UInt64> where !resting.contains(version) {
                refused.add(actor, version, now: now)
                asked += 1
            }
            now = now + .seconds(1)
        }
        #expect(asked < 10 * 25)
        #expect(asked >= 10 * 12)
    }

    @Test("refused versions: one that is refused once may be asked for a second later, and is forgotten")
    func once() {
        var refused = RefusedVersions()
        refused.add(actor, 7, now: .zero)
        #expect(refused.resting(at: .zero) == [actor: IntervalSet(7...7)])
        #expect(refused.resting(at: .zero + .seconds(1)) == [:])
        refused.add(actor, 8, now: .zero + .seconds(50))
        #expect(refused.resting(at: .zero + .milliseconds(50_500)) == [actor: IntervalSet(8...8)])
        #expect(refused.resting(at: .zero + .seconds(51)) == [:])
    }

    @Test("refused versions: a new writer gets its pause, however many writers were refused before")
    func churn() {
        var refused = RefusedVersions()
        for number in 0..<1_100 { refused.add(Sample.actor(number), 1, now: .zero) }
        #expect(refused.resting(at: .zero).count == 1_024)
        let later = Instant.zero + .seconds(10)
        refused.add(Sample.actor(2_000), 7, now: later)
        #expect(refused.resting(at: later) == [Sample.actor(2_000): IntervalSet(7...7)])
    }

    @Test("refused versions: what does not fit the schema rests until that changes, however many others come between")
    func unfitting() {
        var refused = RefusedVersions()
        var ledger = VersionLedger()
        for version in 1...10_000 as ClosedRange<UInt64> {
            if version % 2 == 0 {
                ledger.apply(.completed(actor, versions: version...version))
            } else {
                refused.add(unfitting: version, of: actor, beside: ledger[actor])
            }
        }
        refused.add(actor, 10_001, now: .zero)
        let resting = refused.resting(at: .zero + .seconds(86_400))[actor] ?? IntervalSet()
        #expect((1...10_000).allSatisfy { $0 % 2 == 0 || resting.contains($0) })
        #expect(!resting.contains(10_001))
        #expect(refused.resting(at: .zero)[actor]?.contains(10_001) == true)
        refused.schemaChanged()
        #expect(refused.resting(at: .zero + .seconds(1)) == [:])
    }
}
