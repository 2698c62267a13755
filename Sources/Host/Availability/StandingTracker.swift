import PatinaProtocol

/// Decides the `HostStanding` of each member. It is a pure state machine.
///
/// A member is trusted while it is present and its checks are running. Once they are not, it keeps its standing for `restartTime`, however
/// often it comes and goes. A member that has dropped out must show `CheckEvidence` to return. All times count from when this node learned
/// of a change, so no clocks need to agree.
struct StandingTracker {
    /// After this long, a silence puts all members in doubt, and a missing change or missing evidence is a health problem.
    static let patience = Duration.seconds(10)
    /// The longest wait for the versions of a member that returns. They may have been skipped, or may never be accepted.
    static let gapTime = Duration.seconds(8)
    /// A setback is applied from memory once its version has been missing for this long. The version usually follows at once.
    static let mergeTime = Duration.seconds(1)
    /// How long a setback outlasts the arrival of its member's latest version. Its own version is usually fetched within that time.
    static let overtakenTime = Duration.seconds(3)
    /// How long a member that was in doubt stays so after its return, while its evidence is missing.
    static let returnTime = Duration.seconds(15)

    /// The most setbacks of one member that are applied from memory. They outlast the reports that named them.
    static let setbackLimit = 8 * CheckEvidence.failureLimit

    /// What the node knows about the checks of a member.
    struct Evidence {
        /// Nil if it has not reported on them since it started or returned.
        var checks: CheckEvidence?
        /// The version that it names has arrived, and so have those from its absence.
        var hasArrived = true
        /// See `Node.stopTime`.
        var stoppedAt: Instant?
        /// Whether this node has merged a version of the member.
        var isMerged: @Sendable (UInt64) -> Bool = { _ in true }
    }

    /// The state of this node, as far as the standings depend on it.
    struct Facts: Equatable {
        /// The node has caught up, so a member that it now learns of has been absent.
        var isWatching = false
        /// See `IsolationDetector`.
        var lostMembers: Set<ActorID> = []
        var servesLastKnown = true
        /// The node has heard from no peer for `patience`.
        var isSilent = false
    }

    /// A period in which a member's checks are not known to be running.
    private struct Wait {
        /// Its standing until the period is over.
        var standing: HostStanding
        var until: Instant
        /// When it is trusted despite missing versions. It is set when its evidence first arrives.
        var gapDeadline: Instant?
    }

    private struct Setback {
        var version: UInt64
        var since: Instant
        /// The generation of the member's process that can withdraw it; nil once that one may have forgotten it.
        var author: UInt64?
        /// When the member's latest version was first here without it.
        var overtakenAt: Instant?
    }

    private struct Entry {
        var host: ServiceHost
        var wait: Wait?
        /// Since when it has had failed checks that it does not name, or that only the previous run knew.
        var hidesFailuresSince: Instant?
        /// The failures that it has named because it could not store them.
        var unstored: Set<UInt32> = []
        /// The setbacks that it has stored and this node has not merged, by tag.
        var unmerged: [UInt32: Setback] = [:]
        var isEphemeral = false
        /// The protocol has forgotten it, but it may only be cut off.
        var isForgotten = false
        /// Only the previous run knew it.
        var isUnheard = false

        var hasFailures: Bool { hidesFailuresSince != nil || !unstored.isEmpty }
    }

    private let own: ActorID
    private let settings: AvailabilitySettings
    private let startedAt: Instant
    private let mutant: HostMutant?
    private var entries: [ActorID: Entry] = [:]
    /// The members whose standing changes with time, or when a version arrives.
    private var waiting: Set<ActorID> = []
    /// The members with failures that are applied from memory.
    private var amended: Set<ActorID> = []
    private var changes = ServiceHostChanges()
    private var facts = Facts()
    private var ownChecks: OwnChecks?

    /// - Parameters:
    ///   - rows: the members as the previous run left them, with the time of each state change.
    ///   - failing: that run's `failingMembers`.
    init(
        own: ActorID, rows: [(row: MemberChanges.Row, since: Instant)], failing: [ActorID], settings: AvailabilitySettings,
        mutant: HostMutant? = nil, now: Instant
    ) {
        (self.own, self.settings, self.mutant, startedAt) = (own, settings, mutant, now)
        for (row, since) in rows where row.record.actor != own {
            var entry = Entry(host: ServiceHost(record: row.record, state: row.state, since: since, standing: .trusted))
            Self.describe(&entry, by: row)
            (entry.isUnheard, entry.hidesFailuresSince) = (row.state == .suspect, failing.contains(row.record.actor) ? now : nil)
            if !row.state.isPresent {
                entry.wait = Wait(standing: .trusted, until: row.state == .left ? since + restartTime : since)
            }
            entries[row.record.actor] = entry
            changes[row.record.actor] = entry.host
        }
    }

