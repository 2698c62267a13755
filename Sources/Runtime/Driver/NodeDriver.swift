import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import PatinaTracing
import PatinaTrust
import Synchronization

/// Runs one `Host` in a real process. It feeds the host events from the transport, the store and timers, and performs its effects.
/// Everything happens on one event loop, so nothing is locked and events are totally ordered. Logging and health reporting are left to
/// `NodeMonitor`.
///
/// It is confined to `loop`, which is why `Sendable` is unchecked. Its entry points check this.
final class NodeDriver: @unchecked Sendable {
    /// The driver's dependencies, available once the transport is bound.
    struct Start: Sendable {
        var node: NodeConfiguration
        var database: OpenedDatabase
        var transport: any Transport
        var writer: WriterThread
        var readers: ReaderPool
        var resolver: BootstrapResolver
        var recorder: EventRecorder?
        var keptFiles: [KeptFile] = []
        /// `Store.problems`
        var storeProblems: [String] = []
        var dictionaries = DictionaryFiles()
        /// False if the schema files were postponed until the node has synced.
        var hasAppliedFiles = true
        var hasLostPeers = false
        var denials: DenialKeeper?
    }

    struct Running {
        let host: Host
        let transport: any Transport
        let writer: WriterThread
        let readers: ReaderPool
        let recorder: EventRecorder?
        let snapshots: SnapshotThread

        var node: Node { _read { yield host.node } }
    }

    let loop: EventLoop
    private let commits: CommitNotifier
    /// Completed when a graceful stop has handed over the node's writes, or has given up.
    let handedOver = OneShot<HandoverEnd>()
    /// Completed when the graceful leave has been sent.
    let left = OneShot<Void>()
    /// The advertised address; nil before the start. Readable from any thread.
    let address = Mutex<Address?>(nil)
    /// The node's cluster ID. Readable from any thread.
    let cluster = Mutex<UInt16>(0)
    let revocations = Mutex(RevocationList())
    let configuration: RuntimeConfiguration
    let logger: Logger
    /// Nil before `start` and after `stop`. Events are ignored then.
    var running: Running?
    /// Nil when `running` is.
    var monitor: NodeMonitor?
    var controllers: ControllerSet? { running?.host.controllers }
    var hostAlarm: Deadline?
    let link = AvailabilityLink()
    var ownHealth = OwnHealth()
    /// Nil unless a capture is running, or its result has not been fetched.
    var survey: Survey?
    /// The current records of `Host.recordKinds`.
    var clusterRecords: [ClusterRecord] = []
    /// How often the node has been replaced. It identifies replies that belong to an earlier node.
    private var replacements = 0
    /// The layer that messages and sessions pass through in both directions. Nil when `running` is.
    private(set) var compression: PeerCompression?
    /// Nil if tracing is off. It lies between the node and `compression`, so event logs contain no trace contexts.
    var tracing: PeerTracing?
    private var bootstrap: BootstrapLoop?
    private var effects = Effects()
    /// Inputs that wait to be handled. There is more than one only while timers fire or the transport calls back.
    private var backlog = Queue<NodeInput>()
    private var isHandling = false
    private var timers = DeadlineHeap<Timer>()
    private var alarm: (at: Instant, deadline: Deadline)?
    private var waits = VersionWaits()
    private(set) var addressMonitor: AdvertisedAddressMonitor?
    var expectsOthers: Bool { controllers?.expectsOthers == true }
    /// The metrics that the driver accumulates.
    private(set) var counted = NodeMetrics()
    private var isRepeatingAudit = false

    init(_ configuration: RuntimeConfiguration, loop: EventLoop, logger: Logger) {
        self.configuration = configuration
        self.loop = loop
        commits = CommitNotifier(loop)
        self.logger = logger
    }

    // MARK: Lifecycle

