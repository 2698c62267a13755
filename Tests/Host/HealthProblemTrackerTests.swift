// Goal: a health problem opens once, closes once, and keeps its text while only numbers change.
// Method: a tracker, or a whole monitor, is given symptoms at set times; its health problems and its log are compared.

import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaHost

/// So many seconds after the origin.
func instantAt(_ seconds: Int) -> Instant { .zero + .seconds(seconds) }

@Suite struct HealthProblemTrackerTests {
    private final class Lines: Sendable {
        let all = Mutex<[String]>([])
    }

    private let lines = Lines()
    private var log: HealthMonitor.Log {
        { [lines] _, text, metadata in lines.all.withLock { $0.append("\(metadata["kind"] ?? "") \(text)") } }
    }
    private var logged: [String] { lines.all.withLock { $0 } }

    @Test("health problems: one that comes and goes begins once, and ends when it has stayed away")
    func flapping() {
        var tracker = HealthProblemTracker(resolveDelay: .seconds(5))
        for second in 0..<20 {
            tracker.update(
                with: second % 4 == 0 ? [Symptom(.disk, "full")] : [], now: instantAt(second), wall: 1_000 + Int64(second), log)
            #expect(tracker.healthProblems == [HealthProblem(.disk, "full", since: 1_000)])
        }
        tracker.update(with: [], now: instantAt(22), wall: 0, log)
        #expect(tracker.healthProblems == [])
        #expect(logged == ["disk health problem: full", "disk health problem resolved"])
    }

    @Test("health problems: numbers are refreshed once a minute, and other text at once")
    func steadiness() {
        var tracker = HealthProblemTracker(resolveDelay: .seconds(5))
        let texts = [(0, "9 left"), (30, "10 left"), (60, "7 left"), (61, "6 left"), (62, "none left")].map { second, text in
            tracker.update(with: [Symptom(.disk, text, about: "room")], now: instantAt(second), wall: 0, log)
            return tracker.healthProblems.map(\.text)
        }
        #expect(texts == [["9 left"], ["9 left"], ["7 left"], ["7 left"], ["none left"]])
        #expect(logged.count == 1)
    }

    @Test("health problems: one that is only counted now is not said to be over")
    func displaced() {
        var tracker = HealthProblemTracker(resolveDelay: .zero)
        let all = (0..<12).map { Symptom(.cutOff, "host-\($0)") }
        tracker.update(with: [all[11]], now: instantAt(0), wall: 0, log)
        tracker.update(with: Symptom.limited(all, more: "more"), now: instantAt(1), wall: 0, log)
        #expect(tracker.healthProblems.count == Symptom.namedLimit + 1 && tracker.healthProblems.last?.text == "more: 2")
        #expect(!logged.contains("cut_off health problem resolved"))
    }

    @Test("health problems: being alone is a symptom at once, and a health problem only some time after a start or a stall")
    func isolationProblem() {
        var watch = HealthMonitor(HealthSettings(), now: .zero, log: log)
        func isReported(at second: Int, isAlone: Bool = true) -> Bool {
            let problems = watch.take(
                HealthMonitor.Sample(at: instantAt(second), wall: 0, symptoms: isAlone ? [Symptom(.cutOff, "x")] : []))
            #expect(problems == (isAlone ? ["x"] : []))
            return !watch.healthProblems.isEmpty
        }
        #expect([0, 5, 10].map { isReported(at: $0) } == [false, false, true])
        #expect([15, 20].map { isReported(at: $0, isAlone: false) } == [true, false])
        #expect([300, 305, 310].map { isReported(at: $0) } == [false, false, true])
    }

    @Test("health problems: a check that was overtaken, or is of a node that has left, opens none")
    func stale() {
        var watch = HealthMonitor(HealthSettings(), now: .zero, log: log)
        _ = watch.take(HealthMonitor.Sample(at: instantAt(2), wall: 0))
        _ = watch.take(HealthMonitor.Sample(at: instantAt(1), wall: 0, symptoms: [Symptom(.other, "x")]))
        _ = watch.take(HealthMonitor.Sample(at: instantAt(3), wall: 0, symptoms: [Symptom(.other, "x")], hasLeft: true))
        #expect(watch.healthProblems == [] && logged == [])
    }

    @Test("health problems: repaired rows are reported for a while after each repair")
    func repaired() {
        var watch = HealthMonitor(HealthSettings(), now: .zero, log: log)
        let checks: [(Int, UInt64)] = [(0, 0), (5, 2), (604, 2), (605, 2), (610, 3)]
        #expect(checks.map { watch.take(HealthMonitor.Sample(at: instantAt($0), wall: 0, repaired: $1)).count } == [0, 1, 1, 0, 1])
    }

    @Test("health problems: tables are read seldom, but at every turn while one is named")
    func purge() {
        var watch = HealthMonitor(HealthSettings(), now: .zero, log: log)
        _ = watch.take(HealthMonitor.Sample(at: .zero, wall: 0))
        func wantsMore(after rows: Int, hour: Int) -> Bool {
            var table = DatabaseStatistics.Table(name: "events")
            table.rows = UInt64(rows)
            watch.take(tables: [table], now: instantAt(hour * 3_600))
            return watch.wantsTables(now: instantAt(hour * 3_600 + 30))
        }
        #expect((0...24).filter { wantsMore(after: 100_000 * $0, hour: $0) } == [24])
        #expect(!wantsMore(after: 5, hour: 25))
        #expect(watch.wantsTables(now: instantAt(26 * 3_600)))
    }
}
