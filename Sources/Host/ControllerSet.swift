import PatinaProtocol
import PatinaStore

/// The controllers of one host, with their timers and jobs. It is their context.
package final class ControllerSet: ControllerContext {
    let availability: AvailabilityController
    package let register: RegisterController
    package let schema: SchemaController
    package let health: HealthController
    /// Nil without `HostEnvironment.denials`.
    private let denials: DenialController?
    package private(set) var now: Instant
    package private(set) var heardAt: Instant?

    private unowned let host: Host
    private let refusingPeer: () -> Address?
    /// In the order in which they get an input.
    private var all: [(controller: any Controller, deadline: Instant?)]
    private var alarm: Instant?
    /// Never iterated. Each controller bounds the number of its jobs.
    private var completions: [UInt64: () -> Void] = [:]
    private var lastJob: UInt64 = 0
    private var hasStarted = false
    private var evidenceRevision: UInt64 = 0
    private let dropPurge: DropPurgeController

    init(of host: Host, _ database: OpenedDatabase, _ environment: HostEnvironment, now: Instant) {
        let (settings, configuration, table) = (host.settings, host.node.configuration, MemberTableController())
        (self.host, self.now, refusingPeer) = (host, now, environment.refusingPeer)
        let known = KnownHosts(bytes: database.memory?.knownHosts ?? [])
        register = RegisterController(
            MemberHistory(of: database.actor, notes: environment.memberDetails, known: known, wallClock: settings.store.wallClock))
        schema = SchemaController(isEnabled: settings.store.sharedSchema.isEnabled, hasAppliedFiles: environment.hasAppliedFiles)
        availability = AvailabilityController(
            settings, database, environment, network: configuration.cluster, known: known, table: table, now: now)
        dropPurge = DropPurgeController(register)
        health = HealthController(settings.health)
        var controllers: [any Controller] = [
            availability, register, schema, dropPurge, table, NodeStateController(), TombstoneController(), health,
            WaitingUpdateController(environment),
        ]
        denials = environment.denials.map { DenialController($0, chain: environment.certificateKeys) }
        // Only this one precedes the view, which depends on whether this host was removed.
        if let denials { controllers.insert(denials, at: 0) }
        if settings.store.builtInTables.contains(BuiltInTable.keyValues.file) {
            let hadSynced = database.memory?.mark == .cluster(configuration.cluster)
            controllers.append(KeyPurgeController(random: Random(seed: configuration.seed).fork("key purge"), hadSynced: hadSynced))
        }
        if settings.store.sharedSchema.isEnabled { controllers.append(MigrationController()) }
        if let standings = availability.standings { controllers.append(standings) }
        all = controllers.map { ($0, nil) }
    }

    // MARK: Inputs

    /// Adds the controller of an optional component to a host that has started.
    package func add(_ controller: any Controller, now: Instant) {
        self.now = now
        all.append((controller, nil))
        for input in [ControllerInput.started, .review] { controller.handle(input, in: self) }
    }

    func handle(_ input: ControllerInput, now: Instant) {
        self.now = now
        guard hasStarted else { return }
        // The view depends on it.
        if case .schemaChanged(let summary) = input { schema.summary = summary }
        announce(input)
    }

    /// Follows an input of the node, and the effects that it had.
    func observe(_ input: NodeInput, _ effects: borrowing Effects, now: Instant) {
        self.now = now
        var needsReview = false
        switch input {
        case .event(.datagramReceived), .event(.messageReceived), .event(.sessionReceived): heardAt = now
        case .event(.started) where !hasStarted:
            (hasStarted, needsReview) = (true, true)
            announce(.started)
        case .event(.transactionCommitted), .storeReplied(_, .applied), .storeReplied(_, .savedMembers): health.writeSucceeded()
        case .storeUpdated(let update): needsReview = update.clusterRecords != nil
        default: break
        }
        guard hasStarted else { return }
        for effect in effects.items {
            switch effect {
            case .showMembers(let changes): announce(.membersChanged(changes))
            case .measure(let measurement): register.history.observe(measurement)
            case .store(.apply(let chunks, _), _): noteAge(of: chunks)
            case .notify(.chunkRefused): health.storeDropped()
            case .notify(.storeFailed):
                health.storeDropped()
                if host.settings.runsServices, host.node.isMergeFailing { announce(.mergeFailed) }
            default: break
            }
        }
        if let changes = host.node.evidenceChanges, changes.revision != evidenceRevision {
            let members = changes.members(since: evidenceRevision)
            evidenceRevision = changes.revision
            announce(.evidenceChanged(members))
        }
        switch input {
        case .storeReplied(_, .applied), .storeUpdated: availability.standings?.noteMerge(in: self)
        default: break
        }
        for notification in effects.notifications { announce(.notified(notification)) }
        if needsReview { announce(.review) }
    }

    private func noteAge(of chunks: [Chunk]) {
        guard let oldest = chunks.lazy.map(\.timestamp).min() else { return }
        let wall = host.settings.store.wallClock()
        health.merges(chunks, wall: wall, now: now)
        let age = Duration.milliseconds(wall / 1_000_000 - oldest.unixNanoseconds / 1_000_000)
        if age >= .seconds(1) { announce(.mergesLate(age)) }
    }

    func wake(now: Instant) {
        guard let due = alarm, due <= now else { return }
        (self.now, alarm) = (now, nil)
        for index in all.indices {
            guard let deadline = all[index].deadline, deadline <= now else { continue }
            all[index].deadline = nil
            all[index].controller.handle(.timer, in: self)
        }
        if let next = all.compactMap(\.deadline).min() { setAlarm(next) }
    }

    func finished(job: UInt64, now: Instant) {
        self.now = now
        completions.removeValue(forKey: job)?()
    }

    /// An authenticated peer has accepted this host's certificate, or has refused it as revoked.
    package func peerAnswered(_ member: ActorID? = nil, from address: Address, key: PublicKeyID, isRefusal: Bool, now: Instant) {
        self.now = now
        guard hasStarted else { return }
        denials?.peerAnswered(member, from: address, key: key, isRefusal: isRefusal, in: self)
        if isRefusal { availability.handle(.review, in: self) }
    }

    // MARK: Actions

    package func emit(_ output: HostOutput) { host.outputs.append(output) }

    package func announce(_ input: ControllerInput) { for index in all.indices { all[index].controller.handle(input, in: self) } }

    package func wake(_ controller: any Controller, at instant: Instant) {
        guard let index = all.firstIndex(where: { $0.controller === controller }) else { preconditionFailure("an unknown controller") }
        all[index].deadline = min(all[index].deadline ?? instant, instant)
        setAlarm(instant)
    }

    private func setAlarm(_ instant: Instant) {
        if let alarm, alarm <= instant { return }
        alarm = instant
        emit(.wake(instant))
    }

    package func perform(_ work: HostJob.Work, then completion: @escaping () -> Void) {
        lastJob += 1
        completions[lastJob] = completion
        emit(.perform(HostJob(number: lastJob, work: work)))
    }

    // MARK: Views

    package var wall: Int64 { host.settings.store.wallClock() / 1_000_000 }
    package var settings: HostSettings { host.settings }
    package var node: Node { host.node }
    package var view: HostView { availability.view }
    package var expectsOthers: Bool { availability.expectsOthers }
    package var awaitsSchema: Bool { schema.delaysReadiness }
    package var isSchemaShared: Bool { schema.summary?.isShared == true }
    package var knownHosts: KnownHosts { register.history.known }

    package func records(of kind: ClusterRecord.Kind) -> [ClusterRecord] { host.records.filter { $0.kind == kind } }

    /// The health problems of all controllers.
    package var symptoms: [Symptom] { all.flatMap { $0.controller.symptoms(in: self) } }

    /// What keeps this host from reaching members that are running.
    package var obstacles: [String] { availability.symptoms(in: self).map(\.text) }

    /// The node lacks this host's latest `CheckEvidence`, so the driver must report before it makes the node leave.
    package var isReportDue: Bool { availability.standings?.isReportDue == true }

    /// Fills in the parts of this host's health report that other hosts' controllers read.
    package func describe(in health: inout NodeHealth) {
        (health.hasCaughtUp, health.schema) = (view.isComplete, schema.summary?.health)
        health.checks = availability.standings?.evidence
        health.checks?.isSettled = view.hasCatalog
        health.schema?.lacksMajority = settings.store.sharedSchema.isEnabled && dropPurge.lacksMajority
    }

    package var ownRemoval: String? {
        let cause: String
        var repair = ""
        if let removal = host.node.ownRemoval ?? denials?.reports.notice {
            let author = removal.authorName.isEmpty ? "\(removal.author)" : removal.authorName
            cause = "this host was removed from the cluster by \(author) at \(utcText(unixMilliseconds: Int64(clamping: removal.time)))"
        } else if let peer = denials?.reports.refusals.first?.address ?? refusingPeer().flatMap({ isAlone ? $0 : nil }) {
            // A host that was offline during its removal is refused before it can receive the record.
            cause = "this host was removed from the cluster: \(peer) refuses its certificate as revoked"
            repair = "If only its signer was removed, `patina init join` with a new token repairs it and keeps its writes. "
        } else {
            return nil
        }
        return
            "\(cause). It accepts no writes and none of its rows reach another host. \(repair)To join again as a new host, stop the agent, "
            + "move its database, configuration and keys away, and run `patina init join` with a new token"
    }

    package func hostStates() -> [HostReport] { hostStates(now: now) }

    /// The members with their states, from which every `HostFate` follows. A host that was removed has only itself.
    package func hostStates(now: Instant) -> [HostReport] {
        let hosts = register.history.states(of: host.node, remembered: availability.members.roster.rememberedRows, now: now)
        // Hosts that are refused but still have each other may be the healthy side. They need the list to remove the refusing member.
        let isDisputed = host.node.ownRemoval == nil && denials?.reports.notice == nil && !isAlone
        return view.removal == nil || isDisputed ? hosts : hosts.filter { $0.member.member.record.actor == host.node.configuration.actor }
    }
}
