// Goal: each detector reports its health problem, clears it, and ignores what only resembles it.
// Method: it is shown numbers at given times; the times at which it says something are compared.

import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct HealthDetectorTests {
    private let settings = HealthSettings()

    // MARK: Disk

    @Test("write failures: they count until something is written, and a probe reports that only when no other writer tries")
    func writeFailures() {
        var writes = WriteFailures()
        #expect(writes.problem == nil && !writes.needsProbe(now: instantAt(100)))
        let hasChanged = [
            writes.failed("database or disk is full", now: instantAt(100)), writes.failed("disk quota exceeded", now: instantAt(110)),
        ]
        #expect(hasChanged == [true, false])
        #expect(writes.problem?.contains("quota") == true)
        #expect(!writes.needsProbe(now: instantAt(125)))
        #expect(writes.needsProbe(now: instantAt(130)))
        writes.succeeded()
        #expect(writes.problem == nil)
    }

    @Test("disk: low free space is reported until there is clearly more")
    func littleRoom() {
        var watch = DiskSpaceDetector()
        let sizes: [UInt64] = [256, 255, 257, 287, 288, 257]
        #expect(sizes.map { watch.update(free: $0 << 20, of: "/a", settings, now: .zero).count } == [0, 1, 1, 1, 0, 0])
    }

    /// The minutes of five hours at which a disk is named.
    private func filling(_ megabytes: (Int) -> Int) -> [Int] {
        var watch = DiskSpaceDetector()
        return (0..<300).filter { !watch.update(free: UInt64(megabytes($0)) << 20, of: "/a", settings, now: instantAt($0 * 60)).isEmpty }
    }

    @Test("disk: one that fills is named after an hour, and no more when that has stopped")
    func fills() throws {
        let minutes = filling { 40_000 - 200 * min($0, 100) }
        let (first, last) = (try #require(minutes.first), try #require(minutes.last))
        #expect((60...70).contains(first) && (100...170).contains(last) && minutes == Array(first...last))
    }

    @Test("disk: a load that ends, and a pace at which it lasts for days, are none")
    func lasts() {
        #expect(filling { 40_000 - 1_000 * min($0, 35) } == [])
        #expect(filling { 40_000 - 10 * $0 } == [])
    }

    // MARK: Clocks

    /// What is said at readings of both clocks, in milliseconds.
    private func jumps(_ readings: [(boot: Int64, wall: Int64)]) -> [String?] {
        var jumps = ClockJumpDetector()
        return readings.map { boot, wall in
            let reading = ClockJumpDetector.Reading(wall: wall * 1_000_000, boot: boot * 1_000_000)
            return jumps.update(with: reading, settings, now: .zero + .milliseconds(boot)).map { String($0.text.prefix { $0 != ";" }) }
        }
    }

    @Test("clock: a jump is named with its way and size, for a while")
    func jump() {
        let (forward, back) = ("the clock of this host jumped forward by 60 min", "the clock of this host jumped back by 10 s")
        let readings: [(Int64, Int64)] = [(0, 0), (5_000, 3_605_000), (604_000, 4_204_000), (605_000, 4_205_000), (610_000, 4_200_000)]
        #expect(jumps(readings) == [nil, forward, forward, nil, back])
    }

    @Test("clock: a leap second, a clock that is drawn to the right time, and a process that stood still are no jumps")
    func noJump() {
        #expect(jumps([(0, 0), (5_000, 4_000), (10_000, 9_400), (3_610_000, 3_609_400)]) == [nil, nil, nil, nil])
    }

    @Test("clock: who is ahead is named, and this host where several are")
    func apart() {
        var leads = ClockSkewDetector(settings)
        let actors = (1...9).map { ActorID(high: 1, low: $0) }
        let record = MemberRecord(actor: actors[0], address: Address(ipv4: 1, port: 1), generation: 1)
        let members = [Member(record: record, incarnation: 0, state: .alive, attributes: MemberAttributes(host: "host-1"))]
        #expect(leads.symptom(among: members, now: .zero) == nil)
        leads.note(actors[0], by: .seconds(30), now: .zero)
        #expect(leads.symptom(among: members, now: .zero)?.text.contains("writes from host-1 are dated 30 s ahead") == true)
        leads.note(actors[1], by: .seconds(30), now: .zero)
        #expect(leads.symptom(among: members, now: .zero)?.text.contains("find which of these clocks") == true)
        for actor in actors { leads.note(actor, by: .seconds(30), now: instantAt(10)) }
        let text = leads.symptom(among: members, now: instantAt(609))?.text ?? ""
        #expect(text.contains("set the clock of this host") && !text.contains("\(actors[ClockSkewDetector.limit])"))
        #expect(leads.symptom(among: members, now: instantAt(610)) == nil)
    }

    // MARK: Behind

    @Test("behind: begins at the threshold, ends at half of it, and not by a standstill alone")
    func behind() {
        var watch = ReplicationLagDetector()
        let named = [(59, 900), (500, 5), (60, 900), (31, 900), (29, 900), (59, 900)].map { behind, awake in
            watch.update(behind: .seconds(behind), missing: 5, hasCaughtUp: true, awake: .seconds(awake), settings, now: .zero) != nil
        }
        #expect(named == [false, false, true, true, false, false])
    }

    @Test("behind: a first load is none while it gets on")
    func firstLoad() {
        var watch = ReplicationLagDetector()
        let first = stride(from: 0, to: 9_000, by: 5).first { second in
            let (time, missing) = (Duration.seconds(second), UInt64(10_000 - min(second, 3_600)))
            return watch.update(behind: time, missing: missing, hasCaughtUp: false, awake: time, settings, now: .zero + time) != nil
        }
        #expect(first == 3_600 + 600)
    }

    // MARK: Tables

    /// The hours of four days at which a table is named.
    private func growing(_ settings: HealthSettings = HealthSettings(), hasCaughtUp: Bool = true, _ rows: (Int) -> Int) -> [Int] {
        var watch = TableGrowthDetector()
        return (0..<96).filter { hour in
            var table = DatabaseStatistics.Table(name: "Events")
            table.rows = UInt64(rows(hour))
            return !watch.update(with: [table], hasCaughtUp: hasCaughtUp, settings, now: instantAt(hour * 3_600)).isEmpty
        }
    }

    @Test("tables: one that grows is named after a day, until it has stopped or is purged")
    func grows() {
        #expect(growing { 100_000 * min($0, 48) } == Array(24..<54))
        #expect(growing { $0 < 40 ? 100_000 * $0 : 5 } == Array(24..<40))
        #expect(growing { $0 < 40 ? 100_000 * $0 : 2_500_000 } == Array(24..<40))
    }

    @Test("tables: small ones, loads, daily tides, slow growth, catching up and those that are meant to grow are none")
    func doesNotGrow() {
        var lenient = settings
        lenient.growingTables = ["events"]
        #expect(growing { 1_000 * $0 } == [])
        #expect(growing { 5_000_000 * min($0, 10) } == [])
        #expect(growing { 2_000_000 + 100_000 * ($0 % 24) } == [])
        #expect(growing { 50_000_000 + 10_000 * $0 } == [])
        #expect(growing(hasCaughtUp: false) { 100_000 * $0 } == [])
        #expect(growing(lenient) { 100_000 * $0 } == [])
    }

    // MARK: Subscribers

    /// Whether a subscription is named, at looks that are half a minute apart.
    private func slow(awake: Int = 900, _ checks: [(backlog: UInt64, stalled: Int)]) -> [Bool] {
        var watch = SlowSubscriberDetector()
        return checks.enumerated().map { number, look in
            var subscription = DatabaseStatistics.Subscription(id: "a", sql: "SELECT 1")
            (subscription.listeners, subscription.backlog, subscription.stalled) = (1, look.backlog, .seconds(look.stalled))
            return !watch.update(with: [subscription], awake: .seconds(awake), settings, now: instantAt(number * 30)).isEmpty
        }
    }

    @Test("subscribers: one that takes nothing, or less than comes, is named until it has nearly all")
    func slowListener() {
        #expect(slow([(5, 30), (500, 60), (400, 0), (50, 0)]) == [false, true, true, false])
        #expect(slow([(2_000, 0), (3_000, 1), (4_000, 0), (3_000, 0), (0, 0)]) == [false, false, true, true, false])
    }

    @Test("subscribers: one that has nothing to take, that gains, or whose agent stood still is not")
    func soundListener() {
        #expect(!slow([(0, 600), (0, 630)]).contains(true))
        #expect(!slow([(9_000, 0), (7_000, 0), (8_000, 0), (4_000, 0), (2_000, 0)]).contains(true))
        #expect(!slow(awake: 3, [(5, 600)]).contains(true))
    }
}