    func start(_ start: Start, in cluster: UInt16) {
        loop.preconditionCurrent()
        precondition(running == nil, "a driver must be started only once")
        let isFirst = start.resolver.namesOnlyThisNode(start.resolver.literalEntries, bound: start.transport.localAddress)
        let notes = MemberDetails(cluster: cluster, member: configuration.member, hasCorrosionForms: configuration.hasCorrosionForms)
        var environment = HostEnvironment(isFirst: isFirst, memberDetails: notes) { [writer = start.writer] in
            writer.backlog.waitingVersions
        }
        environment.waitingUpdates = { [writer = start.writer] in writer.backlog.waitingUpdates }
        environment.hasAppliedFiles = start.hasAppliedFiles
        environment.refusingPeer = { [unowned self] in endpoint?.trust.revokedBy.first }
        environment.denials = start.denials
        (environment.knowsCluster, environment.hasLostPeers) = (configuration.hasJoined || start.hasLostPeers, start.hasLostPeers)
        environment.certificateKeys = { [transport = start.transport] in
            transport.identity?.credentials.map { $0.server.keys + $0.client.keys } ?? []
        }
        if case .mutualTLS = configuration.quic.security { environment.hasCredentials = true }
        let host = Host(configuration.host, start.node, start.database, environment, now: .now)
        running = Running(
            host: host, transport: start.transport, writer: start.writer, readers: start.readers, recorder: start.recorder,
            snapshots: SnapshotThread(start.readers.source))
        addressMonitor = AdvertisedAddressMonitor(
            bound: start.transport.localAddress, isChoosing: configuration.advertised == nil, bootstrap: start.resolver.literalEntries,
            driver: self, logger: logger)
        monitor = NodeMonitor(
            of: start.node.actor, bound: start.transport.localAddress, expectsOthers: expectsOthers, now: .now, logger: logger)
        monitor?.keptFiles = start.keptFiles
        monitor?.storeProblems = start.storeProblems
        address.withLock { $0 = start.node.address }
        self.cluster.withLock { $0 = cluster }
        start.readers.source.show(notes)
        start.writer.updateState { $0.broadcast = { [weak self] results in self?.broadcast(results) } }
        compression = PeerCompression(
            configuration.compression, files: start.dictionaries, actor: start.node.actor, cluster: start.node.cluster,
            messageBytes: start.node.limits.messageBytes, now: .now, outlet: self)
        tracing = configuration.tracer.map { PeerTracing($0, for: start.node) }
        start.recorder?.begin(
            start.node, ledger: start.database.ledger, members: start.database.members, absentVersions: start.database.absentVersions,
            wall: systemWallClock(), now: .now)
        bootstrap = BootstrapLoop(start.resolver, driver: self, configuration: configuration, logger: logger)
        loop.schedule(after: AvailabilitySettings.aloneTimeout) { [weak self] in self?.warnIfAlone() }
        startSecurity()
        withHost { $0.take(clusterRecords, now: .now) }
        deliver(.started)
        start.writer.schemaWatch.observe { [weak self] summary in
            self?.loop.execute { [weak self] in self?.notify(.schemaChanged(summary)) }
        }
        if let summary = start.writer.schemaWatch.summary { notify(.schemaChanged(summary)) }
        bootstrap?.resolve()
        addressMonitor?.start()
    }

    /// Called on the writer's thread, so that versions are broadcast in commit order.
    private func broadcast(_ results: [Result<TransactionOutcome, StoreError>]) {
        for case .success(let outcome) in results where !outcome.chunks.isEmpty {
            loop.leave { [self, chunks = outcome.chunks] in transactionCommitted(chunks) }
        }
        commits.ring()
    }

    /// Stops handling events. Replies to outstanding store tasks are ignored.
    func stop() {
        loop.preconditionCurrent()
        running?.recorder?.end()
        running?.snapshots.stop()
        running = nil
        monitor = nil
        hostAlarm?.cancel()
        compression = nil
        bootstrap?.stop()
        bootstrap = nil
        addressMonitor?.stop()
        alarm?.deadline.cancel()
        alarm = nil
        timers.removeAll()
        backlog.removeAll()
        waits.endAll()
    }

    /// Drops the timers and confirmation requests of a node that was replaced.
    func forgetNode(missing: [ActorID]) {
        replacements += 1
        timers.removeAll()
        waits.endConfirmations(missing: missing)
        if let ledger = running?.node.ledger { waits.update(with: ledger) }
    }

    // MARK: Events in

    /// Passes an event to the node and performs its effects, and then does the same for inputs that arrived meanwhile.
    func deliver(_ event: Event) { take(.event(event)) }

    func send(_ command: NodeCommand) { take(.command(command)) }

    func take(_ input: NodeInput) {
        loop.preconditionCurrent()
        guard running != nil else { return }
        backlog.append(input)
        handleBacklog()
    }

