/// The view of the membership that `HealthGossip` gets while one event is handled.
struct HealthContext {
    var own: Member
    var members: MemberTable
    /// Indexed by the attributes index of an entry of `members`.
    var traits: [MemberTraits]
    var goneSince: [ActorID: Instant] = [:]
    var removals = HostRemovals()

    /// The present members that support health reports, including this node, in ascending order of actor. O(n).
    var peers: [MemberTable.Place] {
        members.indices.map(members.place(at:)).filter {
            members[$0].record.actor == own.record.actor || traits[Int(members[$0].attributes)].features.contains(.healthReports)
        }
    }
}

/// Gossips health reports, so that every node has the last report of every member, including departed ones.
///
/// A node publishes its report when it has changed enough, and less often the larger the cluster is. Updates travel along one spanning
/// tree, so each member receives each update once, however many change at the same time. Comparisons with random members recover lost
/// updates and those from before a node joined. The engine drives this state machine by submitting the node's own health every few seconds.
struct HealthGossip: Sendable {
    /// A member's membership state, as far as its report is concerned.
    enum Standing: Hashable, Sendable {
        case present
        /// Membership does not know the member, and no peer has reported it as departed.
        case unknown(since: Instant)
        case gone(Member.State, since: Instant)
    }

    struct Entry: Sendable {
        var stamp: HealthStamp
        var report: EncodedHealthReport
        /// When the member published the report.
        var publishedAt: Instant
        var standing: Standing
        /// Set while the report is waiting to be forwarded: the member that it came from, which need not get it back.
        var informant: ActorID?
        /// The evidence that holds now. This node's own may be later than its report.
        var checks: CheckEvidence?
        /// The incarnation in which the member went absent. Evidence from until then may have been overtaken, and is void unless the member
        /// itself confirms it.
        var missedIn: UInt64?
        /// When the member left according to the peer that sent the report, which may have seen that long before this node.
        var leftAt: Instant?

        mutating func takeEvidence() {
            checks = report.health.checks.flatMap { new in missedIn.map { new.incarnation > $0 } ?? true ? new : nil }
            if checks != nil { missedIn = nil }
        }
    }

    /// Messages are reliable, but wait behind the broadcasts that are queued for a peer. Datagrams overtake those.
    enum Carrier { case message, datagram }

    /// The number of children per member in the tree.
    static let fanout = 4
    /// Each tree neighbour is sent at most `updateBytes` of updates, followed by a pause of `updatePause`.
    static let updateBytes = 16 * 1_024
    static let updatePause = Duration.milliseconds(500)
    /// The most members to which a leaving node sends its last report directly.
    static let lastReportLimit = 64
    /// How long the report of a member that membership does not know is kept.
    static let unknownMemberTimeout = Duration.seconds(30)

    /// The maximum number of departed members whose reports are kept. A node that joins has to fetch them all.
    static let departedLimit = 1_024

    /// The minimum time between two reports of one member. The whole cluster publishes at most 50 serious and 2 minor changes per second.
    static func pause(before change: NodeHealth.Change, members: Int) -> Duration {
        change == .serious ? max(.seconds(1), .milliseconds(20 * members)) : max(.seconds(10), .milliseconds(500 * members))
    }

    let actor: ActorID
    let cluster: UInt16
    let limits: Limits
    private let membership: MembershipConfiguration
    var random: Random
    /// At most `Limits.members` reports, including this node's own.
    private(set) var entries = SortedDictionary<ActorID, Entry>()
    /// The greatest stamp that peers have for this node. An earlier process may have used a higher stamp than the current one.
    private var floor = HealthStamp.zero
    /// The reports of members that departed before this time were dropped to make room, and are not accepted again.
    private var horizon = Instant(nanoseconds: .min)
    private var updates = Queue<ActorID>()
    private var nextSend = Instant.distantPast
    private var isSendScheduled = false
    /// This node's queued report is its first of an incarnation. Members that have declared it down wait for that one.
    private var hasReturned = false
    private(set) var evidenceChanges = EvidenceChanges()
    /// A mutant of the simulator.
    var ignoresRelayedEvidence = false
    var comparison = Comparison()
    var survey = LagSurvey()

