import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import Synchronization

/// Drives one `Node` for real: turns what happens into events, and effects into calls of the transport, the storage threads
/// and the clock. Everything is on one event loop, so nothing is locked and events have one order.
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
    }

    struct Running: ~Copyable {
        var node: Node
        let transport: any Transport
        let writer: WriterThread
        let readers: ReaderPool
        let recorder: EventRecorder?
        let members: MemberWriter
    }

    let loop: EventLoop
    /// Completed when the farewell is on its way.
    let left = OneShot<Void>()
    /// Where others reach this node; nil before the start. For any thread.
    let address = Mutex<Address?>(nil)
    let configuration: RuntimeConfiguration
    private let logger: Logger
    /// Nil before `start` and after `stop`: what happens then is nobody's business.
    var running: Running?
    private var bootstrap: BootstrapLoop?
    private var effects = Effects()
    /// Events that wait for the one that is being handled; more than one only while timers fire or a transport calls back.
    private var backlog = Queue<Event>()
    private var isHandling = false
    private var timers = DeadlineHeap<Timer>()
    private var alarm: (at: Instant, deadline: Deadline)?
    private var counters = NodeCounters()
    private var lag = LagWindow()
    var presence = Presence()
    private var refusals = CauseLog()
    private var failures = CauseLog()
    private(set) var writes = WriteFailures()
    private(set) var keptFiles: [KeptFile] = []
    private(set) var storeProblems: [String] = []
    private var waits = VersionWaits()
    /// When those processes on copies of this database were started that this one has parted from; more are not looked at.
    private(set) var twins: Set<UInt64> = []
    private static let twinsMaximum = 64
    private(set) var addresses = SharedAddresses()
    private var auditLog = AuditLog()
    private var strangers = StrangerLog()
    private(set) var families = ForeignFamilies()
    private(set) var keeper: AddressKeeper?
    private(set) var certificates = OwnCertificates()
    /// Nil once the node counts as caught up.
    private var startedAt: Instant?
    /// It has had what others know, or expects nobody. Who finds nobody goes on without.
    private var hasMetOthers = false
    /// The node knew others when it ended last.
    private(set) var hadMembers = false
    /// Others are written down, to be found again after a crash.
    private var knowsOthers = false
    /// That of the absent versions that readers know.
    private var absentRevision = 0
    /// What is known of absent versions will be written soon.
    private var isKeepingAbsent = false
    /// Until what has changed about them is written.
    private static let absentPause = Duration.seconds(2)

    init(_ configuration: RuntimeConfiguration, loop: EventLoop, logger: Logger) {
        self.configuration = configuration
        self.loop = loop
        self.logger = logger
    }

    // MARK: Life

    func start(_ start: Start) {
        loop.preconditionCurrent()
        precondition(running == nil, "a driver starts once")
        hadMembers = start.members.contains { $0.actor != start.node.actor }
        knowsOthers = hadMembers
        keeper = AddressKeeper(
            bound: start.transport.localAddress, isChoosing: configuration.advertised == nil, bootstrap: start.resolver.literalEntries,
            driver: self, logger: logger)
        (keptFiles, storeProblems) = (start.keptFiles, start.storeProblems)
        address.withLock { $0 = start.node.address }
        running = Running(
            node: Node(configuration: start.node, ledger: start.ledger, members: start.members), transport: start.transport,
            writer: start.writer, readers: start.readers, recorder: start.recorder,
            members: MemberWriter(start.writer, loop: loop, logger: logger))
        running?.node.recall(absentVersions: start.absentVersions)
        start.recorder?.begin(start.node, ledger: start.ledger, members: start.members, wall: systemWallClock(), now: .now)
        bootstrap = BootstrapLoop(start.resolver, driver: self, configuration: configuration, logger: logger)
        // Who expects nobody has nothing to catch up with.
        startedAt = expectsOthers ? .now : nil
        hasMetOthers = !expectsOthers
        loop.schedule(after: Self.patienceForOthers) { [weak self] in self?.tellIfAlone() }
        if startedAt == nil { presence.caughtUp(at: .now) }
        lookAtCertificates()
        deliver(.started)
        bootstrap?.resolve()
        keeper?.start()
    }

    /// Handles nothing any more. Stores that are under way are forgotten.
    func stop() {
        loop.preconditionCurrent()
        running?.recorder?.end()
        running = nil
        bootstrap?.stop()
        bootstrap = nil
        keeper?.stop()
        alarm?.deadline.cancel()
        alarm = nil
        timers.removeAll()
        backlog.removeAll()
        waits.endAll()
    }

    // MARK: Events in

    /// Hands an event to the node and does what the node wants, then the same with what happened meanwhile.
    func deliver(_ event: Event) {
        loop.preconditionCurrent()
        guard running != nil else { return }
        backlog.append(event)
        handleBacklog()
    }

    private func handleBacklog() {
        guard !isHandling else { return }
        isHandling = true
        while running != nil, let event = backlog.popFirst() {
            let now = Instant.now
            running?.node.handle(event, now: now, into: &effects)
            running?.recorder?.append(event, now: now, effects: effects.items)
            effects.drain { perform($0) }
        }
        isHandling = false
        setAlarm()
        passOnAbsentVersions()
        if !hasMetOthers, running?.node.isLevel == true { caughtUp() }
        if let twin = running?.node.twin, !twins.contains(twin.life.startedAt) { meet(twin) }
        if running?.node.copies.isEmpty == false { meetCopies() }
        auditLog.look(at: running?.node.auditStatus, logger)
        if let stranger = running?.node.stranger { strangers.look(at: stranger, logger) }
        if !waits.isEmpty, let ledger = running?.node.ledger { waits.look(at: ledger) }
    }

    private func meet(_ twin: Membership.Twin) {
        guard twins.count < Self.twinsMaximum else { return }
        twins.insert(twin.life.startedAt)
        guard let configuration = running?.node.configuration, let writer = running?.writer, let life = configuration.attributes.life
        else { return }
        let own = MemberRecord(actor: configuration.actor, address: configuration.address, generation: configuration.generation)
        part(from: twin, own, life, writer, logger)
    }

    /// Those that have an identity of their own by now. With some of them this node may never have talked before.
    private func meetCopies() {
        guard let copies = running?.node.copies, let writer = running?.writer else { return }
        for copy in copies where !twins.contains(copy.startedAt) && twins.count < Self.twinsMaximum {
            twins.insert(copy.startedAt)
            part(from: copy, writer, logger)
        }
    }

    /// Queries ask for gaps as well.
    private func passOnAbsentVersions() {
        guard let revision = running?.node.absentRevision, revision != absentRevision else { return }
        absentRevision = revision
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
        writes.succeeded()
        counters.versionsCommitted += 1
        deliver(.transactionCommitted(chunks))
    }

    private func stored(
        _ token: StoreToken, _ result: StoreResult, isWrite: Bool = true, lags: [(actor: ActorID, lag: Duration)] = []
    ) {
        let now = Instant.now
        notePause(now: now)
        if case .failed(let reason) = result { if isWrite { writeFailed(reason) } } else if isWrite { writes.succeeded() }
        for each in lags { hearAgain(each.actor, at: now) }
        for each in lags where presence.counts(each.lag, of: each.actor, now: now) { lag.record(each.lag, now: now) }
        deliver(.stored(token, result))
    }

    /// The database refused a write. It is tried again now and then, because nobody else might.
    func writeFailed(_ reason: String) {
        loop.preconditionCurrent()
        if writes.failed(reason, now: .now) { tryToWriteLater() }
    }

    private func tryToWriteLater() {
        _ = loop.schedule(after: WriteFailures.pause) { [weak self] in
            guard let self, running != nil, writes.problem != nil else { return }
            guard writes.needsTrial(now: .now), let versions = running?.node.absentVersions else { return tryToWriteLater() }
            running?.writer.keep(versions) { [self] failure in
                loop.execute {
                    if failure == nil, self.writes.needsTrial(now: .now) { self.writes.succeeded() } else { self.tryToWriteLater() }
                }
            }
        }
    }

    /// A process that stood still, or whose machine did, is late with everything that others did meanwhile. That is no lag.
    private func notePause(now: Instant) {
        if let alarm, now - alarm.at >= Presence.pause { presence.stoodStill(until: now) }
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
        deliver(.addressChanged(address))
    }

    /// Says what others will hold against the certificates that this node shows at present, and remembers it for `problems`.
    func lookAtCertificates() {
        guard let identity = running?.transport.identity, let address = address.withLock({ $0 }) else { return }
        for problem in certificates.look(at: identity, address: address) { logger.warning("\(problem)") }
    }

    /// Closes every connection to other nodes; new ones are made when they are wanted.
    func closeConnections() {
        loop.preconditionCurrent()
        running?.transport.closeConnections()
    }

    // MARK: Effects out

    private func perform(_ effect: Effect) {
        switch effect {
        case .sendDatagram(let address, let bytes): running?.transport.sendDatagram(to: address, bytes)
        case .sendMessage(let address, let bytes): running?.transport.sendMessage(to: address, bytes)
        case .openSession(let session, let address): running?.transport.openSession(session, to: address)
        case .writeSession(let session, let bytes): running?.transport.writeSession(session, bytes)
        case .finishSession(let session): running?.transport.finishSession(session)
        case .resetSession(let session): running?.transport.resetSession(session)
        case .store(let operation, let token): store(operation, token)
        case .showMembers(let changes): running?.members.show(changes)
        case .schedule(let timer, let deadline): timers.insert(timer, at: deadline)
        case .notify(let notice): tell(notice)
        case .measure(let measurement):
            if case .probed(let member, _) = measurement { presence.answered(member, at: .now) }
            counters.add(measurement)
        }
    }

    private func store(_ operation: StoreOperation, _ token: StoreToken) {
        let wallClock = configuration.store.wallClock
        switch operation {
        case .apply(let chunks, _):
            running?.writer.perform(operation) { [self] result in
                let lags = LagWindow.lags(of: chunks, in: result, wall: wallClock())
                loop.execute { self.stored(token, result, lags: lags) }
            }
        case .saveMembers:
            running?.writer.perform(operation) { [self] result in loop.execute { self.stored(token, result) } }
        case .read(let request):
            let answer = { @Sendable [self] (result: StoreResult) in loop.execute { self.stored(token, result, isWrite: false) } }
            if request.needsWriter { return running?.writer.perform(operation, completion: answer) ?? () }
            running?.readers.read(request, completion: answer)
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
        while let timer = timers.popDue(now: now) { backlog.append(.deadlinePassed(timer)) }
        handleBacklog()
    }

    private func tell(_ notice: Notice) {
        counters.add(notice)
        switch notice {
        case .memberUp(let member):
            logger.info("member is up", metadata: member.metadata)
            presence.came(member.actor, at: .now)
            // Later ones are written with others that come at the same time. Without the first a crash would leave nobody to go back to.
            if !knowsOthers { deliver(.deadlinePassed(.node(.saveMembers))) }
            knowsOthers = true
            addresses.joined(member, members)
            keeper?.met(member)
            if let words = families.came(member, bound: running?.transport.localAddress, among: members) { logger.error("\(words)") }
        case .memberSuspected(let member):
            logger.info("member is suspected", metadata: member.metadata)
            presence.went(member.actor)
            running?.transport.renewConnections(to: member.address)
        case .memberDown(let member):
            logger.warning("member is down", metadata: member.metadata)
            presence.went(member.actor)
            tellIfAlone()
            if let holder = addresses.holder(insteadOf: member, members), holder != actor {
                logger.error(
                    "a member tells an address at which another one answers, so nobody reaches it: give each its own gossip.external_addr",
                    metadata: ["address": "\(member.address)", "unreachable": "\(member.actor)", "answers": "\(holder)"])
            }
        case .memberLeft(let member):
            logger.info("member left", metadata: member.metadata)
            presence.went(member.actor)
            addresses.left(member)
        case .refuted(let incarnation):
            logger.info("others thought this node was gone; told them otherwise", metadata: ["incarnation": "\(incarnation)"])
        case .left:
            left.complete(())
        case .versionApplied: break
        case .malformed(let address, let reason):
            logger.debug("input was not understood", metadata: ["from": "\(address)", "reason": "\(reason)"])
        case .chunkRefused(let chunk, let reason):
            if let line = refusals.line(reason, ["chunk": "\(chunk)"], now: .now) { logger.warning("a change was refused", metadata: line) }
        case .storeFailed(let reason):
            if let line = failures.line(reason, now: .now) { logger.error("the store failed", metadata: line) }
        case .confirmed(let number, var confirmation):
            // Who was never met has no name, and is missing all the same.
            if confirmation.holders.isEmpty, confirmation.missing.isEmpty, isAlone, expectsOthers { confirmation.missing = [.unmet] }
            waits.confirmed(number, confirmation)
        }
        configuration.observe?(notice)
    }

    // MARK: Questions

    var members: [Member] {
        loop.preconditionCurrent()
        return running?.node.members ?? []
    }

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

    /// Whether this node has had everything that its peers knew when it started, or there was nobody to have it from.
    var hasCaughtUp: Bool {
        loop.preconditionCurrent()
        if let startedAt, running != nil, isAlone, Instant.now - startedAt >= Self.patienceForOthers {
            self.startedAt = nil
            presence.caughtUp(at: .now)
            logger.info("no other member was found: going on with what is here")
        }
        return startedAt == nil && running != nil
    }

    /// A node that finds nobody is as good as its cluster gets.
    private static let patienceForOthers: Duration = .seconds(10)

    private func caughtUp() {
        (startedAt, hasMetOthers) = (nil, true)
        presence.caughtUp(at: .now)
        logger.info("caught up with the cluster")
    }

    private func tellIfAlone() { if isAlone, expectsOthers, let loneliness { logger.warning("\(loneliness)") } }

    /// Nil when the driver does not run.
    var actor: ActorID? { running?.node.configuration.actor }

    /// True while no other member is present.
    var isAlone: Bool { (running?.node.status.aliveMembers ?? 0) <= 1 }

    /// Nil when the driver does not run.
    func status() -> RuntimeStatus? {
        loop.preconditionCurrent()
        guard running != nil else { return nil }
        var status = running?.status(lag99: lag.percentile99(now: .now), counters: counters)
        status?.hasCaughtUp = hasCaughtUp && hasMetOthers
        status?.problems = problems
        return status
    }
}

extension MemberRecord {
    fileprivate var metadata: Logger.Metadata {
        ["actor": "\(actor)", "address": "\(address)", "generation": "\(generation)"]
    }
}
