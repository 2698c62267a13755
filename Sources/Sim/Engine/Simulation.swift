import PatinaHost
import PatinaProtocol
import PatinaSimDisk
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// One deterministic run of a scenario: a whole cluster on one thread, in virtual time.
///
/// The same scenario and seed produce the same events in every process and build. See `docs/internals/simulator.md`. This class is the
/// event loop and drives nodes, stores and faults. The transport, the mutants and the checks are separate types.
///
/// Runtime exclusivity checks are disabled for the state that every event touches. They cost 5% of a run, and that state has one thread and
/// no overlapping accesses.
public final class Simulation {
    package let scenario: Scenario
    package let seed: UInt64
    package let timeline: Timeline
    package let clock: VirtualClock
    package let transport: SimulatedTransport
    @exclusivity(unchecked) var wires: WireTranslator
    let injector: MutantInjector
    let subscribers: SubscriberPool
    /// Nil without an agent's defaults.
    private(set) var followers: FollowerChecker?
    let oracle: OracleChecker
    let stores: StoreChecker
    /// Nil unless the scenario removes hosts, or checks what dead hosts leave behind.
    let removals: RemovalChecker?
    /// Nil unless the scenario checks `confirmed-is-held`.
    let confirmations: ConfirmationChecker?
    /// Nil unless the scenario has DDL.
    let sharedSchema: SharedSchemaChecker?
    /// Nil unless the scenario selects an agent's defaults.
    let agents: AgentChecks?
    /// Nil unless the scenario has a CA.
    private(set) var trust: TrustCluster?
    package let hosts: [SimulatedHost]
    /// The host number of each actor.
    @exclusivity(unchecked) package var hostOf: [ActorID: Int] = [:]
    package internal(set) var faults: FaultPlan
    package var workloads: WorkloadPlan
    /// Evaluates the checks and collects the metrics.
    package let referee: Referee
    /// Nil unless the scenario has SQL workloads or SQL checks.
    let sqlRunner: SQLRunner?
    package var versions = VersionRegister()
    /// Nil unless there are light stores or preloaded rows.
    let versionLog: SharedVersionLog?
    package var losses = SchemaLosses()
    /// True if the scenario has a fault that changes the schema.
    let changesSchemas: Bool
    /// False if nothing reads the members table. It is then not maintained, which saves a million rows at a thousand nodes.
    let showsMembers: Bool
    /// Actor IDs that a host has shared with a clone.
    package var sharedIdentities: Set<ActorID> = []
    /// The effects of faults on hosts. `Network` tracks those of network faults.
    var faultEffects = FaultEffects()
    var pausedTables: [OperatorPause] = []
    /// Disk backups for `restore-backup`, by the fault's mark and then by node.
    var backups: [UInt64: [Int: DiskCopy]] = [:]
    /// A reusable buffer for a node's effects.
    @exclusivity(unchecked) package var effects = Effects()
    /// The number of events that nodes have handled.
    @exclusivity(unchecked) package var events: UInt64 = 0
    /// The number of hosts that are paused, slow or still working off their inbox.
    @exclusivity(unchecked) var stalledHosts = 0
    /// Set by the first interactive transaction.
    @exclusivity(unchecked) var hasLeases = false
    /// Created with the first in-memory database.
    package var template: StoreTemplate?
    /// The event logs of all nodes; nil unless single nodes will be replayed.
    @exclusivity(unchecked) var nodeLogs: NodeLogs?
    /// Nil unless `sim why` is checking liveness obligations.
    @exclusivity(unchecked) package var ioLog: NodeIOLog?

    /// Why the application was not set up by time 0. The run then consists of this result alone.
    private(set) var setupProblem: SimulationReport.CheckResult?

    /// A node's invariants are checked after each event whose number has none of these bits.
    private let invariantMask = InvariantChecks.stride - 1

    /// The injected bug, if any.
    @exclusivity(unchecked) package internal(set) var mutant: Mutant?

