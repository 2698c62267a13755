/// The anti-entropy state machine. It compares ledgers with peers and fetches the versions that this node lacks, whatever the cause: a lost
/// message, a store failure, a partition or a long absence.
///
/// The digests piggybacked on probes show which peers may have something new (`DigestTracker`). The node opens a session with one such peer
/// at a time. The two find the actors in which they differ, with a `Sketch` or with bucket digests, and the server sends its state for
/// those actors. The client requests the missing versions in bounded requests, newest first (`SyncNeeds`), and puts the chunks into the
/// apply queue. A broken session loses nothing: what it delivered is in the ledger, in `CatchUp` or in `PartialValues`.
///
/// Source: anti-entropy as in Demers et al., 1987, with heads and gaps as in Corrosion. Sketches and buckets replace a full version vector,
/// so that the cost depends on the size of the difference.
public struct Sync {
    /// Sync's timers.
    public enum Timer: Hashable, Sendable {
        /// The next round is due.
        case period
        /// Check whether a session has been idle for too long.
        case session(SessionID)
        /// A session's delay before its next request has passed.
        case request(SessionID)
    }

    /// Frequent inputs that need no context are direct calls instead: `heard`, `memberUp` and `ledgerChanged`.
    enum Event {
        case started
        /// The store failed to write a batch.
        case storeFailed
        /// The store may now accept versions that did not fit its schema.
        case schemaChanged
        /// All chunks so far have been offered to the apply queue, which may have space.
        case applyQueueChanged
        case sessionOpened(SessionID, from: Address)
        case sessionReceived(SessionID, bytes: [UInt8])
        case sessionFinished(SessionID)
        case sessionLost(SessionID)
        /// The store answered `Output.read`.
        case read(StoreReply, for: SessionID)
        /// Our store answered `Output.audit`; nil if it could not.
        indirect case audited(AuditResult?, serial: UInt64)
        /// The store answered `Output.examine`; nil if it could not.
        indirect case examined(AuditResult?, for: SessionID)
        /// Our store answered `Output.copy`.
        indirect case snapshotAnswered(SnapshotResult, SnapshotPurpose)
        /// Start an audit pass now.
        case auditWanted
        case deadlinePassed(Timer)
    }

    enum Output {
        case openSession(SessionID, to: Address)
        case write(SessionID, bytes: [UInt8])
        case finish(SessionID)
        case reset(SessionID)
        case read(ReadRequest, for: SessionID)
        indirect case audit(AuditTask, serial: UInt64)
        /// Reads the rows that a peer's audit asks for.
        indirect case examine(AuditQuestion, for: SessionID)
        indirect case snapshot(SnapshotTask, SnapshotPurpose)
        indirect case snapshotNotification(SnapshotNotification)
        /// A chunk for the apply queue.
        case arrived(Chunk)
        /// Chunks and empty versions for the apply queue that must be merged in one transaction.
        indirect case arrivedTogether(VersionGroup)
        case schedule(Timer, at: Instant)
        case notify(Notice)
        case measure(Measurement)
    }

    /// Received versions that are in the apply queue until the store has processed `taken` chunks in total.
    struct Landing: Sendable {
        var versions: ReceivedVersions
        var taken: UInt64
    }