    init(configuration: NodeConfiguration, random: Random) {
        actor = configuration.actor
        cluster = configuration.cluster
        limits = configuration.limits
        membership = configuration.membership.validated
        self.random = random
    }

    // MARK: Events

    /// Takes this node's current health from the engine, which calls this every few seconds, and does the periodic work.
    mutating func submit(_ health: NodeHealth, now: Instant, context: HealthContext, into effects: inout some EffectSink) {
        review(now: now, context: context)
        survey.forget(now: now)
        var health = health
        health.checks?.incarnation = context.own.incarnation
        publish(EncodedHealthReport(health, of: context.own), now: now, context: context)
        passOn(now: now, context: context, into: &effects)
        compareIfDue(now: now, context: context, into: &effects)
        askForEvidence(context: context, into: &effects)
    }

    mutating func receive(
        _ message: HealthMessage, by carrier: Carrier = .message, now: Instant, context: HealthContext, into effects: inout some EffectSink
    ) {
        guard message.sender != actor, context.removals.barring(message.sender) == nil else { return }
        switch message.body {
        case .updates(let items):
            for item in items { learn(item, from: message.sender, now: now, context: context, into: &effects) }
        case .repairs(let items): repair(with: items, from: message.sender, now: now, context: context, into: &effects)
        case .sums(let sums): answer(sums: sums, of: message.address, now: now, context: context, into: &effects)
        case .stamps(let bits, let buckets, let stamps):
            answer(stamps, in: buckets, bits: bits, of: message.address, now: now, context: context, into: &effects)
        case .wants(let actors): give(actors, to: message.address, by: carrier, now: now, context: context, into: &effects)
        case .lagQuestion: answer(.lags(survey.own), to: message.address, now: now, context: context, into: &effects)
        case .lags(let lags): survey.answered(lags, by: message.sender, now: now)
        case nil: effects.measure(.skipped(.membership))
        }
        passOn(now: now, context: context, into: &effects)
    }

    mutating func sendTimerFired(now: Instant, context: HealthContext, into effects: inout some EffectSink) {
        isSendScheduled = false
        passOn(now: now, context: context, into: &effects)
    }

    /// Sends this node's latest setbacks and failures before it leaves, whatever the pauses. Its next process will not know them, and voids
    /// the reports that are still in the tree, so they also go straight to the members nearest to the root.
    mutating func sendLastReport(now: Instant, context: HealthContext, into effects: inout some EffectSink) {
        guard let checks = entries[actor]?.checks, !checks.setbacks.isEmpty || !checks.failures.isEmpty else { return }
        refreshOwnReport(now: now, context: context)
        guard let own = entries[actor], now - own.publishedAt < Self.travelTime else { return }
        let body = HealthMessage.Body.updates([item(own, of: actor, now: now)])
        for (neighbour, _) in neighbours(context) { send(body, to: neighbour.address, context: context, into: &effects) }
        for place in context.peers.prefix(Self.lastReportLimit) where context.members[place].record.actor != actor {
            send(body, to: context.members[place].record.address, by: .datagram, context: context, into: &effects)
        }
    }

    /// Drops the queued updates because the node has left the cluster. If it returns, comparisons recover them.
    mutating func dropUpdates() {
        isSendScheduled = false
        while let member = updates.popFirst() { entries[member]?.informant = nil }
    }

    /// Requests the replication lag of other members, because an operator is viewing it.
    mutating func askForLags(now: Instant, context: HealthContext, into effects: inout some EffectSink) {
        for member in survey.choose(now: now, context: context) {
            send(.lagQuestion, to: member.address, context: context, into: &effects)
        }
    }

