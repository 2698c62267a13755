/// Compares what nodes know and fetches what this node lacks, whatever the reason: a lost message, a store that failed, a
/// partition, a long absence.
///
/// Digests that ride on probes tell which peers may have something (`DigestBook`). With one of those at a time a session is
/// opened: the two find the actors in which they differ (`Sketch`, or digests of buckets of actors), the server tells its state of
/// those, the client asks for what it lacks in bounded requests, newest first (`SyncNeeds`), and hands what comes to
/// the queue before the store like any other chunk. A session that breaks loses nothing: what was applied is known, what was
/// not will be asked for again.
///
/// Source: anti-entropy after Demers et al., 1987; heads and gaps as in Corrosion; sketches and buckets instead of a full vector
/// are our deviation, because the cost should follow what differs.
public struct Sync {
    /// The deadlines of sync.
    public enum Timer: Hashable, Sendable {
        /// The next round is due.
        case period
        /// It is time to see whether a session still makes progress.
        case session(SessionID)
        /// A session has waited long enough before its first request.
        case request(SessionID)
    }

    /// What happens often and needs no context is told by a call: `heard`, `memberUp`, `ledgerChanged`.
    enum Event {
        case started
        /// The store could not write what it was given.
        case storeFailed
        /// The store may take what did not fit its schema.
        case schemaChanged
        /// The queue before the store has been told of everything so far, and may have room.
        case intakeChanged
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
        indirect case copyAnswered(CopyResult, CopyPurpose)
        /// Compare all rows with those of peers, now.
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
        indirect case copy(CopyTask, CopyPurpose)
        indirect case copyNews(CopyNews)
        /// For the queue before the store.
        case arrived(Chunk)
        /// The same, for one transaction.
        case arrivedTogether([Chunk], [EmptyVersions])
        case schedule(Timer, at: Instant)
        case notify(Notice)
        case measure(Measurement)
    }

    /// Versions that were received and wait for the store, until it has answered for so many chunks.
    struct Landing: Sendable {
        var wants: [ReadRequest.Want]
        /// What was kept back until it was whole.
        var released: [ActorID: IntervalSet] = [:]
        var taken: UInt64
    }

    let actor: ActorID
    let envelope: Envelope
    let configuration: SyncConfiguration
    let limits: Limits
    /// This node gives and takes copies of the database.
    let usesSnapshots: Bool
    var snapshotReceiver: SnapshotReceiver
    var snapshotSender: SnapshotSender
    var random: Random
    var chaos: Chaos
    var book: DigestBook
    var absent: AbsentVersions
    var sketcher = Sketcher()
    var own: [ClientSession] = []
    var served: [ServedSession] = []
    var landing: [Landing] = []
    var catchUp: CatchUp
    var refused = RefusedVersions()
    var refusals = RefusalBook()
    var backlog = Backlog()
    var lacking = LackingPeers()
    var audit: Audit
    /// What was let go of since the queue was last asked how far it is.
    var released: [ActorID: IntervalSet] = [:]
    /// Nothing was known at the start, and no peer has told yet what there is.
    var isNewcomer: Bool
    var levelPeers: LevelPeers
    var nextNumber: UInt64 = 0
    var round: Round
    /// Peers that are left alone for a while: they were full, or a session with them broke.
    private var restUntil: [(peer: ActorID, until: Instant)] = []

    /// When sessions are opened.
    struct Round: Sendable {
        /// The next round; earlier timers are stale.
        var next: Instant?
        /// The last session that was opened, and what we knew then.
        var lastOpened: Instant?
        var lastFingerprint: Fingerprint?
        /// True when a session since then had something to ask for.
        var hasAsked = false
        var pause: Duration
        /// A member that came up and whose digest is not known yet.
        var newcomer: ActorID?
    }

