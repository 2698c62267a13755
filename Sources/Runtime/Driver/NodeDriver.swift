import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import Synchronization

/// Drives one `Node` for real: turns what happens into events, and effects into calls of the transport, the storage threads
/// and the clock. Everything is on one event loop, so nothing is locked and events have one order. What operators are told is the
/// business of a `NodeWatch`.
///
/// Unchecked because the compiler does not know event loops: every method but `init` checks that it runs on `loop`, and
/// nothing is touched elsewhere.
final class NodeDriver: @unchecked Sendable {
    /// What a driver is given to work with, once the transport is bound.
    struct Start: Sendable {
        var node: NodeConfiguration
        var ledger: VersionLedger
        var members: [MemberRecord]
        var transport: any Transport
        var writer: WriterThread
        var readers: ReaderPool
        var resolver: BootstrapResolver
        var recorder: EventRecorder?
        /// What was kept of `AbsentVersions` when the node ran last.
        var absentVersions: [UInt8] = []
        var keptFiles: [KeptFile] = []
        /// `Store.problems`
        var storeProblems: [String] = []
        var dictionaries = DictionaryFiles()
    }

    struct Running {
        var node: Node
        let transport: any Transport
        let writer: WriterThread
        let readers: ReaderPool
        let recorder: EventRecorder?
        let members: MemberWriter
        let copies: CopyThread
    }

    let loop: EventLoop
    private let commits: CommitCall
    /// Completed when the farewell is on its way.
    let left = OneShot<Void>()
    /// Where others reach this node; nil before the start. For any thread.
    let address = Mutex<Address?>(nil)
    /// The one that the node is in. For any thread.
    let cluster = Mutex<UInt16>(0)
    let configuration: RuntimeConfiguration
    let logger: Logger
    /// Nil before `start` and after `stop`: what happens then is nobody's business.
    var running: Running?
    /// Nil when `running` is.
    var watch: NodeWatch?
    var history: MemberHistory?
    private(set) var leads: ClockLeads
    /// The node says goodbye, and another is about to take its place: nobody here is to take that for the end.
    var isRenewing = false
    var ownCondition = OwnCondition()
    /// Nodes that were here before the present one.
    private var formerNodes = 0
    /// Messages and sessions pass through it, in both directions. Nil when `running` is.
    private(set) var compression: PeerCompression?
    private var bootstrap: BootstrapLoop?
    private var effects = Effects()
    /// Events that wait for the one that is being handled; more than one only while timers fire or a transport calls back.
    private var backlog = Queue<NodeInput>()
    private var isHandling = false
    private var timers = DeadlineHeap<Timer>()
    private var alarm: (at: Instant, deadline: Deadline)?
    private var waits = VersionWaits()
    private(set) var keeper: AddressKeeper?
    /// The configuration names others, or the node knew some when it ended last.
    private(set) var expectsOthers = false
    /// Those of its figures that are sums.
    private(set) var counted = NodeMetrics()
    private var isRepeatingAudit = false
    /// What is known of absent versions will be written soon.
    private var isKeepingAbsent = false
    /// Until what has changed about them is written.
    private static let absentPause = Duration.seconds(2)

    init(_ configuration: RuntimeConfiguration, loop: EventLoop, logger: Logger) {
        self.configuration = configuration
        self.loop = loop
        commits = CommitCall(loop)
        self.logger = logger
        leads = ClockLeads(configuration.healthSettings)
    }

    // MARK: Life