    // MARK: Stored reports

    private mutating func publish(_ report: EncodedHealthReport, now: Instant, context: HealthContext) {
        let (published, generation) = (entries[actor], context.own.record.generation)
        if let published, published.stamp.generation >= generation {
            let change = floor > published.stamp ? .serious : report.health.change(since: published.report.health)
            let (old, new) = (published.report.health.checks, report.health.checks)
            entries[actor]?.checks = new
            // Services wait for the first evidence, and a node that leaves has no time. This skips the pause at most three times.
            let isLast = old?.leaves == false && new?.leaves == true
            let isAwaited = isLast || old?.state != new?.state && (old == nil || old?.state == .verifying)
            if isLast { nextSend = now }
            let pause = isAwaited ? .zero : Self.pause(before: change, members: context.members.count)
            guard change != .none, now - published.publishedAt >= pause else { return }
        }
        replaceOwnReport(with: report, now: now, generation: generation)
    }

    /// A peer that asks gets the latest evidence, even if the pause between two reports has not passed.
    mutating func refreshOwnReport(now: Instant, context: HealthContext) {
        let generation = context.own.record.generation
        guard let own = entries[actor], own.stamp.generation >= generation else { return }
        var health = own.report.health
        health.checks = own.checks
        health.checks?.incarnation = context.own.incarnation
        guard health != own.report.health else { return }
        replaceOwnReport(with: EncodedHealthReport(health, of: context.own), now: now, generation: generation)
    }

    private mutating func replaceOwnReport(with report: EncodedHealthReport, now: Instant, generation: UInt64) {
        if let old = entries[actor]?.report.health.checks, old.incarnation != report.health.checks?.incarnation { hasReturned = true }
        var stamp = max(floor, entries[actor]?.stamp ?? .zero)
        // A random first serial keeps a generation that is used twice, as after a restore, from publishing two reports with the same stamp.
        if stamp.generation < generation { stamp = HealthStamp(generation: generation, serial: random.below(UInt64(8_192))) }
        stamp.serial = min(stamp.serial + 1, MemberClaim.counterLimit)
        keep(
            Entry(stamp: stamp, report: report, publishedAt: now, standing: .present, informant: actor, checks: report.health.checks),
            of: actor)
    }

    /// Records that a peer has this stamp for this node.
    mutating func observeOwnStamp(_ stamp: HealthStamp) { floor = max(floor, stamp) }

    /// Stores a received report, and returns true if it was new.
    ///
    /// - Parameter informant: the peer that it came from; nil if it must not be forwarded.
    @discardableResult
    mutating func learn(
        _ item: HealthUpdate, from informant: ActorID?, now: Instant, context: HealthContext, into effects: inout some EffectSink
    ) -> Bool {
        guard item.actor != actor else {
            observeOwnStamp(item.stamp)
            return false
        }
        let known = entries[item.actor]?.stamp
        let published: Standing = item.state.isPresent ? .present : .gone(item.state, since: now - item.goneFor)
        guard known.map({ $0 < item.stamp }) ?? true,
            let standing = standing(of: item.actor, item.stamp, item.report, previously: published, now: now, context: context)
        else { return false }
        // The last entry is reserved for this node's own report.
        guard known != nil || entries.count + (entries[actor] == nil ? 1 : 0) < limits.members else {
            effects.measure(.dropped(.members))
            return false
        }
        var entry = Entry(stamp: item.stamp, report: item.report, publishedAt: now - item.age, standing: standing, informant: informant)
        // The report may be from the time of the absence: other members pass such reports on, and a connection delivers them late.
        if known?.generation == item.stamp.generation { entry.missedIn = entries[item.actor]?.missedIn }
        if item.state == .left { entry.leftAt = now - item.goneFor }
        entry.takeEvidence()
        keep(entry, of: item.actor)
        return true
    }