    /// - Parameter mutant: a bug to inject into all nodes, to verify that the checks detect it.
    public convenience init(scenario: Scenario, seed: UInt64, mutant: Mutant? = nil) {
        var simulation = Simulation(scenario: scenario, seed: seed, mutant: mutant, attempt: 0)
        for attempt in 1..<ApplicationSetup.attempts where simulation.setupProblem?.isJudged == false {
            simulation = Simulation(scenario: scenario, seed: seed, mutant: mutant, attempt: attempt)
        }
        self.init(adopting: simulation)
    }

    /// - Parameter attempt: each one allows more time for the `ApplicationSetup`.
    private init(scenario: Scenario, seed: UInt64, mutant: Mutant?, attempt: Int) {
        self.scenario = scenario
        self.seed = seed
        self.mutant = mutant
        let root = Random(seed: seed)
        timeline = Timeline()
        clock = timeline.clock
        faults = FaultPlan(scenario: scenario, random: root.fork("faults"))
        workloads = WorkloadPlan(scenario: scenario, faults: faults, random: root.fork("workload"))
        showsMembers = scenario.showsMembers
        changesSchemas = scenario.sharesSchema || scenario.faults.contains { !$0.schemaFiles.isEmpty }
        versionLog = scenario.sharesVersions ? SharedVersionLog(tables: scenario.tables) : nil
        referee = Referee(scenario: scenario, faults: faults)
        hosts = SimulatedHost.all(of: scenario, clock: clock, random: root.fork("host"))
        transport = SimulatedTransport(scenario: scenario, hosts: hosts, timeline: timeline, referee: referee, root: root)
        wires = WireTranslator(random: root.fork("wire"))
        injector = MutantInjector(hosts: hosts, transport: transport, referee: referee, random: root.fork("mutant"))
        subscribers = SubscriberPool(hosts: hosts, timeline: timeline, referee: referee)
        oracle = OracleChecker(scenario: scenario, faults: faults, hosts: hosts, clock: clock, referee: referee)
        stores = StoreChecker(scenario: scenario, hosts: hosts, clock: clock, referee: referee)
        removals = RemovalChecker(scenario: scenario, hosts: hosts, clock: clock, referee: referee)
        confirmations = ConfirmationChecker(hosts: hosts, clock: clock, referee: referee)
        sharedSchema = SharedSchemaChecker(scenario: scenario, hosts: hosts)
        agents = AgentChecks(scenario: scenario, hosts: hosts, clock: clock, referee: referee, oracle: oracle, transport: transport)
        sqlRunner =
            scenario.hasCustomSQL ? SQLRunner(scenario: scenario, faults: faults, hosts: hosts, clock: clock, referee: referee) : nil

        let setup = ApplicationSetup(of: self, attempt: attempt)
        setup?.rewindClock()
        transport.retriesAtOnce = mutant == .retryAtOnce
        for host in hosts { hostOf[host.identity] = host.index }
        precondition(hostOf.count == hosts.count, "two hosts drew the same identity")
        for host in hosts where host.eventCost > .zero { markStalled(host) }
        assignStores(root.fork("stores"))
        preload()
        subscribers.add(workloads.subscribers)
        if let agents {
            followers = FollowerChecker(agents.findings, timeline: timeline)
            for client in subscribers.clients {
                client.mirror = workloads.tables.first { $0.name == client.subscriber.table }.map(SimulatedMirror.init)
            }
        }
        if scenario.runsServices { ServiceCluster.install(in: self) }
        trust = TrustCluster(in: self, random: root.fork("keys"))
        scheduleEverything()
        setupProblem = setup?.run()
        // Without its tables, a run would only produce misleading failures.
        if setupProblem != nil { timeline.heap = EventHeap() }
    }

    deinit {
        for host in hosts {
            host.services?.end()
            host.trust.take()?.end()
            host.inbox = Inbox()
            host.process?.leases.deferred = []
            host.process?.queries?.abandon()
            host.process?.closeStorage()
            host.anchor?.close()
            host.logAnchor?.close()
        }
    }

