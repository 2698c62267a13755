// Goal: each member has the standing that its state and evidence justify, for exactly the stated times.
// Method: the tracker is given states, evidence and facts at chosen times, and its published changes are collected.

import PatinaProtocol
import Testing

@testable import PatinaHost

@Suite struct StandingTrackerTests {
    private static let (own, peer) = (ActorID(high: 0, low: 1), ActorID(high: 0, low: 2))

    private static func row(_ actor: ActorID, _ state: Member.State, isEphemeral: Bool = false) -> MemberChanges.Row {
        let (record, attributes) = (
            MemberRecord(actor: actor, address: Address(ipv4: 1, port: 1), generation: 1), MemberAttributes(host: "h\(actor.low)")
        )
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
        init(_ state: Member.State? = .alive, isEphemeral: Bool = false, doubts: DiskDoubts = DiskDoubts()) {
            let rows = state.map { [(row: row(peer, $0, isEphemeral: isEphemeral), since: Instant.zero)] } ?? []
            tracker = StandingTracker(own: own, rows: rows, doubts: doubts, settings: AvailabilitySettings())
            self.isEphemeral = isEphemeral
            if doubts != DiskDoubts() { evidence = .missing }
            at(0)
        }

        /// - Returns: the peer's standing; nil if it is not listed.
        @discardableResult
        func at(_ second: Int, _ state: Member.State? = nil, _ new: StandingTracker.Evidence? = nil) -> HostStanding? {
            evidence = new ?? evidence
            tracker.advance(to: .zero + .seconds(second), facts, isThorough: new != nil) { _ in evidence }
            return show(MemberChanges(rows: state.map { [row(peer, $0, isEphemeral: isEphemeral)] } ?? []), at: second)
        }

        @discardableResult
        func show(_ changes: MemberChanges, at second: Int, isRemoved: Bool = false) -> HostStanding? {
            tracker.show(changes, now: .zero + .seconds(second), evidence: { _ in evidence }, isRemoved: { _ in isRemoved })
            for (actor, host) in tracker.takeChanges() { hosts[actor] = host }
            return hosts[peer]?.standing
        }
    }

    @Test("standings: a graceful stop is in doubt for the restart time, and then the host is gone")
    func leaving() {
        let view = View()
        #expect(view.at(1, .suspect) == .trusted && !view.tracker.needsClock)
        #expect(view.at(10, .left) == .doubted(.restart) && view.tracker.needsClock)
        #expect(view.at(24) == .doubted(.restart) && view.at(25) == .gone && !view.tracker.needsClock)
        // A doubt never brings instances back.
        #expect(view.at(30, .alive, .missing) == .failed && View(nil).at(0, .left) == .gone)
        let failed = View()
        #expect(failed.at(1, .down) == .failed && failed.at(2, .left) == .gone)
    }

    @Test("standings: a host that returns needs evidence in time (how it was absent)", arguments: [Member.State.left, .down, nil])
    func returning(absence: Member.State?) {
        let (view, meanwhile): (View, HostStanding) = (View(absence == nil ? nil : .alive), absence == .left ? .doubted(.restart) : .failed)
        view.at(1, absence)
        #expect(view.at(10, .alive, .missing) == meanwhile && view.tracker.awaitsEvidence(at: .zero + .seconds(10)))
        #expect(view.at(24, nil, .pending) == meanwhile && view.at(25) == .unknown(.restart))
        #expect(!view.tracker.awaitsEvidence(at: .zero + .seconds(25)))
        #expect(view.at(99, nil, .sound) == .trusted && !view.tracker.needsClock)
    }

    @Test("standings: a host that returns is not trusted while its versions are missing, but the wait is limited")
    func gaps() {
        let view = View()
        #expect(view.at(1, nil, .incomplete) == .trusted && view.at(2, .down) == .failed)
        #expect(view.at(10, .alive, .incomplete) == .failed && view.at(11, nil, .sound) == .trusted)
        view.at(20, .down)
        #expect(view.at(30, .alive, .missing) == .failed && view.at(32, nil, .incomplete) == .failed)
        // A host that keeps naming later versions does not extend the wait.
        #expect(view.at(35, nil, .missing) == .failed && view.at(39, nil, .incomplete) == .failed)
        #expect(view.at(40) == .trusted && !view.tracker.needsClock)
    }

    @Test("standings: a process that is replaced unnoticed stays trusted, until it says that its results are stale")
    func replaced() {
        let view = View()
        #expect(view.at(1, .alive, .missing) == .trusted && view.at(2, nil, .pending) == .doubted(.restart))
        #expect(view.at(16) == .doubted(.restart) && view.at(17) == .unknown(.restart))
    }

