import PatinaProtocol

/// Decides the `HostStanding` of each member. It is a pure state machine.
///
/// A member is trusted while it is present and has not said otherwise. One that this node has seen absent must first show `CheckEvidence`.
/// All times count from when this node learned of a change, so no clocks need to agree.
struct StandingTracker {
    /// After the local copy has been out of date for this long, the results of all other members are in doubt.
    static let staleCopyTime = Duration.seconds(10)
    /// The longest wait for the rest of incomplete evidence. The missing versions may have been skipped, or may never be accepted.
    static let gapTime = Duration.seconds(8)

    /// What is known about the checks of a member that is present.
    enum Evidence {
        /// They are current, or its release does not tell.
        case sound
        /// It has not reported on them since it started or returned, or the version that it named has not arrived.
        case missing
        /// The version that it named has arrived, but others from its absence have not. One of them may record a failed check.
        case incomplete
        /// It is running its checks again.
        case pending
        case unpublished
    }

    /// The state of this node, as far as the standings depend on it.
    struct Facts: Equatable {
        /// The node has caught up, so a member that it now learns of has been absent.
        var isWatching = false
        /// See `IsolationDetector`.
        var lostMembers: Set<ActorID> = []
        var servesLastKnown = true
        /// Since when the local copy has been out of date.
        var staleSince: Instant?
    }

    /// A period in which a member is not trusted.
    private struct Wait {
        var doubt: HostStanding.Doubt
        /// Its instances could be served when the period began, so they are last known ones. A doubt never brings others back.
        var isServed: Bool
        var until: Instant
        /// When the member is trusted despite missing versions. It is set when its evidence is first found incomplete.
        var gapDeadline: Instant?

        /// Returns nil once the deadline for the missing versions has passed.
        func awaitingGaps(now: Instant) -> Wait? {
            let deadline = gapDeadline ?? now + StandingTracker.gapTime
            return now < deadline ? Wait(doubt: doubt, isServed: isServed, until: until, gapDeadline: deadline) : nil
        }
    }

    private struct Entry {
        var host: ServiceHost
        var isEphemeral = false
        var wait: Wait?
        /// The protocol has forgotten it, but it may only be cut off.
        var isForgotten = false
        /// Only the previous run knew it.
        var isUnheard = false
    }

    private enum Copy { case current, doubted, unknown }

    private let own: ActorID
    private let settings: AvailabilitySettings
    private var entries: [ActorID: Entry] = [:]
    /// The members whose standing changes with time, or when a version arrives.
    private var waiting: Set<ActorID> = []
    private var changes = ServiceHostChanges()
    private var facts = Facts()
    private var copy = Copy.current
    private var ownChecks: OwnChecks?

    /// - Parameters:
    ///   - rows: the members as the previous run left them, with the time of each state change.
    ///   - doubts: that run's `diskDoubts`.
    init(own: ActorID, rows: [(row: MemberChanges.Row, since: Instant)], doubts: DiskDoubts, settings: AvailabilitySettings) {
        (self.own, self.settings) = (own, settings)
        for (row, since) in rows where row.record.actor != own {
            var entry = Entry(host: ServiceHost(record: row.record, state: row.state, since: since, standing: .trusted))
            Self.describe(&entry, by: row)
            entry.isUnheard = row.state == .suspect
            entry.wait = doubts.servedUntil[row.record.actor].map { Wait(doubt: .disk, isServed: true, until: $0) }
            if !row.state.isPresent { entry.wait = Wait(doubt: .restart, isServed: true, until: since + settings.restartTime) }
            entries[row.record.actor] = entry
            changes[row.record.actor] = entry.host
        }
    }

    // MARK: Inputs

    /// Takes the changes of `__patina_members`.
    ///
    /// - Parameter isRemoved: whether an operator has had a member forgotten.
    mutating func show(_ shown: MemberChanges, now: Instant, evidence: (ActorID) -> Evidence, isRemoved: (MemberRecord) -> Bool) {
        for actor in shown.forgotten {
            guard let entry = entries[actor] else { continue }
            // Ephemeral hosts are forgotten long before an isolation ends.
            if entry.isEphemeral, entry.host.standing.doubt == .isolation, !isRemoved(entry.host.record) {
                entries[actor]?.isForgotten = true
            } else {
                forget(actor)
            }
        }
        for row in shown.rows {
            let (actor, old) = (row.record.actor, entries[row.record.actor]?.host)
            var entry = entries[actor] ?? Entry(host: ServiceHost(record: row.record, state: row.state, since: now, standing: .failed))
            Self.describe(&entry, by: row)
            if old?.state != row.state { entry.host.since = now }
            if old?.state.isPresent != row.state.isPresent || row.state == .left && old?.state != .left {
                let isFirstSight = old == nil && row.state.isPresent && !facts.isWatching
                entry.wait = isFirstSight ? nil : wait(for: .restart, after: entry.host.standing, now: now)
            }
            entries[actor] = entry
            if entry.host != old { changes[actor] = entry.host }
            judge(actor, now: now, evidence)
        }
    }

    mutating func take(_ checks: OwnChecks, now: Instant) {
        ownChecks = checks
        judge(own, now: now) { _ in .missing }
    }