    func start(_ start: Start, in cluster: UInt16) {
        loop.preconditionCurrent()
        precondition(running == nil, "a driver starts once")
        expectsOthers = start.members.contains { $0.actor != start.node.actor } || !configuration.bootstrap.isEmpty
        keeper = AddressKeeper(
            bound: start.transport.localAddress, isChoosing: configuration.advertised == nil, bootstrap: start.resolver.literalEntries,
            driver: self, logger: logger)
        watch = NodeWatch(
            of: start.node.actor, bound: start.transport.localAddress, expectsOthers: expectsOthers, now: .now, logger: logger)
        watch?.keptFiles = start.keptFiles
        watch?.storeProblems = start.storeProblems
        address.withLock { $0 = start.node.address }
        self.cluster.withLock { $0 = cluster }
        let notes = MemberNotes(cluster: cluster, member: configuration.member, hasCorrosionForms: configuration.hasCorrosionForms)
        history = MemberHistory(notes: notes, wallClock: configuration.store.wallClock)
        start.readers.source.show(notes)
        start.writer.tell { [commits] in $0.answered = { commits.ring() } }
        compression = PeerCompression(
            configuration.compression, files: start.dictionaries, actor: start.node.actor, cluster: start.node.cluster,
            messageBytes: start.node.limits.messageBytes, now: .now, outlet: self)
        running = Running(
            node: Node(configuration: start.node, ledger: start.ledger, members: start.members), transport: start.transport,
            writer: start.writer, readers: start.readers, recorder: start.recorder,
            members: MemberWriter(start.writer, loop: loop, logger: logger),
            copies: CopyThread(start.readers.source))
        running?.node.recall(absentVersions: start.absentVersions)
        start.recorder?.begin(
            start.node, ledger: start.ledger, members: start.members, absentVersions: start.absentVersions, wall: systemWallClock(),
            now: .now)
        bootstrap = BootstrapLoop(start.resolver, driver: self, configuration: configuration, logger: logger)
        loop.schedule(after: NodeWatch.patienceForOthers) { [weak self] in self?.tellIfAlone() }
        lookAtCertificates()
        deliver(.started)
        bootstrap?.resolve()
        keeper?.start()
    }

    /// Handles nothing any more. Stores that are under way are forgotten.
    func stop() {
        loop.preconditionCurrent()
        running?.recorder?.end()
        running?.copies.stop()
        running = nil
        watch = nil
        compression = nil
        bootstrap?.stop()
        bootstrap = nil
        keeper?.stop()
        alarm?.deadline.cancel()
        alarm = nil
        timers.removeAll()
        backlog.removeAll()
        waits.endAll()
    }

    /// Another node has taken the place of the one that set the timers and was asked for confirmations.
    func forgetNode(missing: [ActorID]) {
        formerNodes += 1
        timers.removeAll()
        waits.endConfirmations(missing: missing)
        if let ledger = running?.node.ledger { waits.look(at: ledger) }
    }

    // MARK: Events in

    /// Hands an event to the node and does what the node wants, then the same with what happened meanwhile.
    func deliver(_ event: Event) { take(.event(event)) }

    func send(_ command: NodeCommand) { take(.command(command)) }

    private func take(_ input: NodeInput) {
        loop.preconditionCurrent()
        guard running != nil else { return }
        backlog.append(input)
        handleBacklog()
    }

    private func handleBacklog() {
        guard !isHandling else { return }
        isHandling = true
        while running != nil, let input = backlog.popFirst() {
            let now = Instant.now
            running?.node.handle(input: input, now: now, into: &effects)
            running?.recorder?.append(Event(input), now: now, effects: effects.items)
            effects.drain {
                perform($0, now: now)
            } thenNotifications: {
                hear($0, now: now)
            }
            compression?.forgetMessages()
        }
        isHandling = false
        setAlarm()
    }

    /// Delivers what the store has written, which somebody may wait for. Comes from the writer's thread, never within another event.
    private func deliverWritten(_ input: NodeInput) {
        take(input)
        if !waits.isEmpty, let ledger = running?.node.ledger { waits.look(at: ledger) }
    }

    func storeUpdated(_ update: StoreUpdate) { deliverWritten(.storeUpdated(update)) }

    /// Queries ask for gaps as well.
    private func passOnAbsentVersions() {
        if let versions = running?.node.absentVersions { running?.readers.source.note(versions) }
        guard !isKeepingAbsent else { return }
        isKeepingAbsent = true
        _ = loop.schedule(after: Self.absentPause) { [weak self] in
            guard let self else { return }
            isKeepingAbsent = false
            if let versions = running?.node.absentVersions { running?.writer.keep(versions) }
        }
    }

    /// A local transaction committed. Called in the order of the commits.
    func transactionCommitted(_ chunks: [Chunk]) {
        watch?.writes.succeeded()
        watch?.counters.versionsCommitted += 1
        deliverWritten(.event(.transactionCommitted(chunks)))
        commits.heard(isAlone: isAlone)
    }

    private func stored(
        _ token: StoreToken, _ reply: StoreReply, for node: Int, isWrite: Bool = true, lags: [(actor: ActorID, lag: Duration)] = []
    ) {
        guard node == formerNodes else { return storedForFormerNode() }
        let now = Instant.now
        notePause(now: now)
        if case .failed(let reason) = reply { if isWrite { writeFailed(reason) } } else if isWrite { watch?.writes.succeeded() }
        watch?.merged(lags, among: members, now: now)
        for each in lags { counted.commitLag.record(each.lag) }
        deliverWritten(.storeReplied(token, reply))
    }

