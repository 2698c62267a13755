import PatinaProtocol
import PatinaStore

/// Runs `ReadinessTracker`, `IsolationDetector` and `MemberRoster`: it carries out their decisions, and publishes the result as an
/// `Availability`.
package final class AvailabilityController: Controller {
    /// The timer's interval while a write is awaited, while a decision is pending, and otherwise.
    private static let ticks = (write: Duration.milliseconds(5), busy: Duration.milliseconds(250), idle: Duration.seconds(3))

    package private(set) var readiness: ReadinessTracker
    package private(set) var roster: MemberRoster
    /// As last published.
    package private(set) var current = Availability()
    private(set) var expectsOthers: Bool
    /// Nil unless `HostSettings.runsServices`.
    let standings: StandingController?
    private var isolation: IsolationDetector
    private var merges = MergeFailures()
    /// Since when `Availability.isCopyCurrent` has been false.
    private var staleSince: Instant?
    private let table: MemberTableController
    private let deferredVersions: () -> Int
    private let own: ActorID
    private let startedAt: Instant
    /// The previous run left a member list, which is complete until it can be compared with a peer's.
    private var hadMembers: Bool
    private var storedMark: SyncMark?
    private var announced: (hasSynced: Bool, isCurrent: Bool, isReady: Bool)?
    private var isTimerSet = false
    private var hasLoggedCatchUp = false
    private var hasLoggedSchema = false
    private var isSchemaShared = false

    init(
        _ settings: HostSettings, _ database: OpenedDatabase, _ environment: HostEnvironment, network: UInt16, known: KnownHosts,
        table: MemberTableController, now: Instant
    ) {
        let (own, wall) = (database.actor, settings.store.wallClock() / 1_000_000)
        (self.own, self.table, startedAt, storedMark) = (own, table, now, database.memory?.mark)
        deferredVersions = environment.deferredVersions
        let rows = (database.memory?.members ?? []).map { stored -> (row: MemberChanges.Row, since: Instant) in
            var row = stored.row
            if known.hosts[row.record.actor]?.isEphemeral == true { row.attributes = row.attributes.markedEphemeral() }
            // The bounds keep a damaged time from overflowing.
            return (row, now - .milliseconds(wall - min(max(stored.since, 0), wall)))
        }
        let states = Dictionary(rows.map { ($0.row.record.actor, $0.row.state) }) { first, _ in first }
        let contacts: [Member.State?] = database.members.filter { $0.actor != own }.map { states[$0.actor] }
        expectsOthers = !contacts.isEmpty || !environment.isFirst
        readiness = ReadinessTracker(
            mark: storedMark, cluster: network, isFirst: environment.isFirst, contacts: contacts, isStrict: settings.availability.isStrict,
            hasCredentials: environment.hasCredentials, now: now)
        roster = MemberRoster(own: own, rows: rows, membership: settings.membership, now: now)
        isolation = IsolationDetector(settings.availability, probePeriod: settings.membership.probePeriod)
        let doubts = DiskDoubts(
            bytes: database.memory?.doubtedHosts ?? [], now: now, wall: wall, limit: settings.availability.lastKnownTime)
        standings = settings.runsServices ? StandingController(own: own, rows: rows, doubts: doubts, settings: settings.availability) : nil
        hadMembers = roster.hasRemembered
        var down: [ActorID: Instant] = [:]
        for (row, since) in rows where row.record.actor != own {
            let isEphemeral = row.attributes.isEphemeral
            if row.state == .down, !isEphemeral { down[row.record.actor] = since }
            if row.state != .down { isolation.note(row.record.actor, row.state, isEphemeral: isEphemeral, now: now) }
        }
        isolation.recall(down, now: now)
    }

    // MARK: Inputs

    package func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started:
            if case .cluster(let stored)? = storedMark, stored != context.node.configuration.cluster { forgetCluster(in: context) }
            if context.settings.mutant == .readyAtOnce { readiness.caughtUp(now: context.now) }
            return
        case .review: obeyRemovals(in: context)
        case .timer: isTimerSet = false
        case .membersChanged(let changes): write(roster.show(changes), in: context)
        case .notified(.caughtUp):
            readiness.caughtUp(now: context.now)
            roster.caughtUp(now: context.now)
        case .notified(.removal(.removedFromCluster)): break
        case .schemaChanged(let summary):
            isSchemaShared = summary.isShared
            if readiness.isReady { return }
        case .prepared:
            // After a turn of the writer, its count of deferred versions includes the last merge.
            return context.write(.ordinary) { _, _ in
            } then: { [self] _, context in
                readiness.prepared()
                update(in: context)
            }
        case .foundToBeFirst:
            readiness.foundToBeFirst()
            if readiness.isStandalone { expectsOthers = false }
        case .nodeReplaced(let network):
            guard let network else { return roster.restart(now: context.now) }
            readiness.move(to: network, now: context.now)
            forgetCluster(in: context)
        case .mergeFailed: merges.failed(now: context.now)
        case .notified, .mergesLate, .readinessChanged, .schemaFilesApplied, .evidenceChanged, .ownChecks, .migrationClaimed,
            .migrationEnded, .writeFailed:
            return
        }
        update(in: context)
    }

    /// Drops the removed members that only the previous run knew. The protocol drops the others.
    private func obeyRemovals(in context: any ControllerContext) {
        let removals = context.records(of: .removal).compactMap { HostRemoval($0) }
        if roster.hasRemembered, !removals.isEmpty {
            let byActor = Dictionary(grouping: removals, by: \.actor)
            let changes = roster.forgetRemembered { row in (byActor[row.record.actor] ?? []).contains { $0.covers(row.record) } }
            write(changes, in: context)
        }
        guard expectsOthers, context.isAlone, isLastHost(after: removals, in: context) else { return }
        expectsOthers = false
        readiness.foundToBeLast()
    }

    /// Whether the other hosts are gone on purpose, so that having no peer is neither a problem nor a reason to wait.
    private func isLastHost(after removals: [HostRemoval], in context: any ControllerContext) -> Bool {
        let (node, known) = (context.node, context.knownHosts.hosts)
        guard roster.expected == 0, context.removalProblem == nil, readiness.isFirst || !node.bootstrap.isEmpty else { return false }
        // unordered: they become a set.
        let retired = removals.compactMap { known[$0.actor] } + known.values.filter(\.isEphemeral)
        let (addresses, address) = (Set(retired.map(\.record.address)), node.member(own)?.record.address)
        return !retired.isEmpty && readiness.hasSynced && node.bootstrap.allSatisfy { $0 == address || addresses.contains($0) }
    }

    private func forgetCluster(in context: any ControllerContext) {
        hadMembers = false
        isolation = IsolationDetector(context.settings.availability, probePeriod: context.settings.membership.probePeriod)
        write(roster.forgetRemembered(), in: context)
    }

    // MARK: Decisions

    private func write(_ changes: MemberChanges, in context: any ControllerContext) {
        guard !changes.rows.isEmpty || !changes.forgotten.isEmpty else { return }
        let now = context.now
        for actor in changes.forgotten { isolation.note(actor, nil, now: now) }
        for row in changes.rows where row.record.actor != own && context.settings.mutant != .isolationIgnored {
            isolation.note(row.record.actor, row.state, isEphemeral: roster.isEphemeral(row.record.actor), now: now)
        }
        // A reader that sees a member go down must already see the doubt about it.
        isolation.advance(to: now, silence: now - (context.heardAt ?? startedAt))
        publish(isWritten: false, in: context)
        standings?.show(changes, standingFacts, in: context)
        table.show(changes, in: context)
    }

    /// Acts on whatever is due, and sets the timer.
    private func update(in context: any ControllerContext) {
        let now = context.now
        // The remembered members are many only right after a start, and nothing about them is urgent.
        if !isTimerSet {
            let node = context.node
            let due = roster.advance(to: now) { node.health(of: $0).map { ($0.health.hasCaughtUp, $0.departure?.state == .left) } }
            write(due, in: context)
        }
        isolation.advance(to: now, silence: now - (context.heardAt ?? startedAt))
        if standings != nil, !isTimerSet { merges.advance(to: now, isFailing: context.node.isMergeFailing, lack: context.node.lack) }
        var mustPrepare = false
        announceReadiness(in: context)
        if readiness.needsClock {
            let facts = ReadinessTracker.Facts(
                isAlone: context.isAlone, areMembersListed: table.isIdle && roster.isComplete, deferredVersions: deferredVersions(),
                awaitsSchema: context.awaitsSchema,
                withholdsRows: context.node.withheldWrites(at: now) != nil || isSchemaShared && context.node.refetchesOverflow,
                isSchemaChangeLost: isSchemaShared && Self.defersOnlyAfterLosses(context.node))
            mustPrepare = readiness.advance(to: now, facts)
            announceReadiness(in: context)
        }
        if storedMark != readiness.mark { store(readiness.mark, in: context) }
        publish(isWritten: table.isIdle, in: context)
        standings?.take(standingFacts, in: context)
        // The preparation reads what was just published.
        if mustPrepare { context.emit(.prepare) }
        guard let tick else { return }
        isTimerSet = true
        context.wake(self, at: now + tick)
    }

    private static func defersOnlyAfterLosses(_ node: Node) -> Bool {
        // The schema stands still during a snapshot transfer, so versions are deferred although their DDL has arrived.
        guard !node.hasUnfinishedSnapshot else { return false }
        return node.ledger.scattered.allSatisfy { actor in
            guard let entry = node.ledger[actor], let first = entry.deferred.min else { return true }
            return first - 1 > entry.contiguous && node.member(actor)?.state.isPresent != true
        }
    }

    private var tick: Duration? {
        if !table.isIdle, !table.hasFailed, !readiness.isPrepared, readiness.isCurrent { return Self.ticks.write }
        // The message that restores contact need not change any member, so nothing else would notice it.
        let isOutOfContact = current.lastContact != nil
        if merges.needsClock { return Self.ticks.busy }
        if readiness.needsClock || isolation.needsClock || roster.needsClock || !table.isIdle || isOutOfContact { return Self.ticks.busy }
        // A store that does not answer causes no input.
        return roster.hasRemembered || standings != nil ? Self.ticks.idle : nil
    }

    private func announceReadiness(in context: any ControllerContext) {
        if let announced, announced == (readiness.hasSynced, readiness.isCurrent, readiness.isReady) { return }
        announced = (readiness.hasSynced, readiness.isCurrent, readiness.isReady)
        context.announce(.readinessChanged)
    }

    /// After a failure, the next start merely waits for its peers again.
    private func store(_ mark: SyncMark, in context: any ControllerContext) {
        storedMark = mark
        context.write(.ordinary) { store, _ throws(StoreError) in
            try ClusterMemory.keep(mark, in: store)
        } then: { result, context in
            guard case .failure(let failure) = result, failure != .closed else { return }
            context.log(.warning, "failed to record whether this node has synced with its cluster", ["reason": "\(failure)"])
        }
    }

    // MARK: Results

    private var standingFacts: StandingTracker.Facts {
        StandingTracker.Facts(
            isWatching: readiness.isPrepared, lostMembers: current.lostMembers, servesLastKnown: current.servesLastKnown,
            staleSince: staleSince)
    }

    /// - Parameter isWritten: `__patina_members` is up to date. Until then no doubt is lifted, because readers still see the old rows.
    private func publish(isWritten: Bool, in context: any ControllerContext) {
        let (old, now, heardAt) = (current, context.now, context.heardAt ?? startedAt)
        var new = Availability()
        (new.hasSynced, new.isCurrent, new.isReady) = (readiness.hasSynced, readiness.isCurrent, readiness.isReady)
        new.removal = context.removalProblem
        if new.removal != nil || context.settings.mutant == .neverReadyAgain { new.isReady = false }
        new.isCopyCurrent = (readiness.isPrepared || readiness.isStandalone) && !merges.isBehind && new.removal == nil
        staleSince = new.isCopyCurrent ? nil : staleSince ?? now
        new.knowsMembers = hadMembers || readiness.isPrepared
        new.doubtsMembers = isolation.isInDoubt || roster.hasUnheard || !(new.knowsMembers || readiness.isStandalone)
        (new.lostMembers, new.servesLastKnown) = (isolation.lostMembers, isolation.servesLastKnown(now: now))
        if !isWritten { new.doubtsMembers = new.doubtsMembers || old.doubtsMembers }
        (new.isIsolated, new.isInMinority) = (isolation.isolatedSince != nil, isolation.isInMinority)
        let hasHeard = context.heardAt != nil
        let isSilent = !hasHeard || now - heardAt >= context.settings.membership.probePeriod * IsolationDetector.silentPeriods
        let isMissingPeers = roster.expected > 0 || (!hasHeard && expectsOthers && !(readiness.isFirst && readiness.isCurrent))
        new.lastContact = isSilent && isMissingPeers ? heardAt : isolation.isolatedSince.map { min($0, heardAt) }
        current = new
        if new != old { context.emit(.publish(new)) }
        if new.removal == nil { log(from: old, to: new, in: context) }
    }

    private func log(from old: Availability, to new: Availability, in context: any ControllerContext) {
        if old.hasSynced, !new.hasSynced { context.log(.info, "not synced with this cluster yet: \(Self.unsyncedEffect)") }
        if !hasLoggedCatchUp, readiness.hasCaughtUp, !readiness.isStandalone {
            hasLoggedCatchUp = true
            context.log(.info, "caught up with the cluster")
        }
        if !old.isReady, new.isReady, !readiness.isStandalone, !readiness.hasCaughtUp {
            context.log(.info, "no other member was found; continuing with the local data")
        }
        if !hasLoggedSchema, !isSchemaShared, readiness.isPrepared, !new.isReady, deferredVersions() > 0 {
            hasLoggedSchema = true
            context.log(.warning, "not ready: transactions from other nodes wait for tables or columns that this node's schema files lack")
        }
        if let problem = Self.problem(new), problem != Self.problem(old) { context.log(.warning, problem) }
        guard old.isIsolated, !new.isIsolated else { return }
        let isBack = !new.isInMinority
        context.log(
            .notice, isBack ? "no longer isolated: most members are reachable again" : "accepted the loss of the members that are down")
    }

    package func symptoms(in context: any ControllerContext) -> [Symptom] { symptoms }

    /// The health problem of an isolated node.
    package var symptoms: [Symptom] { Self.problem(current).map { [Symptom(.cutOff, $0, about: "isolated")] } ?? [] }

    private static func problem(_ availability: Availability) -> String? {
        guard availability.isIsolated else { return nil }
        let effect = availability.servesLastKnown ? "keeps its last known instances" : "gets errors from DNS and the Consul API"
        return "this node lost most members at once and may be isolated, so a service that has no healthy instance left \(effect): check "
            + "UDP connectivity to the other hosts"
    }

    private static let unsyncedEffect = "DNS and the Consul API return errors, and templates wait"

    /// What a node that finds no peer does not do meanwhile; nil if it does everything.
    package var restriction: String? {
        guard !readiness.isReady else { return readiness.hasSynced ? nil : "until a member responds, \(Self.unsyncedEffect)" }
        let effect = readiness.hasSynced ? "" : ", \(Self.unsyncedEffect)"
        return "until a member responds, /v1/ready returns 503\(effect) (see gossip.strict_readiness)"
    }
}