    init(configuration: NodeConfiguration, fingerprint: Fingerprint, random: Random) {
        actor = configuration.actor
        envelope = Envelope(cluster: configuration.cluster, kind: .sync)
        self.configuration = configuration.sync.sane
        limits = configuration.limits
        usesSnapshots = configuration.sync.copyBytes > 0 && configuration.attributes.features.contains(.copies)
        snapshotReceiver = SnapshotReceiver(configuration: configuration.sync.sane, region: MemberTraits(configuration.attributes).region)
        snapshotSender = SnapshotSender(thresholdBytes: configuration.sync.copyBytes, limits: configuration.limits)
        self.random = random
        chaos = Chaos(configuration.chaos, random: random)
        book = DigestBook(own: fingerprint)
        absent = AbsentVersions(own: configuration.actor)
        catchUp = CatchUp(limits: configuration.limits)
        audit = Audit(interval: configuration.sync.auditInterval)
        isNewcomer = fingerprint == .zero
        levelPeers = LevelPeers(isNew: isNewcomer)
        round = Round(pause: configuration.sync.sane.minimumInterval)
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
        case .intakeChanged:
            askOn(now: now, context: context, into: &outputs)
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
        case .copyAnswered(let result, let purpose):
            copyAnswered(result, purpose, now: now, into: &outputs)
        case .auditWanted:
            audit.hurry(now: now)
            plan(at: now, into: &outputs)
        case .deadlinePassed(.period):
            guard let next = round.next, next <= now else { return }
            runRound(now: now, context: context, into: &outputs)
        case .deadlinePassed(.session(let id)):
            checkProgress(of: id, now: now, into: &outputs)
        case .deadlinePassed(.request):
            // The node lets every session ask on that may, at the end of each event.
            break
        }
    }

    func checkInvariants() {
        precondition(own.count <= limits.ownSessions, "own sessions are within their bound")
        precondition(served.count <= limits.servedSessions, "served sessions are within their bound")
        precondition(book.differences.count <= DigestBook.differencesLimit, "remembered differences are within their bound")
        catchUp.checkInvariants()
        audit.checkInvariants()
        if let id = snapshotReceiver.session { precondition(own.contains { $0.id == id && $0.isFetching }, "a copy comes by a session") }
        for (index, session) in own.enumerated() {
            for other in own[(index + 1)...] {
                precondition(session.asked.restricting(other.asked).isEmpty, "no version is asked from two servers at once")
            }
        }
    }

    // MARK: Rounds

    /// No round before this: the pause after the last session.
    var earliestRound: Instant { round.lastOpened.map { $0 + round.pause } ?? Instant.zero }

    mutating func jittered(_ duration: Duration) -> Duration {
        duration + random.duration(in: .zero...(duration * max(0, configuration.jitterPercent) / 100))
    }

    /// Brings the next round forward to `instant`; a later one is not wanted.
    func isSooner(_ instant: Instant) -> Bool { round.next.map { instant < $0 } ?? true }

    mutating func plan(at instant: Instant, into outputs: inout [Output]) {
        guard isSooner(instant) else { return }
        round.next = instant
        outputs.append(.schedule(.period, at: instant))
    }

    /// A member that comes up may have what nobody else has. If all of a large cluster asked it, it would have to refuse nearly all, and a
    /// slow one would be declared down under them, each time that it comes back. So a few ask, and the others hear of it by digests.
    mutating func memberUp(_ peer: ActorID, among members: Int, now: Instant, into outputs: inout [Output]) {
        if members <= Membership.smallCluster || random.below(members) < Self.visitors { visit(peer, now: now, into: &outputs) }
    }

    /// About so many members of a large cluster open a session with one that has come up.
    static let visitors = 8

    /// The next round goes to `peer`, unless another is known to have something.
    mutating func visit(_ peer: ActorID, now: Instant, into outputs: inout [Output]) {
        round.newcomer = peer
        plan(at: max(now + settleTime, earliestRound), into: &outputs)
    }

    /// A peer has nothing that this node lacks.
    mutating func isLevel(with peer: ActorID) {
        isNewcomer = false
        levelPeers.add(peer)
    }

    mutating func heard(_ digest: Fingerprint, from peer: ActorID, now: Instant, into outputs: inout [Output]) {
        if round.newcomer == peer { round.newcomer = nil }
        if book.covers(digest) { hasNothingNew(peer, now: now) }
        guard let difference = book.heard(digest, from: peer, now: now) else { return }
        let due = max(difference.since + configuration.settleTime, earliestRound, now)
        // The jitter is only drawn when it counts: a round that is due anyway stays where it is.
        if isSooner(due) { plan(at: due + random.duration(in: .zero...(configuration.settleTime / 4)), into: &outputs) }
    }

    /// Something new is on disk, so the pauses that fruitless sessions made long are over.
    mutating func ledgerChanged(to digest: Fingerprint, now: Instant, into outputs: inout [Output]) {
        book.cover(digest)
        guard round.pause > configuration.minimumInterval else { return }
        round.pause = configuration.minimumInterval
        if !book.differences.isEmpty { plan(at: max(now + jittered(configuration.settleTime), earliestRound), into: &outputs) }
    }

    private mutating func runRound(now: Instant, context: NodeContext, into outputs: inout [Output]) {
        round.next = nil
        book.prune(members: context.members)
        restUntil.removeAll { $0.until <= now }
        levelPeers.age(to: now, sessions: own)
        backlog.prune(context.ledger, now: now)
        if !refusals.isEmpty { expireRefusals(now: now, context: context) }
        if usesSnapshots { tickSnapshots(now: now, ledger: context.ledger, into: &outputs) }
        if own.count < limits.ownSessions, now >= earliestRound, !snapshotReceiver.excludesVersions, !chaos.point(.roundSkipped),
            let server = chooseServer(now: now, members: context.members)
        {
            // A session that asked and changed nothing is repeated after ever longer pauses, or a peer with something that our
            // store refuses would be asked for it every second.
            let isFruitless =
                round.hasAsked && round.lastFingerprint == context.ledger.fingerprint && !lacking.isSearching(at: now)
            round.hasAsked = false
            round.pause = isFruitless ? min(round.pause * 2, configuration.maximumInterval) : configuration.minimumInterval
            round.lastFingerprint = context.ledger.fingerprint
            round.lastOpened = now
            open(server, now: now, context: context, into: &outputs)
        }
        let isDifferent = !book.differences.isEmpty || round.newcomer != nil || audit.isHurried || !audit.suspects.isEmpty
        let pause = isDifferent || snapshotReceiver.sought != nil ? round.pause : configuration.maximumInterval
        plan(at: max(now + jittered(pause), earliestRound), into: &outputs)
    }

    /// A peer that has had something else than we for a while; else a member that just came up; else, if no session was
    /// opened for long, anybody: digests are heard by chance, and a small cluster should not depend on it.
    private mutating func chooseServer(now: Instant, members: MemberTable) -> MemberRecord? {
        func isAvailable(_ peer: ActorID) -> Bool {
            peer != actor && !restUntil.contains { $0.peer == peer } && !own.contains { $0.server.actor == peer }
        }
        if let sender = snapshotReceiver.sought, isAvailable(sender), let member = members.member(sender) { return member }
        let ripe = book.differences.filter { $0.since + settleTime <= now && isAvailable($0.actor) }
        // Whoever was heard from lately is there: of the others most may be gone, when many are.
        let fresh = ripe.filter { now - $0.heardAt <= Self.freshness }
        if lacking.isSearching(at: now), let next = lacking.next(among: [fresh, ripe].map { $0.map(\.actor) }, now: now) {
            return random.element(of: next).flatMap(members.member)
        }
        if let choice = random.element(of: fresh.isEmpty ? ripe : fresh) { return members.member(choice.actor) }
        if let newcomer = round.newcomer {
            round.newcomer = nil
            if isAvailable(newcomer), let member = members.member(newcomer) { return member }
        }
        if let voter = audit.nextVoter(among: members, isAvailable) { return voter }
        guard audit.isHurried || (round.lastOpened.map { now - $0 >= configuration.maximumInterval } ?? true) else { return nil }
        guard let member = random.element(of: members), isAvailable(member.actor) else { return nil }
        return member
    }

    private mutating func open(_ server: MemberRecord, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        let id = SessionID(.node, nextNumber)
        nextNumber += 1
        let decoder = FrameDecoder(cluster: envelope.cluster, limit: limits.messageBytes)
        let isAskedAgain = lacking.wasAsked(server.actor, now: now)
        own.append(ClientSession(id: id, server: server, openedAt: now, heardAt: now, isAskedAgain: isAskedAgain, decoder: decoder))
        outputs.append(.openSession(id, to: server.address))
        let greeting = greeting(for: server.actor, context: context)
        var writer = envelope.writer(capacity: 48 + 8 * greeting.buckets.count)
        SyncFrame.greeting(greeting).write(to: &writer)
        write(writer, to: id, into: &outputs)
        outputs.append(.schedule(.session(id), at: now + patience(with: id)))
    }

    /// A peer that told its digest within this time is there.
    private static let freshness = Duration.seconds(3)
    /// A server that does not answer the greeting for so long is not there.
    private static let greetingTimeout = Duration.seconds(4)

    /// How long a session may bring nothing.
    func patience(with id: SessionID) -> Duration {
        if case .greeting? = own.first(where: { $0.id == id })?.state { return min(Self.greetingTimeout, configuration.sessionTimeout) }
        return configuration.sessionTimeout
    }

    /// Leaves a peer alone for a while.
    mutating func rest(_ peer: ActorID, until instant: Instant) {
        restUntil.removeAll { $0.peer == peer }
        restUntil.append((peer, instant))
    }

    func write(_ writer: ByteWriter, to id: SessionID, into outputs: inout [Output]) {
        outputs.append(.write(id, bytes: writer.bytes))
        outputs.append(.measure(.sent(.sync, bytes: writer.count)))
    }
}