    private func scheduleEverything() {
        // In an already formed cluster, the first host's event starts all hosts.
        for host in hosts.prefix(scenario.topology.join.isFormed ? 1 : hosts.count) {
            timeline.heap.push(.hostStarts(host.index), at: host.startAt.nanoseconds)
        }
        for (index, occurrence) in faults.occurrences.enumerated() {
            timeline.heap.push(.faultStarts(occurrence: index), at: occurrence.start.nanoseconds)
            if let end = occurrence.end { timeline.heap.push(.faultEnds(occurrence: index), at: end.nanoseconds) }
        }
        for index in workloads.sources.indices { scheduleTransaction(source: index) }
        for (index, time) in referee.checks.beginnings { timeline.heap.push(.checkBegins(index), at: time.nanoseconds) }
        for time in sqlRunner?.rules.moments ?? [] { timeline.heap.push(.rulesAsked(isPeriodic: false), at: time.nanoseconds) }
        // Only in PostgreSQL's dialect can a rule read the clock, so that its result changes without any write.
        if scenario.dialect == .postgres, let first = sqlRunner?.rules.moments.first { askRulesAgain(after: first) }
        timeline.heap.push(.invariantCheck, at: (Instant.zero + scenario.warmup).nanoseconds)
    }

    private func askRulesAgain(after time: Instant) {
        timeline.heap.push(.rulesAsked(isPeriodic: true), at: (time + SQLCheckTracker.interval).nanoseconds)
    }

    /// Runs to the end and evaluates every check.
    public func run() -> SimulationReport {
        advance(to: .zero + scenario.duration)
        return finish()
    }

    /// Processes all events up to and including `end`.
    package func advance(to end: Instant) {
        while let time = timeline.heap.firstTime, time <= end.nanoseconds {
            clock.now = Instant(nanoseconds: time)
            process(timeline.heap.removeFirst())
            referee.recorder?.traced(timeline.trace.digest)
        }
        clock.now = end
    }

    package func process(_ pending: consuming SimulatorEvent) {
        if stalledHosts > 0, mustWait(pending) { return }
        handle(pending)
    }

    /// Processes an event immediately, bypassing the inbox.
    package func handle(_ pending: consuming SimulatorEvent) {
        if hasLeases, SimulatedWriter.defers(pending, in: self) { return }
        switch pending {
        case .hostStarts(let index): if scenario.topology.join.isFormed, events == 0 { startFormed() } else { start(hosts[index]) }
        case .timer(let index, let processID, let timer):
            let host = hosts[index]
            guard host.processID == processID, host.isUp else { return }
            timeline.trace.record(.timer, host: index, at: clock.now)
            deliver(.deadlinePassed(timer), to: host)
        case .datagram(let from, let to, let bytes): datagramArrives(from: from, to: to, bytes: bytes)
        case .message(let message): messageArrives(message)
        case .messageRetry(let message): transport.attempt(message)
        case .sessionItem(let arrival): transport.sessionItemArrives(arrival) { deliver($0, to: $1) }
        case .sessionRetry(let session, let serial, let direction, let attempt):
            transport.pump(session, serial: serial, direction: direction, attempt: attempt)
        case .sendQueueReady(let connection, let from, let ticket):
            transport.sendQueueReady(connection: connection, from: from, ticket: ticket)
        case .transportEvent(let host, let processID, let event): transportEventArrives(event, at: hosts[host], processID: processID)
        case .connectionExpires(let connection, let epoch):
            if transport.connections[connection].epoch == epoch { transport.lose(connection, initiator: nil) }
        case .storeFinishes(let host, let processID, let task, let token):
            storeFinishes(task, token, at: hosts[host], processID: processID)
        case .storeBreaks(let host, let processID, let reason): storeBreaks(at: hosts[host], processID: processID, reason)
        case .schemaWork(let host, let processID): schemaWork(at: hosts[host], processID: processID)
        case .storeMaintains(let host, let processID): storeMaintains(at: hosts[host], processID: processID)
        case .resolvesClone(let host, let processID, let resolution):
            HostCloning(simulation: self).carryOut(resolution, at: hosts[host], processID: processID)
        case .checkpoint(let host, let processID): checkpoint(at: hosts[host], processID: processID)
        case .transactionArrives(let source): transactionArrives(source: source)
        case .transactionFinishes(let host, let processID): transactionFinishes(at: hosts[host], processID: processID)
        case .clientReads(let transaction): WorkloadClient(self, transaction).read()
        case .clientWrites(let transaction, let answer): WorkloadClient(self, transaction).write(after: answer)
        case .rulesAsked(let isPeriodic):
            sqlRunner?.askRules()
            if isPeriodic { askRulesAgain(after: clock.now) }
        case .faultStarts(let occurrence): faultStarts(occurrence)
        case .faultEnds(let occurrence): faultEnds(occurrence)
        case .checkBegins(let check): referee.checkBegins(check, in: self)
        case .poll: referee.pollIsDue(in: self)
        case .invariantCheck:
            PauseOperator(simulation: self).resumeTables()
            checkInvariants()
        case .hostResumes(let index): takeFromInbox(of: hosts[index])
        case .subscriptionTurn(let host, let processID): takeTurn(at: hosts[host], processID: processID)
        case .templateRenders(let host, let processID, let index): followers?.render(index, at: hosts[host], processID: processID)
        case .reportsHealth(let host, let processID): reportHealth(at: hosts[host], processID: processID)
        case .controllerWork(let host, let processID, let work): finish(work, at: hosts[host], processID: processID)
        case .enrollment(let step): trust?.handle(step)
        case .sample: sample()
        }
    }

