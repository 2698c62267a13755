import PatinaProtocol
import PatinaStore
import Testing

@testable import PatinaRuntime

@Suite("Quarantine list")
struct QuarantineListTests {
    private let day = QuarantineList.suspicionMilliseconds
    private let template = GuardedWork(.template, 1, 2, 0)

    private func version(_ number: Int) -> GuardedWork { GuardedWork(ActorID(high: 1, low: 2), version: UInt64(number)) }

    private func crash(_ work: GuardedWork, _ flags: GuardedWork.Flags = [], at time: Int64) -> QuarantineList.Crash {
        QuarantineList.Crash(work: work, flags: flags, signal: 11, time: time)
    }

    private func list(_ crashes: [QuarantineList.Crash]) -> QuarantineList {
        var list = QuarantineList(build: 1)
        for crash in crashes { list.record(crash) }
        return list
    }

    private func quarantined(after crashes: QuarantineList.Crash...) -> [GuardedWork] { list(crashes).quarantined.map(\.work) }

    @Test("quarantine: the first crash only makes the next start merge one version at a time")
    func firstCrash() {
        let list = list([crash(version(1), at: 5)])
        let policy = list.mergePolicy(isStarting: true, at: 6)
        #expect(policy.quarantined == [] && policy.isIsolating && !policy.splitsGroups && !policy.takesSnapshots)
        #expect(!list.mergePolicy(isStarting: false, at: 6).isIsolating)
        #expect(!list.mergePolicy(isStarting: true, at: 5 + day).isIsolating)
        #expect(!list.callsForIsolation(ofTemplates: true, at: 6))
    }

    @Test("quarantine: work is quarantined when it crashes alone, or twice within a day")
    func proof() {
        #expect(quarantined(after: crash(version(1), at: 1), crash(version(2), .isolated, at: 2)) == [version(2)])
        #expect(quarantined(after: crash(version(1), at: 1), crash(version(1), at: 2)) == [version(1)])
        #expect(quarantined(after: crash(version(1), at: 1), crash(version(1), at: 1 + day)) == [])
        #expect(quarantined(after: crash(version(1), at: 1), crash(version(1), at: 1)) == [])
    }

    @Test("quarantine: a crash of a query counts against a template only when that rendered alone")
    func indirect() {
        #expect(quarantined(after: crash(template, .indirect, at: 1), crash(template, .indirect, at: 2)) == [])
        let list = list([crash(template, [.indirect, .isolated], at: 1)])
        #expect(list.quarantined.map(\.work) == [template])
        #expect(list.mergePolicy(isStarting: true, at: 2) == MergePolicy())
    }

    @Test("quarantine: crashes that no version explains stop all merges")
    func unexplained() {
        let (first, second, last) = (crash(.merges, at: 1), crash(.merges, .isolated, at: 2), crash(.merges, .isolated, at: 4))
        #expect(list([first]).mergePolicy(isStarting: true, at: 2).splitsGroups)
        #expect(quarantined(after: first, second) == [])
        #expect(quarantined(after: first, second, last) == [.merges])
        #expect(quarantined(after: first, second, crash(version(1), .isolated, at: 3), last) == [version(1)])
    }

    @Test("quarantine: its entries are bounded, and one version too many stops all merges")
    func limits() {
        let full = list((1...QuarantineList.limit + 2).map { crash(version($0), .isolated, at: Int64($0)) })
        #expect(full.quarantined.map(\.work) == (1...QuarantineList.limit).map(version) + [.merges])
        let suspects = list((0...QuarantineList.suspectLimit).map { crash(version($0), at: Int64($0)) })
        #expect(suspects.entries.map(\.work) == (1...QuarantineList.suspectLimit).map(version))
    }

    @Test("quarantine: released work goes back after one crash, however long it was there")
    func release() {
        var list = list([crash(version(1), .isolated, at: 1), crash(version(2), .isolated, at: 2)])
        list.prune(at: 9 * day) { _ in false }
        #expect(list.release(at: 9 * day) { $0 == version(1) }.map(\.work) == [version(1)])
        #expect(list.quarantined.map(\.work) == [version(2)])
        list.record(crash(version(1), at: 9 * day + 1))
        #expect(list.quarantined.count == 2)
    }

    @Test("quarantine: another build retries everything but what has crashed that build itself")
    func upgrade() {
        func started(build: UInt64, crashed: UInt64) -> [GuardedWork] {
            var list = list([crash(version(1), .isolated, at: 1)])
            list.start(build: build, after: (crash(version(2), .isolated, at: 2), crashed), at: 3)
            return list.quarantined.map(\.work)
        }
        #expect(started(build: 1, crashed: 1) == [version(1), version(2)])
        #expect(started(build: 2, crashed: 1) == [])
        #expect(started(build: 2, crashed: 2) == [version(2)])
    }

    @Test("quarantine: its file is read back, and a damaged one is refused")
    func text() {
        let list = list([crash(version(1), .isolated, at: 1), crash(template, at: 2)])
        #expect(QuarantineList(text: list.text) == list)
        for line in ["suspect 1 1 1 1 1 1 1", "suspect 9 1 1 1 1 1 1\n", "suspect 1 1 1 1 1 1 \(UInt64.max)\n", "other 1 1 1 1 1 1 1\n"] {
            #expect(QuarantineList(text: list.text + line) == nil)
        }
        #expect(QuarantineList(text: "") == nil)
    }
}