    /// The member itself has sent the report with this stamp in answer to a request.
    mutating func confirmChecks(of member: ActorID, _ stamp: HealthStamp) {
        guard var entry = entries[member], entry.stamp == stamp, entry.missedIn != nil else { return }
        entry.missedIn = nil
        entry.takeEvidence()
        keep(entry, of: member)
    }

    private mutating func keep(_ entry: Entry, of member: ActorID) {
        if entry.informant != nil, entries[member]?.informant == nil { updates.append(member) }
        let old = entries[member]
        if member != actor, let checks = entry.report.health.checks,
            old?.checks != entry.checks || old?.report.health.checks != checks || old?.stamp.generation != entry.stamp.generation
        {
            evidenceChanges.note(member)
        }
        entries[member] = entry
    }

    /// Nil if the report is obsolete: a newer run has replaced the member, it departed too long ago, or it was removed.
    private func standing(
        of member: ActorID, _ stamp: HealthStamp, _ report: EncodedHealthReport, previously: Standing, now: Instant, context: HealthContext
    ) -> Standing? {
        var standing = previously == .present ? .unknown(since: now) : previously
        if let place = context.members.place(of: member) {
            let known = context.members[place]
            guard known.record.generation <= stamp.generation else { return nil }
            standing = known.state.isPresent ? .present : .gone(known.state, since: context.goneSince[member] ?? now)
        }
        if standing != .present, context.removals.removal(ofAbsent: member, generation: stamp.generation) != nil { return nil }
        switch standing {
        case .present: return standing
        case .unknown(let since): return now - since < Self.unknownMemberTimeout ? standing : nil
        case .gone(let state, let since):
            guard since >= horizon else { return nil }
            if report.attributes.isEphemeral, now - since >= MembershipConfiguration.forgetEphemeralAfter { return nil }
            return now - since < (state == .left ? membership.forgetLeftAfter : membership.forgetDownAfter) ? standing : nil
        }
    }

    private mutating func review(now: Instant, context: HealthContext) {
        advanceHorizon(present: context.members.count)
        for index in (0..<entries.count).reversed() where entries.keys[index] != actor {
            let (member, stamp, previous) = (entries.keys[index], entries.values[index].stamp, entries.values[index].standing)
            guard let standing = standing(of: member, stamp, entries.values[index].report, previously: previous, now: now, context: context)
            else {
                entries[member] = nil
                continue
            }
            if standing != previous { entries[member]?.standing = standing }
            guard case .gone = standing, let checks = entries.values[index].checks else { continue }
            let absent = context.members.place(of: member).map { context.members[$0] }
            // The report of a later process has overtaken the news of its start. That process has no absence to refute.
            if let absent, absent.record.generation < stamp.generation { continue }
            entries[member]?.missedIn = ignoresRelayedEvidence ? .max : absent?.incarnation ?? checks.incarnation
            entries[member]?.takeEvidence()
        }
    }

    /// Keeps the reports of the latest departures only. They get at most half of the room that the present members leave.
    private mutating func advanceHorizon(present: Int) {
        let limit = max(1, min(Self.departedLimit, (limits.members - present) / 2))
        guard entries.count > limit else { return }
        var departures: [Instant] = []
        for entry in entries.values { if case .gone(_, let since) = entry.standing { departures.append(since) } }
        if departures.count > limit { horizon = max(horizon, departures.sorted()[departures.count - limit]) }
    }

    func item(_ entry: Entry, of member: ActorID, now: Instant) -> HealthUpdate {
        var item = HealthUpdate(actor: member, stamp: entry.stamp, age: now - entry.publishedAt, report: entry.report)
        if case .gone(let state, let since) = entry.standing {
            (item.state, item.goneFor) = (state, now - min(since, entry.leftAt ?? since))
        }
        return item
    }

    // MARK: The tree