    @Test("standings: a host that cannot store its results is doubted, then unknown, and trusted once they have arrived")
    func disk() {
        let view = View()
        #expect(view.at(10, nil, .unpublished) == .doubted(.disk) && view.at(309, nil, .unpublished) == .doubted(.disk))
        #expect(view.at(310) == .unknown(.disk) && view.at(311, nil, .pending) == .unknown(.disk))
        #expect(view.at(312, nil, .sound) == .trusted)
        // After a failure it has no last known instances.
        #expect(view.at(320, .down) == .failed && view.at(330, .alive, .unpublished) == .failed && view.at(345) == .unknown(.disk))
        #expect(view.at(350, .left) == .gone)
    }

    @Test("standings: a doubt about a disk outlasts a restart of this node, and its time runs on")
    func diskAfterRestart() {
        let before = View()
        before.at(10, nil, .unpublished)
        let bytes = before.tracker.diskDoubts.bytes(now: .zero + .seconds(10), wall: 1_000_000)
        func restarted(wall: Int64) -> View { View(doubts: DiskDoubts(bytes: bytes, now: .zero, wall: wall, limit: .seconds(300))) }
        let (soon, late, setBack) = (restarted(wall: 1_100_000), restarted(wall: 2_000_000), restarted(wall: 0))
        #expect(soon.at(0, .suspect) == .doubted(.disk) && soon.at(199, .alive) == .doubted(.disk) && soon.at(200) == .unknown(.disk))
        #expect(late.at(0) == .unknown(.disk) && late.at(1, nil, .unpublished) == .unknown(.disk))
        #expect(setBack.at(299) == .doubted(.disk) && setBack.at(300) == .unknown(.disk))
        #expect(late.at(2, nil, .sound) == .trusted && late.tracker.diskDoubts == DiskDoubts())
    }

    @Test("standings: a member that is lost in an isolation is doubted, then unknown, and then failed")
    func isolation() {
        let (view, unserved) = (View(), View(nil))
        view.facts.lostMembers = [Self.peer]
        #expect(view.at(1, .down) == .doubted(.isolation))
        #expect(view.at(2, .alive, .missing) == .doubted(.restart) && view.at(3, .down) == .doubted(.isolation))
        view.facts.servesLastKnown = false
        #expect(view.at(301) == .unknown(.isolation))
        view.facts.lostMembers = []
        #expect(view.at(601) == .failed)
        unserved.facts.lostMembers = [Self.peer]
        #expect(unserved.at(1, .alive, .missing) == .failed && unserved.at(2, .down) == .unknown(.isolation))
    }

    @Test(
        "standings: only an ephemeral member that was not removed outlasts its expiry in an isolation", arguments: [true, false],
        [true, false])
    func forgotten(isEphemeral: Bool, isRemoved: Bool) {
        let view = View(isEphemeral: isEphemeral)
        view.facts.lostMembers = [Self.peer]
        view.at(1, .down)
        let standing = view.show(MemberChanges(forgotten: [Self.peer]), at: 31, isRemoved: isRemoved)
        #expect(standing == (isEphemeral && !isRemoved ? .doubted(.isolation) : nil))
        view.facts.lostMembers = []
        #expect(view.at(40) == nil)
    }

    @Test("standings: a copy that stays out of date puts the other hosts in doubt, but not this one")
    func staleCopy() {
        let view = View()
        view.show(MemberChanges(rows: [Self.row(Self.own, .alive)]), at: 0)
        view.tracker.take(OwnChecks(.current(version: 0)), now: .zero)
        view.facts.staleSince = .zero
        #expect(view.at(9) == .trusted && view.at(10) == .doubted(.staleCopy) && view.tracker.needsClock)
        #expect(view.at(309) == .doubted(.staleCopy) && view.at(310) == .unknown(.staleCopy) && !view.tracker.needsClock)
        #expect(view.hosts[Self.own]?.standing == .trusted)
        view.facts.staleSince = nil
        #expect(view.at(311) == .trusted)
    }

    @Test("standings: catching up does not end the doubt about a member that only the previous run knew")
    func unheard() {
        let view = View(.suspect)
        view.facts.staleSince = .zero
        #expect(view.at(9) == .trusted && view.at(10) == .doubted(.staleCopy))
        view.facts.staleSince = nil
        #expect(view.at(20) == .doubted(.staleCopy) && view.at(21, .alive) == .trusted)
    }

    @Test("standings: after this node's start, earlier departures keep their time, and present members need no evidence")
    func start() {
        let left = View(.left)
        #expect(left.at(14) == .doubted(.restart) && left.at(15) == .gone && View(.down).at(0) == .failed)
        let joining = View(nil)
        joining.facts.isWatching = false
        #expect(joining.at(1, .alive, .missing) == .trusted && joining.at(2, nil, .pending) == .trusted)
        joining.facts.isWatching = true
        #expect(joining.at(3) == .doubted(.restart))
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
        #expect(own(nil)?.standing == .unknown(.restart) && own(OwnChecks(.verifying))?.standing == .unknown(.restart))
        let unstored = ["up": OwnChecks.Result(status: "critical", output: "refused")]
        let host = own(OwnChecks(.unpublished, unstored: unstored))
        #expect(host?.standing == .trusted && host?.unstored == unstored)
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