    func handleBacklog() {
        guard !isHandling else { return }
        isHandling = true
        while let host = running?.host {
            while let output = host.nextOutput() { perform(output) }
            guard var input = backlog.popFirst() else { break }
            let now = Instant.now
            if let tracing { input = tracing.incoming(input, now: now) }
            host.handle(input, now: now, into: &effects)
            running?.recorder?.append(Event(input), now: now, effects: effects.items)
            if survey != nil { showSurvey(input, effects.items, now: now) }
            effects.drain {
                if let tracing { perform(tracing.outgoing($0, now: now), now: now) } else { perform($0, now: now) }
            } thenNotifications: {
                observe($0, now: now)
            }
            compression?.forgetMessages()
        }
        isHandling = false
        setAlarm()
    }

    /// Delivers the result of a write, and resumes callers that wait for its versions. It is posted by the writer's thread, so it never
    /// runs inside another event.
    private func deliverWritten(_ input: NodeInput) {
        take(input)
        if !waits.isEmpty, let ledger = running?.node.ledger { waits.update(with: ledger) }
    }

    func storeUpdated(_ update: StoreUpdate) { deliverWritten(.storeUpdated(update)) }

    /// A local transaction committed. Called in the order of the commits.
    func transactionCommitted(_ chunks: [Chunk]) {
        monitor?.counters.versionsCommitted += 1
        // A transaction with DDL and data has two versions.
        if chunks.first?.id.version != chunks.last?.id.version {
            let first = chunks.prefix { $0.id.version == chunks[0].id.version }
            deliverWritten(.event(.transactionCommitted(Array(first))))
            return transactionCommitted(Array(chunks[first.count...]))
        }
        deliverWritten(.event(.transactionCommitted(chunks)))
        commits.heard(isAlone: isAlone)
    }

    private func stored(
        _ token: StoreToken, _ reply: StoreReply, for node: Int, isWrite: Bool = true, lags: [(actor: ActorID, lag: Duration)] = []
    ) {
        guard node == replacements else { return storeRepliedToReplacedNode() }
        let now = Instant.now
        notePause(now: now)
        if case .failed(let reason) = reply, isWrite { writeFailed(reason) }
        monitor?.merged(lags, among: members, now: now)
        for each in lags { counted.commitLag.record(each.lag) }
        deliverWritten(.storeReplied(token, reply))
    }

    func writeFailed(_ reason: String) { withHost { $0.handle(.writeFailed(reason), now: .now) } }

    /// Detects a stall of the process or the machine. Writes that peers made meanwhile arrive late, which must not count as replication
    /// lag.
    private func notePause(now: Instant) {
        if let alarm, now - alarm.at >= CatchUpFilter.pause { monitor?.catchUpFilter.stalled(until: now) }
    }

    /// Rejoins the cluster under a new generation, and resolves the bootstrap names again.
    func rejoin() {
        loop.preconditionCurrent()
        deliver(.commanded(.rejoin))
        bootstrap?.resolve()
    }

    // MARK: Effects out

    private func perform(_ effect: Effect, now: Instant) {
        switch effect {
        case .sendDatagram(let address, let bytes) where Envelope.isBroadcast(bytes): running?.transport.sendCopy(to: address, bytes)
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
        case .showMembers(let changes): if running?.host.isRenewing == false { show(changes) }
        case .schedule(let timer, let deadline): timers.insert(timer, at: deadline)
        case .notify(let notice): if running?.host.isRenewing == false { publishNotice(notice, now: now) }
        case .measure(let measurement):
            if case .probed(let member, _) = measurement { monitor?.catchUpFilter.answered(member, at: now) }
            monitor?.counters.add(measurement)
        }
    }

    func show(_ changes: MemberChanges) {
        compression?.show(changes)
        monitor?.origins.show(changes)
    }

    /// Runs a task on the writer, a reader or the snapshot thread.
    private func store(_ task: StoreTask, _ token: StoreToken) {
        guard let writer = running?.writer, let readers = running?.readers, let snapshots = running?.snapshots else { return }
        let (wallClock, node) = (configuration.store.wallClock, replacements)
        let answer = { @Sendable [self] (reply: StoreReply) in loop.execute { self.stored(token, reply, for: node, isWrite: false) } }
        switch task {
        case .apply(let chunks, _):
            writer.perform(task) { [self] reply in
                let lags = LagWindow.lags(of: chunks, in: reply, wall: wallClock())
                loop.execute { self.stored(token, reply, for: node, lags: lags) }
            }
        case .saveMembers: writer.perform(task) { [self] reply in loop.execute { self.stored(token, reply, for: node) } }
        case .read, .audit: if task.needsWriter { writer.perform(task, completion: answer) } else { readers.read(task, completion: answer) }
        case .snapshot(let step):
            monitor?.observe(step, now: .now)
            if task.needsWriter { writer.perform(task, completion: answer) } else { snapshots.perform(step) { answer(.snapshot($0)) } }
        }
    }