    private mutating func passOn(now: Instant, context: HealthContext, into effects: inout some EffectSink) {
        if !updates.isEmpty, now >= nextSend {
            nextSend = now + Self.updatePause
            let batch = takeUpdates(now: now)
            let urgent = batch.filter { $0.item.report.health.checks?.isUrgent == true || hasReturned && $0.item.actor == actor }
            if batch.contains(where: { $0.item.actor == actor }) { hasReturned = false }
            for (neighbour, isInTree) in neighbours(context) {
                let items = (isInTree ? batch : urgent).filter { $0.informant != neighbour.actor }.map(\.item)
                if !items.isEmpty { send(.updates(items), to: neighbour.address, context: context, into: &effects) }
                let copies = urgent.filter { $0.informant != neighbour.actor }.map(\.item)
                if !copies.isEmpty { send(.updates(copies), to: neighbour.address, by: .datagram, context: context, into: &effects) }
            }
        }
        guard !updates.isEmpty, !isSendScheduled else { return }
        isSendScheduled = true
        effects.scheduleHealthTimer(at: nextSend)
    }

    private mutating func takeUpdates(now: Instant) -> [(item: HealthUpdate, informant: ActorID)] {
        var batch: [(item: HealthUpdate, informant: ActorID)] = []
        var remaining = min(Self.updateBytes, limits.messageBytes) - HealthMessage.headBytes
        while let member = updates.first {
            if let entry = entries[member], let informant = entry.informant {
                let item = item(entry, of: member, now: now)
                guard item.size <= remaining || batch.isEmpty else { break }
                remaining -= item.size
                batch.append((item, informant))
                entries[member]?.informant = nil
            }
            _ = updates.popFirst()
        }
        return batch
    }

    /// This node's parent and children in a heap of the participating members. Urgent evidence also goes to its neighbours in a ring of
    /// them, which no single broken link divides.
    private func neighbours(_ context: HealthContext) -> [(member: MemberRecord, isInTree: Bool)] {
        let peers = context.peers
        let own = peers.partitioningIndex { context.members[$0].record.actor >= actor }
        let first = min(Self.fanout * own + 1, peers.count)
        let positions = (own > 0 ? [(own - 1) / Self.fanout] : []) + Array(first..<min(first + Self.fanout, peers.count))
        let ring = [1, peers.count - 1].prefix(peers.count - 1).map { (own + $0) % peers.count }.filter { !positions.contains($0) }
        return (positions + ring).map { (context.members[peers[$0]].record, positions.contains($0)) }
    }

    /// Returns the number of bytes sent. Reports are spread over as many datagrams as they need. A datagram only repeats a message, so
    /// anything else that is too long is left out.
    @discardableResult
    func send(
        _ body: HealthMessage.Body, to address: Address, by carrier: Carrier = .message, context: HealthContext,
        into effects: inout some EffectSink
    ) -> Int {
        let bytes = HealthMessage(from: actor, at: context.own.record.address, body).bytes(cluster: cluster)
        switch carrier {
        case .message: effects.send(bytes, to: address, as: .membership)
        case .datagram where bytes.count <= limits.datagramBytes: effects.send(datagram: bytes, to: address, as: .membership)
        case .datagram: return body.halves.reduce(0) { $0 + send($1, to: address, by: carrier, context: context, into: &effects) }
        }
        return bytes.count
    }

    func checkInvariants() {
        precondition(entries.count <= max(1, limits.members), "the number of health reports exceeds the member limit")
        precondition(updates.isEmpty || isSendScheduled, "queued health updates must have a timer")
    }
}

extension HealthMessage.Body {
    /// Empty unless it has several reports.
    fileprivate var halves: [Self] {
        func split(_ items: [HealthUpdate]) -> [[HealthUpdate]] {
            items.count > 1 ? [Array(items[..<(items.count / 2)]), Array(items[(items.count / 2)...])] : []
        }
        switch self {
        case .updates(let items): return split(items).map { .updates($0) }
        case .repairs(let items): return split(items).map { .repairs($0) }
        default: return []
        }
    }
}