    private func takeTurn(at host: SimulatedHost, processID: Int) {
        guard host.processID == processID else { return }
        do throws(StoreError) { try followers?.connectMirrors(at: host) } catch { noteFailure(of: error, at: host, "the change feed") }
        if subscribers.takeTurn(at: host, processID: processID) { scheduleTurn(at: host) }
        followers?.check(host)
        if let process = host.process, process.agent?.services != nil { performOutputs(of: process, at: host) }
    }

    /// Reevaluates the SQL checks and the subscriptions of a host. Call it after anything that may have changed the host's rows.
    func scheduleTurn(at host: SimulatedHost) {
        mirror(at: host)
        sqlRunner?.askRules(changed: host)
        subscribers.scheduleTurn(at: host)
    }

    /// Passes one event to a running node and performs its effects.
    package func deliver(_ event: Event, to host: SimulatedHost) {
        ioLog?.events.append((host, event))
        guard wires.isActive || mutant != nil else { return hand(event, to: host) }
        if let crossed = crossing(event, into: host) { hand(crossed, to: host) }
    }

    private func hand(_ event: Event, to host: SimulatedHost) {
        guard let process = host.process else { preconditionFailure("an event for host \(host.index), which is down") }
        process.core.handle(event, now: clock.now, into: &effects)
        nodeLogs?.append(event, of: host.index, now: clock.now, effects: effects.items)
        finishInput(of: process, at: host)
    }

    /// As `deliver`, for what comes from the node's own store and engine.
    package func deliver(input: NodeInput, to host: SimulatedHost) {
        if case .event(let event) = input { return deliver(event, to: host) }
        guard let process = host.process else { preconditionFailure("an input for host \(host.index), which is down") }
        ioLog?.events.append((host, Event(input)))
        let input = host.wire == .laterMinor ? LaterWire.grown(input: input) : input
        process.core.handle(input, now: clock.now, into: &effects)
        nodeLogs?.append(Event(input), of: host.index, now: clock.now, effects: effects.items)
        finishInput(of: process, at: host)
    }

    @inline(__always)
    private func finishInput(of process: Process, at host: SimulatedHost) {
        events += 1
        if stalledHosts > 0 { host.busyUntil = clock.now + host.eventCost }
        if events & invariantMask == 0 { process.node.checkInvariants() }
        let notifications = effects.notifications
        if !effects.isEmpty { perform(for: host) } else if !notifications.isEmpty { effects.drain { _ in } }
        for item in notifications { handle(notification: item, at: host) }
        if agents != nil { performOutputs(of: process, at: host) }
    }