    /// Zero concerns only this host's own stop.
    private var restartTime: Duration { settings.restartTime == .zero ? AvailabilitySettings().restartTime : settings.restartTime }

    // MARK: Inputs

    /// Takes the changes of `__patina_members`.
    ///
    /// - Parameter isRemoved: whether an operator has had a member forgotten.
    mutating func show(_ shown: MemberChanges, now: Instant, evidence: (MemberRecord) -> Evidence, isRemoved: (MemberRecord) -> Bool) {
        for actor in shown.forgotten {
            guard let entry = entries[actor] else { continue }
            // Ephemeral hosts are forgotten long before an isolation ends.
            if entry.isEphemeral, entry.host.state == .down, entry.host.standing.isInDoubt, !isRemoved(entry.host.record) {
                entries[actor]?.isForgotten = true
            } else {
                forget(actor)
            }
        }
        for row in shown.rows {
            let (actor, old) = (row.record.actor, entries[row.record.actor]?.host)
            var entry = entries[actor] ?? Entry(host: ServiceHost(record: row.record, state: row.state, since: now, standing: .failed))
            // A member that this process never saw running may have stopped long ago.
            if entry.isUnheard, row.state == .left { beginWait(of: &entry, now: startedAt) }
            Self.describe(&entry, by: row)
            if old?.state != row.state { entry.host.since = now }
            if row.state == .down {
                if old?.state != .down { entry.wait = Wait(standing: entry.host.standing, until: now) }
            } else if old?.state == .down {
                entry.wait = Wait(standing: entry.host.standing, until: now + Self.returnTime)
            } else if row.state == .left || old.map({ $0.record.generation != row.record.generation }) ?? facts.isWatching {
                beginWait(of: &entry, now: now)
            }
            entries[actor] = entry
            if entry.host != old { changes[actor] = entry.host }
            judge(actor, now: now, evidence)
        }
    }

    mutating func take(_ checks: OwnChecks, now: Instant) {
        ownChecks = checks
        judge(own, now: now) { _ in Evidence() }
    }

    /// - Parameter changed: the members whose evidence has changed; nil if it may be any.
    mutating func advance(to now: Instant, _ new: Facts, changed: [ActorID]?, evidence: (MemberRecord) -> Evidence) {
        let actors = new == facts ? changed.map(waiting.union) : nil
        facts = new
        for actor in actors?.sorted() ?? entries.keys.sorted() { judge(actor, now: now, evidence) }
    }

    // MARK: Results

    /// Whether the passing of time, or the arrival of a version, can change a standing.
    var needsClock: Bool { !waiting.isEmpty }

    /// Whether the arrival of a version can bring an instance back. That must not wait for the clock, or the catalog would deny an instance
    /// whose rows it has.
    var needsMerges: Bool { !amended.isDisjoint(with: waiting) }

    /// The members that have returned and are not trusted yet, each with the time of its return.
    var returned: [(actor: ActorID, since: Instant)] {
        waiting.sorted().compactMap { entries[$0] }.filter { $0.wait != nil && $0.host.state.isPresent && !$0.isUnheard }
            .map { ($0.host.record.actor, $0.host.since) }
    }

    /// Those of them whose state has not changed for `patience`, and whose instances are not served.
    func overdue(at now: Instant) -> [(actor: ActorID, since: Instant)] {
        returned.filter { now - $0.since >= Self.patience && entries[$0.actor]?.host.standing.isServed == false }
    }

    /// The members whose rows may show dead instances as passing. A restart of this node must not make it trust them again.
    var failingMembers: [ActorID] {
        waiting.sorted().filter { entries[$0]?.hasFailures == true }
    }

    mutating func takeChanges() -> ServiceHostChanges {
        defer { changes = [:] }
        return changes
    }

    // MARK: Decisions

    private func beginWait(of entry: inout Entry, now: Instant) {
        let standing = entry.host.standing.isServed ? HostStanding.trusted : .failed
        if entry.wait == nil || mutant == .restartRenewed { entry.wait = Wait(standing: standing, until: now + restartTime) }
        entry.wait?.gapDeadline = nil
    }

    private mutating func judge(_ actor: ActorID, now: Instant, _ evidence: (MemberRecord) -> Evidence) {
        guard var entry = entries[actor] else { return }
        if entry.isForgotten, !facts.lostMembers.contains(actor) { return forget(actor) }
        let old = entry.host
        if actor == own {
            entry.wait = nil
            entry.host.standing = ownChecks.map { $0.evidence.state != .verifying } == true ? .trusted : .unknown
            entry.host.unstored = ownChecks?.unstored ?? [:]
        } else {
            let evidence = evidence(entry.host.record)
            weigh(evidence, of: &entry, now: now)
            trackSetbacks(evidence, of: &entry, now: now)
            entry.host.standing = standing(of: entry, now: now)
        }
        let isStopped = entry.host.state == .left && entry.wait.map { now < $0.until } == true
        let isUnsettled = entry.wait != nil || entry.isUnheard || entry.hasFailures || !entry.unmerged.isEmpty
        if isStopped || entry.host.state.isPresent && isUnsettled { waiting.insert(actor) } else { waiting.remove(actor) }
        if entry.host.failures.isEmpty { amended.remove(actor) } else { amended.insert(actor) }
        entries[actor] = entry
        if entry.host != old { changes[actor] = entry.host }
    }