    let actor: ActorID
    let envelope: Envelope
    let configuration: SyncConfiguration
    let limits: Limits
    /// True if this node sends and receives snapshots.
    let usesSnapshots: Bool
    /// True if this node sends and receives large chunks in parts.
    let usesParts: Bool
    let tellsStanding: Bool
    /// Nil unless the engine has set one.
    var standing: SyncStanding?
    /// The node has been told to stop.
    var isLeaving = false
    var snapshotReceiver: SnapshotReceiver
    var snapshotSender: SnapshotSender
    var random: Random
    var chaos: Chaos
    var peerDigests: DigestTracker
    var absent: AbsentVersions
    var sketcher = Sketcher()
    /// The sessions that this node has opened, and those that peers have.
    var own: [ClientSession] = []
    var served: [ServedSession] = []
    var landing: [Landing] = []
    /// The fetched versions that are held back until they can be merged together.
    var catchUp: CatchUp
    /// Nil unless the node has the feature `builtInsFirst`.
    var builtIns: BuiltInCatchUp?
    var refused = RefusedVersions()
    var refusals = RefusalTracker()
    var backlog = Backlog()
    var removals = HostRemovals()
    var incomplete = IncompleteVersions()
    var audit: Audit
    var partialValues: PartialValues
    var rates: DeliveryRates
    /// What has been passed to the apply queue since its position was last read.
    var arrived = ReceivedVersions()
    /// The versions that broadcast is pulling. Sessions wait for them instead of requesting them.
    var pulled: [ActorID: IntervalSet] = [:]
    /// The node started with an empty ledger and has not caught up with any peer yet.
    var isNewcomer: Bool
    /// What the node needs to have caught up on the built-in tables, ahead of the others. Nil if that is unknown, or was reported.
    var builtInsToApply: VersionSets?
    /// Which peers have shown that they have nothing more.
    var caughtUp: CaughtUpTracker
    var nextNumber: UInt64 = 0
    var round: Round
    /// Peers with which no session is opened for a while, because they were busy or a session broke.
    private var restUntil: [(peer: ActorID, until: Instant)] = []

    /// The schedule for opening sessions.
    struct Round: Sendable {
        /// The time of the next round. Earlier timers are stale.
        var next: Instant?
        /// When the last session was opened, and the ledger's fingerprint at that time.
        var lastOpened: Instant?
        var lastFingerprint: Fingerprint?
        /// True if a session has found something to request since then.
        var hasAsked = false
        /// True if a session has made progress since then, and has ended with work left.
        var hasAdvanced = false
        /// The peer for which a slow session has made room.
        var preferred: ActorID?
        var pause: Duration
        /// A member that came up and whose digest is not known yet.
        var arrival: ActorID?
        /// The peers that have had a session without the usual pause.
        var hurried: [ActorID] = []
        /// The last differing peer that had no vote to give to the audit was passed over for a member that had one.
        var hasYieldedToVoter = false
    }

    init(configuration: NodeConfiguration, fingerprint: Fingerprint, random: Random) {
        actor = configuration.actor
        envelope = Envelope(cluster: configuration.cluster, kind: .sync)
        self.configuration = configuration.sync.validated
        limits = configuration.limits
        usesSnapshots = configuration.sync.copyBytes > 0 && configuration.attributes.features.contains(.snapshots)
        usesParts = configuration.attributes.features.contains(.chunkParts)
        tellsStanding = configuration.attributes.features.contains(.standings)
        snapshotReceiver = SnapshotReceiver(
            configuration: configuration.sync.validated, region: MemberTraits(configuration.attributes).region)
        snapshotSender = SnapshotSender(thresholdBytes: configuration.sync.copyBytes, limits: configuration.limits)
        self.random = random
        chaos = Chaos(configuration.chaos, random: random)
        peerDigests = DigestTracker(own: fingerprint)
        absent = AbsentVersions(own: configuration.actor)
        catchUp = CatchUp(limits: configuration.limits, stallTimeout: configuration.sync.validated.sessionTimeout / 2)
        builtIns = configuration.attributes.features.contains(.builtInsFirst) ? BuiltInCatchUp() : nil
        partialValues = PartialValues(limits: configuration.limits)
        rates = DeliveryRates(limits: configuration.limits)
        audit = Audit(interval: configuration.sync.auditInterval)
        isNewcomer = fingerprint == .zero
        caughtUp = CaughtUpTracker(isNew: isNewcomer)
        round = Round(pause: configuration.sync.validated.minimumInterval)
    }