    /// - Parameter isThorough: judges all members, because the evidence of any may have changed.
    mutating func advance(to now: Instant, _ new: Facts, isThorough: Bool, evidence: (ActorID) -> Evidence) {
        let age = new.staleSince.map { now - $0 - Self.staleCopyTime } ?? .seconds(-1)
        let copy: Copy = age < .zero ? .current : age < settings.lastKnownTime ? .doubted : .unknown
        let actors = isThorough || new != facts || copy != self.copy ? entries.keys.sorted() : waiting.sorted()
        (facts, self.copy) = (new, copy)
        for actor in actors { judge(actor, now: now, evidence) }
    }

    // MARK: Results

    /// Whether the passing of time, or the arrival of a version, can change a standing.
    var needsClock: Bool { !waiting.isEmpty || facts.staleSince != nil && copy != .unknown }

    /// Whether a member has just returned, and its evidence is due.
    func awaitsEvidence(at now: Instant) -> Bool {
        waiting.contains { actor in
            guard let entry = entries[actor], let wait = entry.wait else { return false }
            return entry.host.state.isPresent && wait.doubt == .restart && now < wait.until
        }
    }

    var diskDoubts: DiskDoubts {
        var doubts = DiskDoubts()
        for actor in waiting.sorted() {
            guard let wait = entries[actor]?.wait, wait.doubt == .disk else { continue }
            doubts.servedUntil[actor] = wait.isServed ? wait.until : .zero
        }
        return doubts
    }

    mutating func takeChanges() -> ServiceHostChanges {
        defer { changes = [:] }
        return changes
    }

    // MARK: Decisions

    private mutating func judge(_ actor: ActorID, now: Instant, _ evidence: (ActorID) -> Evidence) {
        guard var entry = entries[actor] else { return }
        if entry.isForgotten, !facts.lostMembers.contains(actor) { return forget(actor) }
        let old = entry.host
        if actor == own {
            entry.wait = nil
            entry.host.standing = ownChecks == nil || ownChecks?.evidence == .verifying ? .unknown(.restart) : .trusted
            entry.host.unstored = ownChecks?.unstored ?? [:]
        } else {
            if entry.host.state.isPresent { entry.wait = wait(of: entry, given: evidence(actor), now: now) }
            entry.host.standing = standing(of: entry, now: now)
        }
        let isWaiting = entry.wait.map { entry.host.state.isPresent || entry.host.state == .left && now < $0.until } ?? false
        if isWaiting { waiting.insert(actor) } else { waiting.remove(actor) }
        entries[actor] = entry
        if entry.host != old { changes[actor] = entry.host }
    }

    private func wait(of entry: Entry, given evidence: Evidence, now: Instant) -> Wait? {
        switch evidence {
        case .sound: nil
        // A process that was replaced before anyone missed it has results that are a few seconds old.
        case .missing: entry.wait
        case .incomplete: entry.wait?.awaitingGaps(now: now)
        case .pending: entry.wait ?? (facts.isWatching ? wait(for: .restart, after: entry.host.standing, now: now) : nil)
        case .unpublished:
            entry.wait?.doubt == .disk ? entry.wait : wait(for: .disk, after: entry.wait == nil ? .trusted : entry.host.standing, now: now)
        }
    }

    private func wait(for doubt: HostStanding.Doubt, after standing: HostStanding, now: Instant) -> Wait {
        if case .unknown = standing { return Wait(doubt: doubt, isServed: false, until: now) }
        let time = doubt == .disk && standing.isServed ? settings.lastKnownTime : settings.restartTime
        return Wait(doubt: doubt, isServed: standing.isServed, until: now + time)
    }

    private func standing(of entry: Entry, now: Instant) -> HostStanding {
        var standing = HostStanding.trusted
        switch entry.host.state {
        case .left: standing = entry.wait.map { $0.isServed && now < $0.until } == true ? .doubted(.restart) : .gone
        case .down:
            guard facts.lostMembers.contains(entry.host.record.actor) else { return .failed }
            standing = facts.servesLastKnown && entry.wait?.isServed != false ? .doubted(.isolation) : .unknown(.isolation)
        case .alive, .suspect:
            if let wait = entry.wait {
                standing = now >= wait.until ? .unknown(wait.doubt) : wait.isServed ? .doubted(wait.doubt) : .failed
            }
        }
        if copy == .unknown, standing.isServed { return .unknown(.staleCopy) }
        // Catching up does not end the doubt about a member that nobody has heard from.
        if entry.isUnheard, standing == .trusted, entry.host.standing.doubt == .staleCopy { return entry.host.standing }
        return copy == .doubted && standing == .trusted ? .doubted(.staleCopy) : standing
    }

    private mutating func forget(_ actor: ActorID) {
        entries[actor] = nil
        waiting.remove(actor)
        changes.updateValue(nil, forKey: actor)
    }

    /// As in the table, a member keeps its name until its new process has announced one.
    private static func describe(_ entry: inout Entry, by row: MemberChanges.Row) {
        (entry.host.record, entry.host.state, entry.host.roundTripClass) = (row.record, row.state, row.roundTripClass)
        (entry.isForgotten, entry.isUnheard) = (false, false)
        guard !row.attributes.isEmpty else { return }
        (entry.host.name, entry.host.region, entry.isEphemeral) = (row.attributes.host, row.attributes.region, row.attributes.isEphemeral)
    }
}