    private func handle(notification: NodeNotification, at host: SimulatedHost) {
        switch notification {
        case .resolveClone(let resolution): HostCloning(simulation: self).schedule(resolution, at: host)
        case .snapshot(let progress): referee.copied(progress, at: host.index, now: clock.now)
        case .removal(let event):
            if case .forgot(_, .expired) = event { agents?.outcome.expiredMembers += 1 }
            if case .forgot(let member, .removed) = event { referee.forgot(member.record.actor, at: host) }
            removals?.observe(event, at: host, in: self)
        case .handedOver(let outcome):
            agents?.handovers.check(outcome, at: host, in: self)
            if host.process?.core.controllers?.isReportDue == true { sendHealthReport(at: host) }
            deliver(.commanded(.leave), to: host)
        case .clusterIdentityChanged(let identity): host.clusterIdentity = identity
        case .caughtUp:
            referee.metrics.caughtUp(host.index)
            agents?.availability.caughtUp(host)
        case .otherClusterCalled, .foreignNodeSeen, .audited, .absentVersionsChanged, .position, .lease, .level, .recordsArrived: break
        case .builtInsCaughtUp: break
        }
    }

    /// Performs a node's effects in order. Their consequences are only scheduled, so no other event is handled in between.
    private func perform(for host: SimulatedHost) {
        let now = clock.now
        // Swap the buffer out to avoid overlapping access. It is swapped back to keep its capacity.
        var effects = Effects()
        swap(&effects, &self.effects)
        if let mutant {
            var changed = Effects()
            effects.drain { effect in
                for effect in injector.mutated(effect, of: host, by: mutant) { changed.append(effect) }
            }
            swap(&effects, &changed)
        }
        ioLog?.effects += effects.items.map { (host, $0) }
        if host.wire != .own {
            var changed = Effects()
            effects.drain { effect in
                for effect in wires.translated(effect, of: host) { changed.append(effect) }
            }
            swap(&effects, &changed)
        }
        effects.drain { effect in
            switch effect {
            case .schedule(let timer, let at):
                timeline.heap.push(.timer(host: host.index, processID: host.processID, timer), at: max(at, now).nanoseconds)
            case .sendDatagram(let to, let bytes):
                transport.sendDatagram(bytes, from: host, to: to) { peer in
                    referee.occurred(.datagramLost, at: host, in: self, " to node:\(peer)")
                }
            case .sendMessage(let to, let bytes): transport.sendMessage(bytes, from: host, to: to)
            case .openSession(let id, let to): transport.openSession(id, from: host, to: to)
            case .writeSession(let id, let bytes): transport.writeSession(id, .bytes(bytes), at: host)
            case .finishSession(let id): transport.writeSession(id, .finish, at: host)
            case .resetSession(let id): transport.resetSession(id, at: host)
            case .store(let operation, let token): startStore(StoreTask(operation), token, at: host)
            case .showMembers(let changes): if showsMembers, agents == nil { showMembers(changes, at: host) }
            case .notify(let notice):
                referee.noticed(notice, at: host, in: self)
                removals?.observe(notice, at: host, in: self)
                confirmations?.observe(notice, at: host, in: self)
                agents?.positions.observe(notice, at: host, in: self)
                agents?.availability.observe(notice, at: host)
                if !host.clients.isEmpty, case .versionApplied(let actor, let version) = notice {
                    subscribers.awaitEvents(ActorVersion(actor, version), writtenBy: hostOf[actor], at: host)
                }
            case .measure(let measurement): referee.measured(measurement, at: host, in: self)
            }
        }
        swap(&effects, &self.effects)
    }
}

/// Lets an initialiser of a class return an instance that already exists.
private protocol Adopting {}
extension Adopting { fileprivate init(adopting other: Self) { self = other } }
extension Simulation: Adopting {}