    mutating func handle(_ event: Event, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        switch event {
        case .started:
            audit.start(now: now)
            plan(at: now + jittered(configuration.minimumInterval), into: &outputs)
        case .storeFailed:
            storeFailed(now: now, into: &outputs)
        case .schemaChanged:
            refused.schemaChanged()
            refusals.schemaChanged()
            round.pause = configuration.minimumInterval
            plan(at: max(now, earliestRound), into: &outputs)
        case .applyQueueChanged:
            sendRequests(now: now, context: context, into: &outputs)
        case .sessionOpened(let id, let client):
            opened(id, from: client, now: now, into: &outputs)
        case .sessionReceived(let id, let bytes):
            received(id, bytes, now: now, context: context, into: &outputs)
        case .sessionFinished(let id):
            finished(id, now: now, into: &outputs)
        case .sessionLost(let id):
            lost(id, now: now, into: &outputs)
        case .read(let result, let id):
            read(result, for: id, now: now, ledger: context.ledger, into: &outputs)
        case .audited(let result, let serial):
            audited(result, serial: serial, now: now, context: context, into: &outputs)
        case .examined(let result, let id):
            examined(result, for: id, now: now, into: &outputs)
        case .snapshotAnswered(let result, let purpose):
            snapshotAnswered(result, purpose, now: now, into: &outputs)
        case .auditWanted:
            audit.hurry(now: now)
            plan(at: now, into: &outputs)
        case .deadlinePassed(.period):
            guard let next = round.next, next <= now else { return }
            runRound(now: now, context: context, into: &outputs)
        case .deadlinePassed(.session(let id)):
            checkProgress(of: id, now: now, into: &outputs)
        case .deadlinePassed(.request(let id)):
            // The other sessions need nothing here: the node lets them ask on at the end of each event.
            reviewBuiltIns(timer: id, now: now, context: context, into: &outputs)
        }
    }

    func checkInvariants() {
        precondition(own.count <= limits.ownSessions, "the number of client sessions exceeds its limit")
        precondition(served.count <= limits.servedSessions, "the number of served sessions exceeds its limit")
        precondition(peerDigests.differences.count <= DigestTracker.differencesLimit, "the number of differing peers exceeds its limit")
        catchUp.checkInvariants(sessions: own)
        audit.checkInvariants()
        if let id = snapshotReceiver.session {
            precondition(own.contains { $0.id == id && $0.isFetching }, "a snapshot transfer must have an open session")
        }
        for (index, session) in own.enumerated() {
            for other in own[(index + 1)...] {
                precondition(session.asked.restricting(other.asked).isEmpty, "a version must not be requested from two servers at once")
            }
        }
    }

    // MARK: Rounds

    /// The end of the pause after the last session.
    var earliestRound: Instant { round.lastOpened.map { $0 + round.pause } ?? Instant.distantPast }

    mutating func jittered(_ duration: Duration) -> Duration {
        duration + random.duration(in: .zero...(duration * max(0, configuration.jitterPercent) / 100))
    }

    /// True if `instant` is before the next planned round.
    func isSooner(_ instant: Instant) -> Bool { round.next.map { instant < $0 } ?? true }

    mutating func plan(at instant: Instant, into outputs: inout [Output]) {
        guard isSooner(instant) else { return }
        round.next = instant
        outputs.append(.schedule(.period, at: instant))
    }

    /// A member that comes up may have versions that no other node has. If a whole large cluster synced with it, it would have to refuse
    /// nearly all sessions, and a slow member would be declared down under the load each time it returned. So only a few nodes sync with
    /// it, and the others notice through digests.
    mutating func memberUp(_ peer: ActorID, among members: Int, now: Instant, into outputs: inout [Output]) {
        caughtUp.heard(from: peer)
        if isVerifying { verify(arrived: peer, now: now, into: &outputs) }
        if members <= Membership.smallCluster || random.below(members) < Self.visitors { visit(peer, now: now, into: &outputs) }
    }

    /// About this many members of a large cluster open a session with a member that has come up.
    static let visitors = 8

    /// Makes `peer` the server of the next round, unless another peer is known to have something new.
    mutating func visit(_ peer: ActorID, now: Instant, into outputs: inout [Output]) {
        round.arrival = peer
        plan(at: max(now + settleTime, earliestRound), into: &outputs)
    }

    /// Records that a peer has nothing that this node lacks.
    mutating func markCaughtUp(with peer: ActorID) {
        isNewcomer = false
        caughtUp.add(peer)
    }