    /// The database refused a write. It is tried again now and then, because nobody else might.
    func writeFailed(_ reason: String) {
        loop.preconditionCurrent()
        if watch?.writes.failed(reason, now: .now) == true { tryToWriteLater() }
    }

    private func tryToWriteLater() {
        _ = loop.schedule(after: WriteFailures.pause) { [weak self] in
            guard let self, let writes = watch?.writes, writes.problem != nil else { return }
            guard writes.needsTrial(now: .now), let versions = running?.node.absentVersions else { return tryToWriteLater() }
            running?.writer.keep(versions) { [self] failure in
                loop.execute {
                    guard failure == nil, self.watch?.writes.needsTrial(now: .now) == true else { return self.tryToWriteLater() }
                    self.watch?.writes.succeeded()
                }
            }
        }
    }

    /// A process that stood still, or whose machine did, is late with everything that others did meanwhile. That is no lag.
    private func notePause(now: Instant) {
        if let alarm, now - alarm.at >= Presence.pause { watch?.presence.stoodStill(until: now) }
    }

    /// The bootstrap names were resolved. `entries`: what each entry of the list means.
    func resolved(_ addresses: [Address], _ entries: [[Address]]) {
        keeper?.resolved(entries)
        deliver(.bootstrapResolved(addresses))
    }

    /// The configuration names another address, or none any more. Returns the new one; nil when it is the old one.
    func configured(_ external: Address?) -> Address? { keeper?.configured(external) }

    /// Announces this node again, under a new generation, at addresses that are resolved now.
    func rejoin() {
        loop.preconditionCurrent()
        deliver(.commanded(.rejoin))
        bootstrap?.resolve()
    }

    /// Others reach this node at `address` from now on. What went over its connections came from where it was.
    func move(to address: Address) {
        self.address.withLock { $0 = address }
        lookAtCertificates()
        closeConnections()
        send(.move(to: address))
    }

    /// The certificates may be others, or the address that they have to name.
    func lookAtCertificates() {
        guard let identity = running?.transport.identity, let address = address.withLock({ $0 }) else { return }
        watch?.look(at: identity, address: address)
    }

    /// Closes every connection to other nodes; new ones are made when they are wanted.
    func closeConnections() {
        loop.preconditionCurrent()
        running?.transport.closeConnections()
    }

    // MARK: Effects out

    private func perform(_ effect: Effect, now: Instant) {
        switch effect {
        case .sendDatagram(let address, let bytes): running?.transport.sendDatagram(to: address, bytes)
        case .sendMessage(let address, let bytes):
            compression?.send(bytes, to: address, now: now)
            if Envelope.isBroadcast(bytes) { running?.transport.keepConnection(to: address, now: now) }
        case .openSession(let session, let address):
            compression?.opened(session, with: address)
            running?.transport.openSession(session, to: address)
        case .writeSession(let session, let bytes):
            guard let encoded = compression?.encode(bytes, in: session) else { return }
            running?.transport.writeSession(session, encoded)
        case .finishSession(let session):
            compression?.finished(session)
            running?.transport.finishSession(session)
        case .resetSession(let session):
            compression?.forget(session)
            running?.transport.resetSession(session)
        case .store(let operation, let token): store(StoreTask(operation), token)
        case .showMembers(let changes): if !isRenewing { show(changes) }
        case .schedule(let timer, let deadline): timers.insert(timer, at: deadline)
        case .notify(let notice): if !isRenewing { tell(notice, now: now) }
        case .measure(let measurement):
            if case .probed(let member, _) = measurement { watch?.presence.answered(member, at: now) }
            watch?.counters.add(measurement)
            history?.hear(measurement)
        }
    }

    func show(_ changes: MemberChanges) {
        compression?.show(changes)
        watch?.origins.show(changes)
        history?.show(changes) { running?.node.member($0) }
        running?.members.show(changes)
    }

