import PatinaHost
import PatinaProtocol
import Testing

@Suite struct CommitScheduleTests {
    /// A schedule with one unsynced transaction, and a second one that has just begun.
    private func shared(syncTime: Duration = .zero) -> CommitSchedule {
        var schedule = CommitSchedule(syncTime: syncTime, now: .zero)
        for event in [CommitSchedule.Event.began, .ended(isRestorable: true), .began] { schedule.handle(event, now: .zero) }
        return schedule
    }

    private func action(_ schedule: CommitSchedule, _ event: CommitSchedule.Event, after milliseconds: Int = 0) -> CommitSchedule.Action {
        var schedule = schedule
        return schedule.handle(event, now: .zero + .milliseconds(milliseconds))
    }

    @Test("commit schedule: whatever could reveal or lose an unsynced transaction is preceded by a sync")
    func syncsFirst() {
        for event in [CommitSchedule.Event.requested(isSingleRowWrite: false), .executed(revealsUnsynced: true)] {
            #expect(action(shared(), event) == .sync)
            #expect(action(CommitSchedule(now: .zero), event) == .proceed)
        }
        #expect(action(shared(), .ended(isRestorable: false)) == .sync)
        #expect(action(shared(), .requested(isSingleRowWrite: true)) == .proceed)
    }

    @Test("commit schedule: unsynced transactions wait for a client as long as a sync takes, and never beyond the turn")
    func waiting() {
        #expect(action(shared(), .waited, after: 1) == .sync)
        #expect(action(shared(syncTime: .milliseconds(5)), .waited, after: 4) == .proceed)
        #expect(action(shared(syncTime: .seconds(1)), .waited, after: 20) == .sync)
        #expect(action(shared(), .requested(isSingleRowWrite: true), after: 20) == .sync)
    }

    @Test("commit schedule: a turn is limited in size and age")
    func limits() {
        var schedule = shared()
        #expect(schedule.admits(at: .zero) && !schedule.admits(at: .zero + .milliseconds(20)))
        for _ in 2..<64 { schedule.handle(.began, now: .zero) }
        #expect(!schedule.admits(at: .zero))
    }
}