    mutating func heard(_ digest: Fingerprint, from peer: ActorID, now: Instant, into outputs: inout [Output]) {
        let awaitedBootstrap = caughtUp.awaitsBootstrap
        // A removed peer answers probes, but no session.
        if caughtUp.isComplete { caughtUp.heard(from: peer) } else { caughtUp.heardDigest(at: now) }
        // A new peer's greeting or ping may have waited for this node to restart, while that peer caught up elsewhere. Only a session
        // shows whether it is still empty. A node that is new itself waits for more peers instead.
        if !caughtUp.isComplete, digest == .zero, !awaitedBootstrap, peerDigests.coversVersions {
            return visit(peer, now: now, into: &outputs)
        }
        if round.arrival == peer { round.arrival = nil }
        if peerDigests.covers(digest) {
            if standing == nil { markCaughtUp(with: peer) }
            hasNothingNew(peer, now: now)
        }
        guard let difference = peerDigests.heard(digest, from: peer, now: now) else { return }
        let due = max(difference.since + configuration.settleTime, earliestRound, now)
        // Draw the jitter only if it is needed. A round that is already due earlier stays where it is.
        if isSooner(due) { plan(at: due + random.duration(in: .zero...(configuration.settleTime / 4)), into: &outputs) }
    }

    /// New versions were stored, which ends the backoff after fruitless sessions.
    mutating func ledgerChanged(to digest: Fingerprint, now: Instant, into outputs: inout [Output]) {
        peerDigests.cover(digest)
        catchUp.ledgerChanged()
        guard round.pause > configuration.minimumInterval else { return }
        round.pause = configuration.minimumInterval
        if !peerDigests.differences.isEmpty { plan(at: max(now + jittered(configuration.settleTime), earliestRound), into: &outputs) }
    }

    private mutating func runRound(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        round.next = nil
        peerDigests.prune(members: context.members)
        restUntil.removeAll { $0.until <= now }
        caughtUp.age(to: now, sessions: own)
        backlog.prune(context.ledger, now: now)
        if !catchUp.isIdle { catchUp.tick(now: now, few: configuration.rangeVersions, members: context.members, context.ledger) }
        partialValues.prune(context.ledger, now: now)
        rates.prune(now: now)
        if own.count >= limits.ownSessions { relieveSlowestSession(now: now) }
        if !refusals.isEmpty { expireRefusals(now: now, context: context) }
        if usesSnapshots { tickSnapshots(now: now, context: context, into: &outputs) }
        let mayOpen = own.count < limits.ownSessions && !snapshotReceiver.excludesVersions
        if mayOpen, let server = chooseHurriedServer(members: context.members) {
            round.lastOpened = now
            open(server, now: now, context: context, into: &outputs)
        } else if mayOpen, now >= earliestRound, !chaos.point(.roundSkipped),
            let server = chooseRemoteServer(now: now, members: context.members)
        {
            // Back off after a session that requested versions and changed nothing. Otherwise a peer with a version that the store refuses
            // would be asked for it every second. An audit that collects votes needs its sessions even so.
            let isAdvancing = round.hasAdvanced || own.contains { $0.isFetching && $0.wasProductive }
            let isFruitless =
                round.hasAsked && round.lastFingerprint == context.ledger.fingerprint && !isAdvancing && !incomplete.isSearching(at: now)
                && audit.suspects.isEmpty
            (round.hasAsked, round.hasAdvanced) = (false, false)
            round.pause = isFruitless ? min(round.pause * 2, configuration.maximumInterval) : configuration.minimumInterval
            round.lastFingerprint = context.ledger.fingerprint
            round.lastOpened = now
            open(server, now: now, context: context, into: &outputs)
        }
        let isDifferent =
            !peerDigests.differences.isEmpty || round.arrival != nil || audit.isHurried || !audit.suspects.isEmpty
            || isVerifying && context.members.count > 1
        let pause = isDifferent || snapshotReceiver.sought != nil || catchUp.isUnderway ? round.pause : configuration.maximumInterval
        plan(at: max(now + jittered(pause), earliestRound), into: &outputs)
    }

    func isAvailable(_ peer: ActorID) -> Bool {
        peer != actor && !restUntil.contains { $0.peer == peer } && !own.contains { $0.server.actor == peer }
    }

    /// The available peers whose digests have differed for a while.
    func ripeDifferences(now: Instant) -> [DigestTracker.Difference] {
        peerDigests.differences.filter { $0.since + settleTime <= now && isAvailable($0.actor) }
    }