    /// Runs a task on the writer, a reader or the snapshot thread.
    private func store(_ task: StoreTask, _ token: StoreToken) {
        guard let writer = running?.writer, let readers = running?.readers, let copies = running?.copies else { return }
        let (wallClock, node) = (configuration.store.wallClock, formerNodes)
        let answer = { @Sendable [self] (reply: StoreReply) in loop.execute { self.stored(token, reply, for: node, isWrite: false) } }
        switch task {
        case .apply(let chunks, _):
            leads.look(at: chunks, wall: wallClock(), now: .now)
            writer.perform(task) { [self] reply in
                let lags = LagWindow.lags(of: chunks, in: reply, wall: wallClock())
                loop.execute { self.stored(token, reply, for: node, lags: lags) }
            }
        case .saveMembers: writer.perform(task) { [self] reply in loop.execute { self.stored(token, reply, for: node) } }
        case .read, .audit: if task.needsWriter { writer.perform(task, completion: answer) } else { readers.read(task, completion: answer) }
        case .snapshot(let step):
            watch?.hear(step, now: .now)
            if task.needsWriter { writer.perform(task, completion: answer) } else { copies.perform(step) { answer(.snapshot($0)) } }
        }
    }

    /// One deadline of the loop stands for the earliest timer. One that comes too early does no harm.
    private func setAlarm() {
        guard running != nil, let earliest = timers.earliest else { return }
        if let alarm {
            guard earliest < alarm.at else { return }
            alarm.deadline.cancel()
        }
        alarm = (earliest, loop.schedule(at: earliest) { [weak self] in self?.ring() })
    }

    private func ring() {
        let now = Instant.now
        notePause(now: now)
        alarm = nil
        while let timer = timers.popDue(now: now) { backlog.append(.event(.deadlinePassed(timer))) }
        handleBacklog()
    }

    func tell(_ notice: Notice, now: Instant) {
        watch?.hear(notice, among: members, now: now)
        switch notice {
        case .memberUp(let member):
            keeper?.met(member)
            running?.transport.endPauses(towards: member.address)
        case .memberSuspected(let member): running?.transport.renewConnections(to: member.address)
        case .memberDown: tellIfAlone()
        case .left: left.complete(())
        case .confirmed(let number, var confirmation):
            if confirmation.holders.isEmpty, confirmation.missing.isEmpty, isAlone, expectsOthers { confirmation.missing = unreached }
            waits.confirmed(number, confirmation)
        case .chunkRefused, .storeFailed: ownCondition.arrears.storeDropped()
        case .memberLeft, .refuted, .versionApplied, .malformed: break
        }
        counted.add(notice)
        configuration.observe?(notice)
    }

    /// Whom a node misses that is alone. Who was never met has no name, and is missing all the same; who has said goodbye is not.
    private var unreached: [ActorID] {
        let others = members.filter { $0.record.actor != actor }
        return others.isEmpty ? [.unmet] : others.filter { $0.state != .left }.map(\.record.actor)
    }

    private func hear(_ notification: NodeNotification, now: Instant) {
        watch?.hear(notification, now: now)
        switch notification {
        case .absentVersionsChanged: passOnAbsentVersions()
        case .resolveClone(let parting): if let writer = running?.writer { carryOut(parting, writer, logger) }
        case .audited: if watch?.auditLog.isBehind == true { repeatAuditLater() }
        case .caughtUp, .foreignNodeSeen, .snapshot: break
        }
    }

    /// The log has a line about audits now and then only, and the last findings must not wait for the next pass.
    private func repeatAuditLater() {
        guard !isRepeatingAudit else { return }
        isRepeatingAudit = true
        loop.schedule(after: AuditLog.pause) { [weak self] in
            self?.isRepeatingAudit = false
            if let status = self?.running?.node.auditStatus { self?.hear(.audited(status), now: .now) }
        }
    }

    private func tellIfAlone() { if running != nil, isAlone, let loneliness = sight.loneliness { logger.warning("\(loneliness)") } }

    // MARK: Those who wait

    /// Tells `told` true once all versions are here, false when the node ends first.
    func wait(for versions: [ActorVersion], _ told: OneShot<Bool>) {
        loop.preconditionCurrent()
        guard let ledger = running?.node.ledger else { return told.complete(false) }
        waits.add(versions, ledger, told)
    }

    /// Asks others for a version of this node. `number` of the request is given here.
    func confirm(_ request: ConfirmationRequest, _ told: OneShot<ConfirmedVersion>) {
        loop.preconditionCurrent()
        guard running != nil else { return told.complete(ConfirmedVersion(version: request.version, holders: [], missing: [])) }
        var request = request
        request.number = waits.addConfirmation(told)
        deliver(.commanded(.confirm(request)))
    }
}