    /// Arms one loop timer for the node's earliest timer. Firing too early is harmless.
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

    func publishNotice(_ notice: Notice, now: Instant) {
        monitor?.observe(notice, among: members, now: now)
        switch notice {
        case .memberUp(let member):
            addressMonitor?.met(member)
            running?.transport.resetBackoff(towards: member.address)
        case .memberSuspected(let member): running?.transport.renewConnections(to: member.address)
        case .memberDown: warnIfAlone()
        case .left: left.complete(())
        case .confirmed(let number, var confirmation):
            if confirmation.holders.isEmpty, confirmation.missing.isEmpty, isAlone, expectsOthers { confirmation.missing = unreached }
            waits.confirmed(number, confirmation)
        case .memberLeft, .refuted, .versionApplied, .malformed, .chunkRefused, .storeFailed: break
        }
        counted.add(notice)
        configuration.observe?(notice)
    }

    /// The members that an isolated node cannot reach, excluding those that left. If it has never met one, a placeholder stands for them.
    private var unreached: [ActorID] {
        let others = members.filter { $0.record.actor != actor }
        return others.isEmpty ? [.unmet] : others.filter { $0.state != .left }.map(\.record.actor)
    }

    private func observe(_ notification: NodeNotification, now: Instant) {
        monitor?.observe(notification, now: now)
        switch notification {
        case .handedOver(let outcome): handoverEnded(outcome)
        case .position(let member, let number, let versions): waits.answered(number, by: member, with: versions)
        // SQL can query gaps.
        case .absentVersionsChanged: if let versions = running?.node.absentVersions { running?.readers.source.note(versions) }
        case .resolveClone(let resolution): if let writer = running?.writer { carryOut(resolution, writer, logger) }
        case .audited: if monitor?.auditLog.isBehind == true { repeatAuditLater() }
        case .caughtUp: monitor?.catchUpFilter.beginCounting(at: now)
        case .clusterIdentityChanged, .removal, .otherClusterCalled, .foreignNodeSeen, .snapshot, .lease, .level, .recordsArrived: break
        case .builtInsCaughtUp: break
        }
    }

    /// Audit log lines are rate-limited, and the last findings should not wait for the next pass.
    private func repeatAuditLater() {
        guard !isRepeatingAudit else { return }
        isRepeatingAudit = true
        loop.schedule(after: AuditLog.pause) { [weak self] in
            self?.isRepeatingAudit = false
            if let status = self?.running?.node.auditStatus { self?.observe(.audited(status), now: .now) }
        }
    }

    private func warnIfAlone() {
        if isAlone, let isolationProblem = observation?.isolationProblem { logger.warning("\(isolationProblem)") }
    }

    // MARK: Waiting for versions

    /// Completes `promise` with true once all versions are present, or with false if the node stops first.
    func wait(for versions: VersionSets, _ promise: OneShot<Bool>) {
        loop.preconditionCurrent()
        guard let ledger = running?.node.ledger else { return promise.complete(false) }
        waits.add(versions, ledger, promise)
    }

    /// Asks a member once which versions it has applied.
    func askForPosition(of member: ActorID, _ promise: OneShot<VersionSets>) {
        loop.preconditionCurrent()
        guard let number = waits.addQuestion(to: member, promise) else { return }
        send(.askForPosition(of: member, number: number))
    }

    /// Asks peers to confirm a version of this node. The request's `number` is assigned here.
    func confirm(_ request: ConfirmationRequest, _ promise: OneShot<ConfirmedVersion>) {
        loop.preconditionCurrent()
        guard running != nil else { return promise.complete(ConfirmedVersion(version: request.version, holders: [], missing: [])) }
        var request = request
        request.number = waits.addConfirmation(promise)
        deliver(.commanded(.confirm(request)))
    }
}