    /// After a wiped disk, the former identity at this node's address counts as up for a while. A session with it would reach this node
    /// itself, and suggest that it has caught up.
    private mutating func chooseRemoteServer(now: Instant, members: MemberTable) -> MemberRecord? {
        while let server = chooseServer(now: now, members: members) {
            guard server.address == members.member(actor)?.address, isAvailable(server.actor) else { return server }
            rest(server.actor, until: now + configuration.maximumInterval)
        }
        return nil
    }

    /// Prefers a peer with which a transfer was interrupted, then one whose digest has differed for a while, then a member that has just
    /// come up or is not verified yet. If no session has been opened for long, it picks any member, because digests arrive by chance
    /// and a small cluster should not depend on that.
    private mutating func chooseServer(now: Instant, members: MemberTable) -> MemberRecord? {
        let preferred = round.preferred
        round.preferred = nil
        if let sender = snapshotReceiver.sought, isAvailable(sender), let member = members.member(sender) { return member }
        if let preferred, isAvailable(preferred), let member = members.member(preferred) { return member }
        for server in catchUp.interruptedServers where isAvailable(server) { if let member = members.member(server) { return member } }
        let ripe = ripeDifferences(now: now)
        // A peer that was heard from recently is alive. After a large outage most of the others may not be.
        let fresh = ripe.filter { now - $0.heardAt <= Self.freshness }
        if incomplete.isSearching(at: now), let next = incomplete.next(among: [fresh, ripe].map { $0.map(\.actor) }, now: now) {
            return random.element(of: next).flatMap(members.member)
        }
        if let choice = random.element(of: fresh.isEmpty ? ripe : fresh) {
            return voter(insteadOf: choice.actor, among: members) ?? members.member(choice.actor)
        }
        if let arrival = round.arrival.take(), isAvailable(arrival), let member = members.member(arrival) { return member }
        if isVerifying, let peer = random.element(of: unverifiedPeers(among: members)) { return peer }
        if let voter = audit.nextVoter(among: members, isAvailable) { return voter }
        guard audit.isHurried || (round.lastOpened.map { now - $0 >= configuration.maximumInterval } ?? true) else { return nil }
        guard let member = random.element(of: members), isAvailable(member.actor) else { return nil }
        return member
    }

    private mutating func open(_ server: MemberRecord, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        let id = SessionID(.node, nextNumber)
        nextNumber += 1
        let decoder = FrameDecoder(cluster: envelope.cluster, limit: limits.messageBytes)
        let isAskedAgain = incomplete.wasAsked(server.actor, now: now)
        own.append(
            ClientSession(
                id: id, server: server, openedAt: now, liveness: SessionLiveness(heardAt: now), isAskedAgain: isAskedAgain, decoder: decoder
            ))
        outputs.append(.openSession(id, to: server.address))
        let greeting = greeting(for: server.actor, context: context)
        var writer = envelope.writer(capacity: 48 + 8 * greeting.buckets.count)
        SyncFrame.greeting(greeting).write(to: &writer)
        write(writer, to: id, into: &outputs)
        outputs.append(.schedule(.session(id), at: now + timeout(with: id)))
        if builtIns?.review == nil { planBuiltInReview(timer: id, now: now, into: &outputs) }
    }

    /// A peer that reported its digest within this time is considered reachable.
    static let freshness = Duration.seconds(3)
    /// A server that does not respond to the greeting within this time is considered unreachable.
    private static let greetingTimeout = Duration.seconds(4)

    /// A session's idle timeout.
    func timeout(with id: SessionID) -> Duration {
        if case .greeting? = own.first(where: { $0.id == id })?.state { return min(Self.greetingTimeout, configuration.sessionTimeout) }
        return configuration.sessionTimeout
    }

    /// Opens no session with `peer` until `instant`.
    mutating func rest(_ peer: ActorID, until instant: Instant) {
        restUntil.removeAll { $0.peer == peer }
        restUntil.append((peer, instant))
    }

    mutating func write(_ writer: ByteWriter, to id: SessionID, into outputs: inout [Output]) {
        if let index = own.firstIndex(where: { $0.id == id }) { own[index].liveness.unansweredBytes += writer.count }
        if let index = served.firstIndex(where: { $0.id == id }) { served[index].liveness.unansweredBytes += writer.count }
        outputs.append(.write(id, bytes: writer.bytes))
        outputs.append(.measure(.sent(.sync, bytes: writer.count)))
    }
}