    private func weigh(_ evidence: Evidence, of entry: inout Entry, now: Instant) {
        if entry.host.state == .left, let until = entry.wait?.until, let stoppedAt = evidence.stoppedAt {
            entry.wait?.until = min(until, stoppedAt + restartTime)
        }
        guard entry.host.state.isPresent, let checks = evidence.checks else { return }
        guard checks.state != .verifying else { return facts.isWatching ? beginWait(of: &entry, now: now) : () }
        // A failure is withdrawn only when its row has arrived, and not by a report that names none.
        let isUnnamed = !checks.isCurrent && checks.failures.isEmpty
        if evidence.hasArrived, !isUnnamed { (entry.unstored, entry.hidesFailuresSince) = ([], nil) }
        entry.unstored.formUnion(checks.failures)
        if isUnnamed { entry.hidesFailuresSince = entry.hidesFailuresSince ?? now }
        guard let wait = entry.wait else { return }
        // The rows of a member that has not dropped out are no older than those of any other.
        let deadline = wait.standing == .trusted && now < wait.until ? now : wait.gapDeadline ?? now + Self.gapTime
        entry.wait?.gapDeadline = deadline
        if evidence.hasArrived || now >= deadline { entry.wait = nil }
    }

    /// A setback holds until its rows are here, or until it is withdrawn. Its absence from a report shows that only if the process would
    /// still name it: a list loses its oldest ones, and a new process knows none.
    private func trackSetbacks(_ evidence: Evidence, of entry: inout Entry, now: Instant) {
        let (known, generation, named) = (entry.unmerged, entry.host.record.generation, evidence.checks?.setbacks ?? [])
        let forgotten = named.count == CheckEvidence.failureLimit || named.first?.isMark == true ? named[0].version : 0
        // Its version may never arrive, so the rows of the member's latest change end it too, after `overtakenTime`.
        let hasRows = evidence.checks?.isCurrent == true && evidence.hasArrived
        entry.unmerged = [:]
        for setback in named where !setback.isMark && !evidence.isMerged(setback.version) {
            let old = known[setback.tag]
            let author = old?.version == setback.version ? old?.author : generation
            entry.unmerged[setback.tag] = Setback(version: setback.version, since: old?.since ?? now, author: author)
        }
        for (tag, var setback) in known.sorted(by: { ($0.value.version, $0.key) < ($1.value.version, $1.key) })
        where entry.unmerged.count < Self.setbackLimit && !named.contains(where: { $0.tag == tag }) && !evidence.isMerged(setback.version) {
            if hasRows { setback.overtakenAt = setback.overtakenAt ?? now }
            if hasRows, let since = setback.overtakenAt, now - since >= Self.overtakenTime { continue }
            if setback.version <= forgotten { setback.author = nil }
            if evidence.checks?.isChange != true || setback.author != generation { entry.unmerged[tag] = setback }
        }
        // unordered: a set.
        entry.host.failures = entry.unstored.union(entry.unmerged.filter { now - $0.value.since >= Self.mergeTime }.keys)
    }

    private func standing(of entry: Entry, now: Instant) -> HostStanding {
        if entry.host.state == .down {
            guard facts.lostMembers.contains(entry.host.record.actor) else { return .failed }
            return facts.servesLastKnown && entry.wait?.standing.isServed != false ? .lastKnown : .unknown
        }
        let standing = entry.wait.map { now < $0.until ? $0.standing : .failed } ?? .trusted
        if entry.host.state == .left, !standing.isServed { return .gone }
        if let since = entry.hidesFailuresSince, now - since >= settings.lastKnownTime { return .failed }
        let isInDoubt = entry.hidesFailuresSince != nil || facts.isSilent || entry.isUnheard && now - startedAt >= Self.patience
        return standing == .trusted && isInDoubt ? .lastKnown : standing
    }

    private mutating func forget(_ actor: ActorID) {
        entries[actor] = nil
        waiting.remove(actor)
        amended.remove(actor)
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

extension CheckEvidence.Setback {
    /// A list that has lost setbacks and is no longer full begins with this tag, and the version of the last lost one.
    package static let forgottenTag: UInt32 = 0

    fileprivate var isMark: Bool { tag == Self.forgottenTag }
}
