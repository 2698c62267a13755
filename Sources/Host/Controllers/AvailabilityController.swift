import PatinaProtocol
import PatinaStore

/// Computes the `HostView`, and carries out the decisions of the state machines from which it follows.
///
/// Each input changes one of them. `update` then advances all, and `view(in:)` derives the view from their states alone.
package final class AvailabilityController: Controller {
    /// The timer's interval while a write is awaited, while a decision is pending, and otherwise.
    private static let ticks = (write: Duration.milliseconds(5), busy: Duration.milliseconds(250), idle: Duration.seconds(3))
    /// How long a member must have been unreachable to be reported.
    private static let unreachableTime = Duration.seconds(5)
    /// After this time, a host that is not confirmed vouches for starting peers all the same. One host that is gone for good would
    /// otherwise cost an identity range at every later start.
    private static let confirmationTime = Duration.seconds(3_600)

    private(set) var view = HostView()
    private(set) var members: MemberWatch
    private(set) var expectsOthers: Bool
    /// Nil unless `HostSettings.runsServices`.
    let standings: StandingController?
    private var readiness: ReadinessTracker
    private var evidence: PeerEvidence
    /// The host had synced before its start, and knew no other permanent host when it was confirmed; nil until then.
    private var isSole: Bool?
    private var delay: WriteDelay
    private var merges = MergeFailures()

    private let table: MemberTableController
    private let deferredVersions: () -> Int
    private let startedAt: Instant
    private let knowsCluster: Bool
    /// What the driver, the node, the store and the log were last told.
    private var told: (view: HostView, standing: SyncStanding?, mark: SyncMark?, isolation: String?, ofSchemaFiles: Bool)
    private var isTimerSet = false
    private var isAskingStore = false

    init(
        _ settings: HostSettings, _ database: OpenedDatabase, _ environment: HostEnvironment, network: UInt16, known: KnownHosts,
        table: MemberTableController, now: Instant
    ) {
        let (own, wall, limits) = (database.actor, settings.store.wallClock() / 1_000_000, settings.availability)
        (self.table, startedAt, deferredVersions) = (table, now, environment.deferredVersions)
        knowsCluster = environment.knowsCluster
        told = (HostView(), nil, database.memory?.mark, nil, false)
        let rows = (database.memory?.members ?? []).map {
            stored -> (row: MemberChanges.Row, since: Instant) in
            var row = stored.row
            if known.hosts[row.record.actor]?.isEphemeral == true { row.attributes = row.attributes.markedEphemeral() }
            // The bounds keep a damaged time from overflowing.
            return (row, now - .milliseconds(wall - min(max(stored.since, 0), wall)))
        }
        members = MemberWatch(own: own, rows: rows, membership: settings.membership, settings: limits, mutant: settings.mutant, now: now)
        let failing = database.memory?.doubtedHosts ?? []
        standings = settings.runsServices ? StandingController(own: own, rows: rows, failing: failing, settings, now: now) : nil

        let states = Dictionary(rows.map { ($0.row.record.actor, $0.row.state) }) { first, _ in first }
        let contacts: [Member.State?] = database.members.filter { $0.actor != own }.map { states[$0.actor] }
        expectsOthers = !contacts.isEmpty || !environment.isFirst
        // The saved members lack those that had left. The first review finds out whether they were removed.
        let knewHosts = told.mark == .cluster(network) && !known.permanentHosts(besides: [], removals: []).isEmpty
        let hasStoppedPeers = contacts.isEmpty && (knewHosts || told.mark == .never && environment.hasLostPeers)
        readiness = ReadinessTracker(
            mark: told.mark, cluster: network, isFirst: environment.isFirst, contacts: hasStoppedPeers ? [.left] : contacts,
            isStrict: limits.isStrict, hasCredentials: environment.hasCredentials, now: now)
        let hadSynced = readiness.mark == .cluster(network)
        let permanent = rows.map(\.row).filter { $0.record.actor != own && !$0.attributes.isEphemeral }
        evidence = PeerEvidence(
            hadSynced: hadSynced, awaited: hadSynced ? permanent.map(\.record.actor) : [], isSource: readiness.mark == .restored,
            hasLostPeers: environment.hasLostPeers)
        let hadPeers = hasStoppedPeers || readiness.mark == .restored && (!known.hosts.isEmpty || database.ledger.actors.count > 1)
        delay = WriteDelay(limit: limits.writeDelay, mark: readiness.mark, expectsOthers: expectsOthers, hadPeers: hadPeers, now: now)
        if settings.mutant == .writesAtOnce || settings.mutant == .rollbackIgnored && hadSynced { delay.shorten(to: .identityValues) }
    }

    // MARK: Inputs

    package func handle(_ input: ControllerInput, in context: any ControllerContext) {
        let now = context.now
        switch input {
        case .started:
            if context.settings.mutant == .readyAtOnce { readiness.caughtUp(now: now) }
            // The other controllers have not started, so nothing is announced yet.
            view = view(in: context)
            publish(view, in: context)
            if case .cluster(let stored)? = told.mark, stored != context.node.configuration.cluster { forgetCluster(in: context) }
            return
        case .review: obeyRemovals(in: context)
        case .timer: isTimerSet = false
        case .membersChanged(let changes): changeMembers(in: context) { $0.show(changes) }
        case .notified(.level(let peers)): evidence.level(with: peers)
        case .notified(.caughtUp):
            evidence.sampled()
            members.roster.caughtUp(now: now)
        case .notified(.builtInsCaughtUp):
            readiness.builtInsCaughtUp(now: now)
            delay.shorten(to: .applicationWrites)
        case .notified(.removal(.removedFromCluster)): break
        case .schemaChanged: if readiness.isReady { return }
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
            told.standing = nil
            if let network {
                readiness.move(to: network, now: now)
                (evidence, isSole) = (PeerEvidence(hadSynced: false, awaited: []), nil)
                forgetCluster(in: context)
            } else {
                members.roster.restart(now: now)
            }
        case .mergeFailed: merges.failed(now: now)
        case .notified, .mergesLate, .viewChanged, .schemaFilesApplied, .evidenceChanged, .ownChecks, .migrationClaimed, .migrationEnded,
            .writeFailed:
            return
        }
        update(in: context)
    }

    private func changeMembers(in context: any ControllerContext, _ body: (inout MemberRoster) -> MemberChanges) {
        let changes = members.change(now: context.now, body)
        guard !changes.rows.isEmpty || !changes.forgotten.isEmpty else { return }
        // A reader that sees a member go down must already see the doubt about it.
        members.advance(to: context.now, silence: context.now - (context.heardAt ?? startedAt))
        let facts = standingFacts(in: context)
        var doubting = told.view
        doubting.doubtsMembers = doubting.doubtsMembers || members.isolation.isInDoubt
        if doubting != told.view { publish(doubting, in: context) }
        standings?.show(changes, facts, in: context)
        table.show(changes, in: context)
    }

    private func forgetCluster(in context: any ControllerContext) {
        members.forgetCluster()
        changeMembers(in: context) { $0.forgetRemembered() }
    }

    /// Drops the removed members that only the previous run knew. The protocol drops the others.
    private func obeyRemovals(in context: any ControllerContext) {
        let removals = context.records(of: .removal).compactMap { HostRemoval($0) }
        if members.roster.hasRemembered, !removals.isEmpty {
            let byActor = Dictionary(grouping: removals, by: \.actor)
            changeMembers(in: context) { roster in
                roster.forgetRemembered { row in (byActor[row.record.actor] ?? []).contains { $0.covers(row.record) } }
            }
        }
        guard !readiness.isStandalone, context.isAlone, isLastHost(after: removals, in: context) else { return }
        expectsOthers = false
        let hasStoppedPeers = !unlistedHosts(in: context).isEmpty
        readiness.foundToBeLast(hasStoppedPeers: hasStoppedPeers)
        if !hasStoppedPeers { evidence.awaitNobody() }
    }

    /// The cluster's permanent hosts that the protocol has forgotten. Those that came with another host's backup do not count.
    func unlistedHosts(in context: any ControllerContext) -> [RememberedHost] {
        guard readiness.mark == .cluster(context.node.configuration.cluster) else { return [] }
        let removals = context.records(of: .removal).compactMap { HostRemoval($0) }
        return context.knownHosts.permanentHosts(besides: context.node.members, removals: removals)
    }

    /// Whether the other hosts are gone on purpose, so that having no peer is neither a problem nor a reason to wait.
    private func isLastHost(after removals: [HostRemoval], in context: any ControllerContext) -> Bool {
        let (node, known) = (context.node, context.knownHosts.hosts)
        guard members.roster.expected == 0, context.ownRemoval == nil, readiness.isFirst || !node.bootstrap.isEmpty else { return false }
        // unordered: they become a set.
        let retired = removals.compactMap { known[$0.actor] } + known.values.filter(\.isEphemeral)
        let (addresses, address) = (Set(retired.map(\.record.address)), node.member(node.configuration.actor)?.record.address)
        return !retired.isEmpty && readiness.hasSynced && node.bootstrap.allSatisfy { $0 == address || addresses.contains($0) }
    }

    // MARK: Decisions

    /// Acts on whatever is due, and sets the timer.
    private func update(in context: any ControllerContext) {
        let now = context.now
        // The remembered members are many only right after a start, and nothing about them is urgent.
        if !isTimerSet {
            let node = context.node
            changeMembers(in: context) { $0.advance(to: now) { node.health(of: $0).map { ($0.mayTakeName, $0.hasLeft) } } }
            if standings != nil { merges.advance(to: now, isFailing: node.isMergeFailing, lack: node.lack) }
        }
        members.advance(to: now, silence: now - (context.heardAt ?? startedAt))
        weighEvidence(in: context)
        // The schema's controller may start work that readiness has to wait for.
        announceView(in: context)
        let mustPrepare = readiness.needsClock && readiness.advance(to: now, readinessFacts(in: context))
        advanceDelay(in: context)
        announceView(in: context)

        if told.mark != readiness.mark { store(readiness.mark, in: context) }
        tellNode(in: context)
        if view != told.view { publish(view, in: context) }
        log(in: context)
        standings?.take(standingFacts(in: context), in: context)
        // The preparation reads what was just published.
        if mustPrepare { context.emit(.prepare) }
        guard let tick else { return }
        isTimerSet = true
        context.wake(self, at: now + tick)
    }

    private var lacksWitness: Bool { evidence.isSampled && !evidence.suffices }

    /// No peer is present, none answers a session, or those that do prove nothing.
    private func hasNoSource(in context: any ControllerContext) -> Bool {
        context.isAlone || lacksWitness || context.node.unreachablePeers.count >= context.node.status.aliveMembers - 1
    }

    private func weighEvidence(in context: any ControllerContext) {
        evidence.review { actor in
            guard let attributes = context.node.member(actor)?.attributes else { return false }
            if !attributes.isEmpty { return !attributes.isEphemeral }
            // After a restart, a peer's attributes may arrive later than its data.
            return context.knownHosts.hosts[actor].map { $0.name != nil && !$0.isEphemeral } ?? false
        } expected: {
            Set(context.hostStates().filter { !$0.isReplaced }.map(\.member.member.record.actor))
        }
        // The closures must not read `evidence`, which is being modified while they run.
        evidence.review {
            permanentMembers(in: context) + unlistedHosts(in: context).map(\.record.actor)
        } lacksSource: { [hasLostPeers = evidence.hasLostPeers] met in
            lacksSource(having: met, hasLostPeers: hasLostPeers, in: context)
        }
        if isSole == nil, evidence.isConfirmed { isSole = evidence.hadSynced && !knowsPermanentHost(in: context) }
        if evidence.takeCatchUp() { readiness.caughtUp(now: context.now) }
    }

    /// A new member whose attributes have not arrived does not count, because it may be ephemeral.
    private func knowsPermanentHost(in context: any ControllerContext) -> Bool {
        let known = context.knownHosts.hosts
        return !unlistedHosts(in: context).isEmpty
            || permanentMembers(in: context).contains { known[$0]?.name != nil || context.node.member($0)?.attributes.isEmpty == false }
    }

    /// The other permanent members, present or not.
    private func permanentMembers(in context: any ControllerContext) -> [ActorID] {
        let (own, known) = (context.node.configuration.actor, context.knownHosts.hosts)
        // The attributes of a member that has not been heard since the start may be missing.
        return context.hostStates().filter { !$0.isReplaced && !$0.member.member.attributes.isEphemeral }
            .map(\.member.member.record.actor).filter { $0 != own && known[$0]?.isEphemeral != true }
    }

    /// For a host that has met only peers which have never synced. A dead bootstrap address does not hold up a cluster that may be new.
    private func lacksSource(having met: Set<ActorID>, hasLostPeers: Bool, in context: any ControllerContext) -> Bool {
        let (node, known, own) = (context.node, context.knownHosts.hosts, context.node.configuration.actor)
        // Its lost peers were all ephemeral. They may be gone for good, so they only get the time to call it.
        if readiness.isFirst { return hasLostPeers && context.now - startedAt < ReadinessTracker.formerPeersTimeout }
        guard knowsCluster || node.ledger.actors.contains(where: { $0 != own && !met.contains($0) }) else { return false }
        if !permanentMembers(in: context).allSatisfy(met.contains) { return true }
        let removed = context.records(of: .removal).compactMap { HostRemoval($0)?.actor }
        let ephemeral = context.knownHosts.sortedHosts.filter(\.isEphemeral).map(\.record.actor)
        let settled = ([own] + met.sorted() + removed + ephemeral).compactMap { (node.member($0)?.record ?? known[$0]?.record)?.address }
        return knowsCluster && !node.bootstrap.allSatisfy(settled.contains)
    }

    /// Their successors come without notice, so a sole permanent host cannot tell whether one that it has not met has its writes.
    private func hadEphemeralPeers(in context: any ControllerContext) -> Bool {
        let removed = Set(context.records(of: .removal).compactMap { HostRemoval($0)?.actor } + [context.node.configuration.actor])
        // unordered: any one decides.
        return context.knownHosts.hosts.values.contains { $0.isEphemeral && !$0.isLeftBehind && !removed.contains($0.record.actor) }
    }

    private func readinessFacts(in context: any ControllerContext) -> ReadinessTracker.Facts {
        let (node, isShared) = (context.node, context.isSchemaShared)
        return ReadinessTracker.Facts(
            isAlone: hasNoSource(in: context), areMembersListed: table.isIdle && members.roster.isComplete,
            deferredVersions: deferredVersions(),
            awaitsSchema: context.awaitsSchema,
            withholdsRows: node.withheldWrites(at: context.now) != nil || isShared && node.refetchesOverflow,
            isSchemaChangeLost: isShared && node.defersOnlyAfterLosses)
    }

    private func advanceDelay(in context: any ControllerContext) {
        guard let end = delay.end(isAlone: hasNoSource(in: context)) else { return }
        guard context.now < end, !readiness.isStandalone else {
            if delay.wait >= .applicationWrites, !readiness.isStandalone {
                let text = "accepting writes although this host has not caught up; they may lose against older writes to the same rows"
                context.log(.notice, text)
            }
            return delay.shorten(to: .nothing)
        }
        context.wake(self, at: end)
        if delay.wait == .identityValues, readiness.isPreparedWithPeers { delay.shorten(to: .nothing) }
        // Withheld versions may have rows of any table.
        guard evidence.suffices || evidence.hasCurrentPeer, context.node.withheldWrites(at: context.now) == nil else { return }
        delay.shorten(to: .applicationWrites)
        guard delay.wait == .applicationWrites, !isAskingStore else { return }
        isAskingStore = true
        // Versions that wait for schema files or for a paused table do not count, because only an operator can release them.
        context.write(.ordinary) { store, _ in
            store.isSchemaShared && store.waitingVersions > 0 && !store.isPausing
        } then: { [self] result, context in
            isAskingStore = false
            guard case .success(false) = result else { return }
            delay.shorten(to: .identityValues)
            update(in: context)
        }
    }

    private var tick: Duration? {
        if !table.isIdle, !table.hasFailed, !readiness.isPrepared, readiness.isCurrent { return Self.ticks.write }
        // The message that restores contact need not change any member, so nothing else would notice it.
        let isPending = view.lastContact != nil || delay.wait != .nothing || lacksWitness && !readiness.isCurrent || !table.isIdle
        if isPending || merges.needsClock || readiness.needsClock || members.needsClock { return Self.ticks.busy }
        // A store that does not answer causes no input.
        return members.roster.hasRemembered || standings != nil ? Self.ticks.idle : nil
    }

    // MARK: The view

    private func view(in context: any ControllerContext) -> HostView {
        let (now, heardAt, isolation) = (context.now, context.heardAt ?? startedAt, members.isolation)
        var new = HostView()
        new.evidence = readiness.isPreparedWithPeers ? evidence.isWitnessed ? .witness : .peers : readiness.isStandalone ? .noPeers : .none
        (new.wait, new.awaitsWitness, new.mayAnswer) = (delay.wait, evidence.awaitsWitness && !readiness.isStandalone, readiness.hasSynced)
        let isUnconfirmed = new.evidence == .noPeers || isSole == true ? hadEphemeralPeers(in: context) : !evidence.isConfirmed
        // The peers that it has met may not know of the lost database's identity ranges.
        new.mayLackOwnWrites = isUnconfirmed || evidence.hasLostPeers
        new.removal = context.ownRemoval
        new.isReady = readiness.isReady && new.removal == nil && context.settings.mutant != .neverReadyAgain

        new.knowsMembers = members.hadMembers || readiness.isPrepared || readiness.isCatalogPrepared
        // No doubt is lifted while readers still see the old rows.
        new.doubtsMembers =
            isolation.isInDoubt || members.roster.hasUnheard || !(new.knowsMembers || readiness.isStandalone)
            || !table.isIdle && told.view.doubtsMembers
        new.isIsolated = isolation.isolatedSince != nil
        let hasHeard = context.heardAt != nil
        let isSilent = !hasHeard || now - heardAt >= context.settings.membership.probePeriod * IsolationDetector.silentPeriods
        let isMissingPeers = members.roster.expected > 0 || (!hasHeard && expectsOthers && !(readiness.isFirst && readiness.isCurrent))
        new.lastContact = isSilent && isMissingPeers ? heardAt : isolation.isolatedSince.map { min($0, heardAt) }

        new.phase =
            if new.removal != nil {
                .removed
            } else if !readiness.isPrepared, !readiness.isStandalone {
                readiness.isCurrent ? .loading : delay.wait == .nothing ? .gaveUp : .catchingUp
            } else if merges.isBehind {
                .outOfDate
            } else if !new.hasCaughtUp {
                .alone
            } else {
                new.lastContact != nil || isolation.isInMinority ? .cutOff : .current
            }
        if readiness.isCatalogCurrent, !readiness.isPrepared, new.removal == nil {
            new.catalogPhase = !readiness.isCatalogPrepared ? .loading : merges.isBehind ? .outOfDate : .alone
        }
        return new
    }

    private func announceView(in context: any ControllerContext) {
        let (old, new) = (view, view(in: context))
        view = new
        if new != old { context.announce(.viewChanged) }
    }

    private func standingFacts(in context: any ControllerContext) -> StandingTracker.Facts {
        StandingTracker.Facts(
            isWatching: readiness.isPrepared || readiness.isCatalogPrepared, lostMembers: members.isolation.lostMembers,
            servesLastKnown: members.isolation.servesLastKnown(now: context.now),
            isSilent: members.roster.expected > 0 && context.now - (context.heardAt ?? startedAt) >= StandingTracker.patience)
    }

    // MARK: Outputs

    private func publish(_ new: HostView, in context: any ControllerContext) {
        for (level, text) in new.messages(since: told.view) { context.log(level, text) }
        let hasSettled = new.hasCatalog && !told.view.hasCatalog && standings != nil
        told.view = new
        context.emit(.publish(new))
        if hasSettled { context.emit(.report) }
    }

    private func tellNode(in context: any ControllerContext) {
        let node = context.node
        // A host that has removed itself must still pass on that record.
        let isSilenced =
            view.phase == .removed && node.ownRemoval?.author != node.configuration.actor && context.settings.mutant != .refusalIgnored
        let confirmedAt = startedAt + Self.confirmationTime
        let standing = isSilenced ? .removed : evidence.standing(in: view.phase, hasRunLong: context.now >= confirmedAt)
        if standing == .unconfirmed, told.standing != standing { context.wake(self, at: confirmedAt) }
        if standing != told.standing { context.emit(.deliver(.command(.stand(standing)))) }
        told.standing = standing
    }

    /// After a failure, the next start merely waits for its peers again.
    private func store(_ mark: SyncMark, in context: any ControllerContext) {
        told.mark = mark
        context.write(.ordinary) { store, _ throws(StoreError) in
            try ClusterMemory.keep(mark, in: store)
        } then: { result, context in
            guard case .failure(let failure) = result, failure != .closed else { return }
            context.log(.warning, "failed to record whether this node has synced with its cluster", ["reason": "\(failure)"])
        }
    }

    private func log(in context: any ControllerContext) {
        let (before, problem) = (told.isolation, members.problem(now: context.now))
        told.isolation = problem
        guard view.phase != .removed else { return }
        if !told.ofSchemaFiles, !context.isSchemaShared, readiness.isPrepared, !view.isReady, deferredVersions() > 0 {
            told.ofSchemaFiles = true
            context.log(.warning, "not ready: transactions from other nodes wait for tables or columns that this node's schema files lack")
        }
        guard problem != before else { return }
        if let problem { return context.log(.warning, problem) }
        let isBack = !members.isolation.isInMinority
        context.log(
            .notice, isBack ? "no longer isolated: most members are reachable again" : "accepted the loss of the members that are down")
    }

    package func symptoms(in context: any ControllerContext) -> [Symptom] {
        let unreachable = context.node.unreachablePeers.filter { context.now - $0.since >= Self.unreachableTime }
        let stopped = view.phase == .alone ? unlistedHosts(in: context).prefix(1).map(Symptom.stopped) : []
        let isStuck = lacksWitness && !readiness.isCurrent && delay.wait == .nothing
        // Those that are down have a problem of their own.
        let awaited = isStuck ? context.hostStates().filter { $0.fate != .down }.map(\.member.member) : []
        let missing = readiness.hasSynced ? evidence.awaited : Set(isStuck ? permanentMembers(in: context) : []).subtracting(evidence.met)
        let named = awaited.filter { !$0.state.isPresent && missing.contains($0.record.actor) }.map(Symptom.awaited)
        let hasOtherReason = hasNoSource(in: context) || deferredVersions() > 0 || view.phase == .removed
        let slow = readiness.isReady || hasOtherReason ? nil : Symptom.catchingUp(for: context.now - startedAt, context.settings.health)
        return stopped + (slow.map { [$0] } ?? []) + (told.isolation.map { [Symptom(.cutOff, $0, about: "isolated")] } ?? [])
            + (isStuck ? [.lacksWitness] + named.prefix(Symptom.namedLimit) : [])
            + unreachable.compactMap { context.node.member($0.peer) }.map(Symptom.unreachable)
    }
}

extension MemberHealth {
    /// The rows under its name are its own, and no longer those of a predecessor.
    fileprivate var mayTakeName: Bool { health.hasCaughtUp || health.checks?.isSettled == true }
    fileprivate var hasLeft: Bool { departure?.state == .left }
}

extension Node {
    /// Every deferred version follows a missing one of a writer that is gone.
    fileprivate var defersOnlyAfterLosses: Bool {
        // The schema stands still during a snapshot transfer, so versions are deferred although their DDL has arrived.
        guard !hasUnfinishedSnapshot else { return false }
        return ledger.scattered.allSatisfy { actor in
            guard let entry = ledger[actor], let first = entry.deferred.min else { return true }
            return first - 1 > entry.contiguous && member(actor)?.state.isPresent != true
        }
    }
}
