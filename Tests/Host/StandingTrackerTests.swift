// Goal: each member has the standing that its state and evidence justify, for exactly the stated times.
// Method: the tracker is given states, evidence and facts at chosen times, and its published changes are collected.

import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct StandingTrackerTests {
    private static let (own, peer) = (ActorID(high: 0, low: 1), ActorID(high: 0, low: 2))

    private static func row(_ actor: ActorID, _ state: Member.State, isEphemeral: Bool = false, generation: UInt64 = 1) -> MemberChanges.Row
    {
        let record = MemberRecord(actor: actor, address: Address(ipv4: 1, port: 1), generation: generation)
        let attributes = MemberAttributes(host: "h\(actor.low)")
        return .init(record: record, state: state, attributes: isEphemeral ? attributes.markedEphemeral() : attributes, roundTripClass: nil)
    }

    /// A node that has caught up, and one peer.
    private final class View {
        var tracker: StandingTracker
        var facts = StandingTracker.Facts(isWatching: true)
        var hosts: [ActorID: ServiceHost] = [:]
        private var evidence = StandingTracker.Evidence.sound
        private let isEphemeral: Bool

        /// - Parameter state: the peer's since second 0, as the previous run left it; nil if it was unknown.
        init(_ state: Member.State? = .alive, isEphemeral: Bool = false, failing: [ActorID] = []) {
            let rows = state.map { [(row: row(peer, $0, isEphemeral: isEphemeral), since: Instant.zero)] } ?? []
            tracker = StandingTracker(own: own, rows: rows, failing: failing, settings: AvailabilitySettings(), now: .zero)
            self.isEphemeral = isEphemeral
            if !failing.isEmpty { evidence = .missing }
            at(0)
        }

        /// - Returns: the peer's standing; nil if it is not listed.
        @discardableResult
        func at(_ second: Int, _ state: Member.State? = nil, _ new: StandingTracker.Evidence? = nil) -> HostStanding? {
            evidence = new ?? evidence
            tracker.advance(to: .zero + .seconds(second), facts, changed: new == nil ? [] : [peer]) { _ in evidence }
            return show(MemberChanges(rows: state.map { [row(peer, $0, isEphemeral: isEphemeral)] } ?? []), at: second)
        }

        @discardableResult
        func show(_ changes: MemberChanges, at second: Int, isRemoved: Bool = false) -> HostStanding? {
            tracker.show(changes, now: .zero + .seconds(second), evidence: { _ in evidence }, isRemoved: { _ in isRemoved })
            for (actor, host) in tracker.takeChanges() { hosts[actor] = host }
            return hosts[peer]?.standing
        }
    }

    @Test("standings: a stopped agent is trusted for the restart time, and then the host is gone")
    func stopping() {
        let view = View()
        #expect(view.at(1, .suspect) == .trusted && !view.tracker.needsClock)
        #expect(view.at(10, .left) == .trusted && view.tracker.needsClock)
        #expect(view.at(24) == .trusted && view.at(25) == .gone && !view.tracker.needsClock)
        #expect(view.at(30, .alive, .missing) == .failed && View(nil).at(0, .left) == .gone)
        let failed = View()
        #expect(failed.at(1, .down) == .failed && failed.at(2, .left) == .gone)
    }

    @Test("standings: a host that has left, or stopped long before this node saw that, is gone at once")
    func leaving() {
        let (early, late, leaves) = (
            View(), View(), StandingTracker.Evidence(checks: .current(version: 0), stoppedAt: .zero - .seconds(15))
        )
        #expect(early.at(1, nil, leaves) == .trusted && early.at(2, .left) == .gone)
        #expect(late.at(1, .left) == .trusted && late.at(2, nil, leaves) == .gone)
    }

    @Test("standings: attempts to start do not renew the restart time, whether or not their ends are seen", arguments: [true, false])
    func startLoop(isSeenLeaving: Bool) {
        let view = View()
        view.at(0, nil, .missing)
        let served = (1...20).filter { attempt in
            if isSeenLeaving { view.at(2 * attempt, .left) }
            let row = Self.row(Self.peer, .alive, generation: UInt64(1 + attempt))
            return view.show(MemberChanges(rows: [row]), at: 2 * attempt) == .trusted
        }
        #expect(served == Array(1...8) && view.at(50, nil, .sound) == .trusted)
    }

    @Test("standings: a host that returns stays as it was until it has evidence (its absence)", arguments: [Member.State.left, .down, nil])
    func returning(absence: Member.State?) {
        let (view, meanwhile): (View, HostStanding) = (View(absence == nil ? nil : .alive), absence == .left ? .trusted : .failed)
        view.at(1, absence, .missing)
        #expect(view.at(10, .alive) == meanwhile && view.tracker.returned.map(\.actor) == [Self.peer])
        #expect(view.at(15, nil, .pending) == meanwhile && view.at(16) == .failed && view.at(98) == .failed)
        #expect(view.at(99, nil, .sound) == .trusted && !view.tracker.needsClock)
    }

    @Test("standings: a host that restarts without being suspected is overdue only once its instances are not served")
    func quickRestart() {
        let view = View()
        view.at(100, nil, .missing)
        view.show(MemberChanges(rows: [Self.row(Self.peer, .alive, generation: 2)]), at: 100)
        #expect(view.at(114) == .trusted && view.tracker.overdue(at: .zero + .seconds(114)).isEmpty)
        #expect(view.at(115) == .failed && view.tracker.overdue(at: .zero + .seconds(115)).map(\.actor) == [Self.peer])
    }

    @Test("standings: only a host that has dropped out waits for its versions, and the wait is limited")
    func gaps() {
        let view = View()
        #expect(view.at(1, nil, .incomplete) == .trusted && view.at(2, .down) == .failed)
        #expect(view.at(10, .alive) == .failed && view.at(11, nil, .sound) == .trusted)
        view.at(20, .down, .missing)
        #expect(view.at(30, .alive) == .failed && view.at(32, nil, .incomplete) == .failed)
        #expect(view.at(39, nil, .incomplete) == .failed && view.at(40) == .trusted && !view.tracker.needsClock)
        #expect(view.at(50, .left) == .trusted && view.at(64, .alive) == .trusted && view.at(66) == .trusted)
    }

    @Test("standings: named failures leave the host trusted, and are withdrawn when their rows have arrived")
    func failures() {
        let view = View()
        var named = CheckEvidence.unpublished
        named.failures = [7]
        #expect(view.at(1, nil, .init(checks: named)) == .trusted && view.at(900) == .trusted)
        // There are too many to name.
        view.at(900, nil, .init(checks: .unpublished))
        #expect(view.hosts[Self.peer]?.failures == [7])
        view.at(901, nil, .incomplete)
        #expect(view.hosts[Self.peer]?.failures == [7] && view.tracker.failingMembers == [Self.peer])
        #expect(view.at(902, nil, .sound) == .trusted && view.hosts[Self.peer]?.failures == [] && view.tracker.failingMembers == [])
    }

    @Test(
        "standings: a setback applies while its version is overdue, also after the member's restart (the version arrives)",
        arguments: [true, false])
    func setbacks(arrives: Bool) {
        let view = View()
        var named = CheckEvidence.current(version: 3)
        named.setbacks = [.init(tag: 6, version: 2), .init(tag: 7, version: 3)]
        view.at(1, nil, .init(checks: named, hasArrived: false, isMerged: { $0 < 3 }))
        #expect(view.hosts[Self.peer]?.failures == [] && view.tracker.needsClock)
        #expect(view.at(2) == .trusted && view.hosts[Self.peer]?.failures == [7] && view.tracker.failingMembers == [])
        view.at(3, nil, .init(checks: .current(version: 4), hasArrived: false, isMerged: { $0 < 3 }))
        #expect(view.hosts[Self.peer]?.failures == [7])
        view.at(4, nil, .init(checks: .current(version: 4), hasArrived: !arrives, isMerged: { _ in arrives }))
        // A later version may overtake it.
        #expect(view.hosts[Self.peer]?.failures == (arrives ? [] : [7]))
        view.at(7)
        #expect(view.hosts[Self.peer]?.failures == [] && !view.tracker.needsClock)
    }

    @Test("standings: merges are watched only while a setback applies, and end it without any time passing")
    func mergedSetback() {
        let view = View()
        var report = CheckEvidence.current(version: 3)
        report.setbacks = [.init(tag: 7, version: 3)]
        view.at(1, nil, .init(checks: report, hasArrived: false, isMerged: { $0 < 3 }))
        #expect(!view.tracker.needsMerges)
        #expect(view.at(2) == .trusted && view.tracker.needsMerges)
        view.at(2, nil, .init(checks: report))
        #expect(view.hosts[Self.peer]?.failures == [] && !view.tracker.needsMerges)
    }

    @Test("standings: a setback ends when the member withdraws it, although neither version is merged")
    func withdrawnSetback() {
        let view = View()
        var report = CheckEvidence.current(version: 3)
        (report.isChange, report.setbacks) = (true, [.init(tag: 7, version: 3)])
        view.at(1, nil, .init(checks: report, hasArrived: false, isMerged: { $0 < 3 }))
        #expect(view.at(2) == .trusted && view.hosts[Self.peer]?.failures == [7])
        (report.version, report.setbacks) = (4, [])
        view.at(3, nil, .init(checks: report, hasArrived: false, isMerged: { $0 < 3 }))
        #expect(view.hosts[Self.peer]?.failures == [])
    }

    @Test("standings: a setback that later ones have pushed off the list is not withdrawn")
    func displacedSetback() {
        let view = View()
        var report = CheckEvidence.current(version: 100)
        report.isChange = true
        for (time, versions) in zip(1..., [3...3, 4...35, 5...35] as [ClosedRange<UInt64>]) {
            report.setbacks = versions.map { .init(tag: UInt32($0), version: $0) }
            view.at(time, nil, .init(checks: report, hasArrived: false, isMerged: { $0 < 3 }))
        }
        #expect(view.hosts[Self.peer]?.failures == Set([3] + Array(5...35)))
    }

    @Test("standings: with failures that are not named, or were known before a restart, only the last known health is left")
    func unnamedFailures() {
        let (view, restarted) = (View(), View(failing: [Self.peer]))
        #expect(view.at(1, nil, .init(checks: .unpublished)) == .lastKnown && view.at(2, nil, .incomplete) == .lastKnown)
        #expect(view.at(300) == .lastKnown && view.at(301) == .failed && view.at(302, nil, .sound) == .trusted)
        #expect(restarted.at(1, .alive) == .lastKnown && restarted.at(2, nil, .sound) == .trusted)
    }

    @Test("standings: a member that is lost in an isolation is last known, then unknown, and then failed")
    func isolation() {
        let (view, unserved) = (View(), View(nil))
        view.facts.lostMembers = [Self.peer]
        #expect(view.at(1, .down) == .lastKnown)
        #expect(view.at(2, .alive, .missing) == .lastKnown && view.at(3, .down) == .lastKnown)
        view.facts.servesLastKnown = false
        #expect(view.at(301) == .unknown)
        view.facts.lostMembers = []
        #expect(view.at(601) == .failed)
        unserved.facts.lostMembers = [Self.peer]
        #expect(unserved.at(1, .alive, .missing) == .failed && unserved.at(2, .down) == .unknown)
    }

    @Test(
        "standings: only an ephemeral member that was not removed outlasts its expiry in an isolation", arguments: [true, false],
        [true, false])
    func forgotten(isEphemeral: Bool, isRemoved: Bool) {
        let view = View(isEphemeral: isEphemeral)
        view.facts.lostMembers = [Self.peer]
        view.at(1, .down)
        let standing = view.show(MemberChanges(forgotten: [Self.peer]), at: 31, isRemoved: isRemoved)
        #expect(standing == (isEphemeral && !isRemoved ? .lastKnown : nil))
        view.facts.lostMembers = []
        #expect(view.at(40) == nil)
    }

    @Test("standings: a member that stays unheard after a start, and all members in a silence, are last known")
    func silence() {
        let view = View(.suspect)
        #expect(view.at(9) == .trusted && view.at(10) == .lastKnown && view.at(21, .alive) == .trusted)
        view.facts.isSilent = true
        #expect(view.at(40) == .lastKnown)
        view.facts.isSilent = false
        #expect(view.at(41) == .trusted)
    }

    @Test("standings: after this node's start, earlier departures keep their time, and present members need no evidence")
    func start() {
        let left = View(.left)
        #expect(left.at(14) == .trusted && left.at(15) == .gone && View(.down).at(0) == .failed)
        #expect(View(.suspect).at(14, .left) == .trusted && View(.suspect).at(15, .left) == .gone)
        let joining = View(nil)
        joining.facts.isWatching = false
        #expect(joining.at(1, .alive, .missing) == .trusted && joining.at(2, nil, .pending) == .trusted)
        joining.facts.isWatching = true
        #expect(joining.at(3) == .trusted && joining.at(18) == .failed)
    }

    @Test("standings: a member that the previous run saw absent needs evidence, even before this node has caught up")
    func rememberedAbsence() {
        let view = View(.down)
        view.facts.isWatching = false
        #expect(view.at(1, .alive, .missing) == .failed && view.at(2, nil, .pending) == .failed && view.at(3, nil, .sound) == .trusted)
    }

    @Test("standings: this host is unknown until its checks are verified, and serves unstored results itself")
    func ownHost() {
        let view = View()
        func own(_ checks: OwnChecks?) -> ServiceHost? {
            if let checks { view.tracker.take(checks, now: .zero) }
            view.show(MemberChanges(rows: [Self.row(Self.own, .alive)]), at: 0)
            return view.hosts[Self.own]
        }
        #expect(own(nil)?.standing == .unknown && own(OwnChecks(.verifying))?.standing == .unknown)
        let unstored = ["up": OwnChecks.Result(status: "critical", output: "refused")]
        let host = own(OwnChecks(.unpublished, unstored: unstored))
        #expect(host?.standing == .trusted && host?.unstored == unstored)
    }

    @Test("awaited changes: one that is missing for 10 seconds is overdue, although later ones arrive")
    func awaitedChanges() {
        var (awaited, applied) = (AwaitedChanges(), Set<UInt64>())
        func overdue(at second: Int, announced version: UInt64, isChange: Bool = true) -> Bool {
            var evidence = CheckEvidence.current(version: version)
            evidence.isChange = isChange
            awaited.review(Self.row(Self.peer, .alive).record, evidence, now: .zero + .seconds(second), isApplied: applied.contains)
            return !awaited.overdue(at: .zero + .seconds(second)).isEmpty
        }
        #expect(!overdue(at: 0, announced: 1, isChange: false) && !overdue(at: 20, announced: 2))
        applied = [3]
        #expect(!overdue(at: 29, announced: 3) && overdue(at: 30, announced: 3))
        applied = [2, 3]
        #expect(!overdue(at: 31, announced: 3) && awaited.isEmpty)
    }

    @Test(
        "merge failures: the copy is current 2 seconds after the last one if all is well, and after 30 unless nothing has improved",
        arguments: [(false, false, 2), (false, true, 30), (true, false, 30), (true, true, nil)] as [(Bool, Bool, Int?)])
    func mergeFailures(isFailing: Bool, lacksVersions: Bool, seconds: Int?) {
        var (merges, lack) = (MergeFailures(), MissingVersionSummary())
        lack.versions = lacksVersions ? 1 : 0
        #expect(!merges.isBehind)
        for second in [-20, 0] { merges.failed(now: .zero + .seconds(second)) }
        let end = (0..<100).first { second in
            merges.advance(to: .zero + .seconds(second), isFailing: isFailing, lack: lack)
            return !merges.isBehind
        }
        #expect(end == seconds)
    }

    @Test("merge failures: the copy is out of date while the store has finished nothing for 5 seconds, however long its queue is")
    func stalledMerges() {
        var (merges, lack) = (MergeFailures(), MissingVersionSummary())
        lack.queued = 100
        let behind = (0..<20).filter { second in
            lack.stored = UInt64(second < 15 ? min(second, 7) : second)
            merges.advance(to: .zero + .seconds(second), isFailing: false, lack: lack)
            return merges.isBehind
        }
        #expect(behind == [12, 13, 14])
    }
}

extension StandingTracker.Evidence {
    fileprivate static let (sound, missing, pending) = (Self(checks: .current(version: 1)), Self(), Self(checks: .verifying))
    fileprivate static let incomplete = Self(checks: .current(version: 1), hasArrived: false)
}
