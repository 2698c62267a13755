import PatinaCore
import PatinaHost
import PatinaJSON
import PatinaStore
import Synchronization

/// The services registered on this host. The registry stores their definitions in a file, runs their health checks, and writes the rows
/// through which all hosts discover them. It needs no Consul agent.
///
/// Definitions are never read from the tables: a row written by another host must not make this one run a command.
public actor ServiceRegistry {
    enum Limits {
        static let services = 10_000
        static let checks = 10_000
        /// The minimum interval between writes for a failing check whose output keeps changing.
        static let textPause: Duration = .seconds(15)
        /// The minimum time that a service must be critical before it is deregistered, as in Consul.
        static let minimumDeregisterDelay: Duration = .seconds(60)
        /// Previous host names whose rows have yet to be deleted.
        static let previousNames = 64
        /// Statements per transaction during reconciliation.
        static let statements = 500
        /// How long a host must be no member before its rows are deleted.
        static let forgottenHostTime: Duration = .seconds(24 * 3_600)
        /// The pause between two comparisons of this host's rows with its registrations. It grows with their number.
        static let (rowsPause, pausePerRow) = (Duration.seconds(5), Duration.milliseconds(3))
        /// The pause while a live member has this host's name. Its rows are repaired as soon as it has gone.
        static let namesakePause = Duration.seconds(1)
        /// The least time that a check with a stale result gets to produce a new one after the start.
        static let verifyingTime: Duration = .seconds(1)
        /// A result that takes longer to write counts as not stored, because another program may hold the database's lock.
        static let storingTime: Duration = .seconds(2)
        /// The pause before results that were not stored are written again.
        static let retryPause: Duration = .seconds(1)
        /// Up to this many results that were not stored, each change is reported at once.
        static let promptResults = 64
        /// How long the registry relies on what it knows about the releases of other members.
        static let memberCacheAge: Duration = .seconds(1)
    }

    /// The schedule of the background round that deregisters critical services and reconciles the tables.
    struct Rounds: Sendable {
        /// The first round comes early, because changes that others made to the rows arrive soon after startup.
        var first: Duration = .seconds(5)
        var pause: Duration = .seconds(30)
        /// A host that has been down for less than this is expected to return. For the same time after startup, the member list is treated
        /// as incomplete.
        var absence: Duration = .seconds(600)
    }

    /// The files of a registry.
    package struct Files: Sendable {
        let definitions: any LocalFile
        let times: any LocalFile

        package init(definitions: any LocalFile, times: any LocalFile) { (self.definitions, self.times) = (definitions, times) }
    }

    /// Where a registration comes from.
    public enum Registrar: Hashable, Sendable {
        /// The admin socket, whose clients have the agent's privileges anyway.
        case owner
        /// A network client, whose checks must not run commands.
        case caller
    }

    /// Lends the registry an ordinary executor if its host has none.
    private actor Anchor {}

    private nonisolated let anchor = Anchor()
    public nonisolated var unownedExecutor: UnownedSerialExecutor { executor?.asUnownedSerialExecutor() ?? anchor.unownedExecutor }
    private nonisolated let executor: (any SerialExecutor)?
    let backend: any DiscoveryHost
    let rows: ServiceRows
    let journal: ServiceJournal
    let timesFile: any LocalFile
    let rounds: Rounds
    /// Whether this agent syncs services from a local Consul agent.
    let syncsConsul: Bool
    let ownNode: NodeDefinition
    var nodeCorrections = CorrectionBackoff()
    /// The log says that `ownNode` waits for the upgrade of other members.
    var hasLoggedNodeDelay = false
    /// The full definitions. Readable from any thread.
    public nonisolated let given = RegisteredDefinitions()
    /// Health problems to report. Readable from any thread.
    package nonisolated let problems = Mutex<[String]>([])
    /// Whether other members use this host's name, or may come back to it; nil while unknown.
    var hasNamesakes: Bool?
    var hasLiveNamesake = false
    /// The services that fail a check because they are not registered here.
    var markedServices: Set<String> = []
    /// When each host that has rows was first found to be no member.
    var forgottenSince: [String: Instant] = [:]
    /// The members that `forceLeave` is watching, by name.
    var leavingHosts: Set<String> = []
    /// When each name was last seen on another member.
    var seenNames: [String: Instant] = [:]
    /// The previous run's host name, until its maintenance mode has been carried over.
    var nameInMaintenance: String?
    var firstCheck: Instant?
    /// The last result of `hasOlderMembers`.
    var olderMembers: (exist: Bool, at: Instant)?
    /// False if a stored registration could not be read. A row without a registration may then still be valid.
    var knowsAll = true
    /// The registered services, without their checks.
    var services: [String: ServiceDefinition] = [:]
    var checks: [String: RegisteredCheck] = [:]
    /// Check IDs by service ID. Host-level checks are under the empty ID.
    var checkIDs: [String: Set<String>] = [:]
    /// Updates the local catalog. Nil unless DNS or the Consul API is enabled.
    private(set) var feed: CatalogueFeed?
    /// This host has its `AgentClaim`, as far as this process knows.
    var hasClaimedName = false
    var isEnding = false
    var backlog = CheckBacklog()
    /// See `AvailabilitySettings.restartTime`.
    let restartTime: Duration
    /// The tasks that run until the registry stops, apart from those of the checks.
    var tasks: [Task<Void, Never>] = []
    /// The one of them that writes the `CheckTimes`.
    var timekeeper: Task<Void, Never>?
    /// Reads the stored registrations.
    var restoring: Task<Void, Never>?
    /// Also reconciles the tables with them. All operations wait for it.
    var opening: Task<Void, Never>?
    /// The stored checks that must be removed because they have a command.
    var foreignCommands: [String] = []
    /// The locked services and their waiters. Each waiter is a request or a check's task, which bounds their number.
    private(set) var busy: [String: [CheckedContinuation<Void, Never>]] = [:]
    /// Why each service was put into maintenance mode. The host's reason is under the empty ID.
    var maintenanceReasons: [String: String] = [:]
    /// The keys of `maintenanceReasons` whose mode this process has turned on or confirmed.
    var drainedIDs: Set<String> = []
    /// The `updated_at` of the maintenance rows that this node has written without a copy in the journal.
    var ownDrainTimes: Set<Int64> = []
    /// In milliseconds since 1970. Rows with an earlier time were written by another process.
    let startedAt: Int64

    /// - Parameters:
    ///   - host: the name of this host in the tables.
    ///   - syncsConsul: this agent syncs services from a local Consul agent. Once that is turned off, the synced rows are deleted.
    ///   - node: this host's address and metadata. Once they are no longer given, their row is deleted.
    package init(
        _ backend: any DiscoveryHost, host: String, files: Files, syncsConsul: Bool = false, node: NodeDefinition = NodeDefinition(),
        restartTime: Duration = AvailabilitySettings().restartTime
    ) {
        self.init(backend, host: host, files: files, syncsConsul: syncsConsul, node: node, restartTime: restartTime, rounds: Rounds())
    }

    init(
        _ backend: any DiscoveryHost, host: String, files: Files, syncsConsul: Bool, node: NodeDefinition = NodeDefinition(),
        restartTime: Duration = AvailabilitySettings().restartTime, rounds: Rounds
    ) {
        (self.backend, self.rounds, self.syncsConsul, ownNode, executor) = (backend, rounds, syncsConsul, node, backend.executor)
        (rows, startedAt) = (ServiceRows(host: host) { backend.wall }, backend.wall)
        (journal, timesFile, self.restartTime) = (ServiceJournal(files.definitions), files.times, restartTime)
    }

    /// Makes registrations visible in the feed's catalog before they are acknowledged.
    package func show(by feed: CatalogueFeed) { self.feed = feed }

    // MARK: Serializing changes

    /// Locks a service. Changes to one service and its rows are serialized, while different services proceed independently.
    func enter(_ service: String) async {
        guard busy[service] != nil else {
            busy[service] = []
            return
        }
        await withCheckedContinuation { busy[service]?.append($0) }
    }

    func isBusy(_ service: String) -> Bool { busy[service] != nil }

    func leave(_ service: String) {
        guard busy[service]?.isEmpty == false else {
            busy[service] = nil
            return
        }
        busy[service]?.removeFirst().resume()
    }

    // MARK: Services

    /// Adds a service, or replaces the one with the same ID. Existing checks keep their status and output.
    ///
    /// - Parameter replacesChecks: also remove the service's checks that are not in this definition.
    public func register(
        _ service: ServiceDefinition, for registrar: Registrar, replacesChecks: Bool = false
    ) async throws(RegistryError) {
        for check in service.checks { try validate(check, for: registrar) }
        await open()
        await restoreIfDrained(service.id)
        await enter(service.id)
        defer { leave(service.id) }
        guard services[service.id] != nil || services.count < Limits.services else {
            throw RegistryError("more than \(Limits.services) services are registered here")
        }
        // IDs that differ only in Unicode normalization are one key in a Swift dictionary, but two rows in SQLite.
        guard services[service.id]?.id.utf8.elementsEqual(service.id.utf8) != false else {
            throw RegistryError("a service with this ID in another Unicode normalization form is registered here: use that form")
        }
        let replacesContainer = services[service.id]?.container != nil
        let takesChecks = service.checks.contains { checks[$0.id].map { $0.definition.serviceID != service.id } == true }
        guard service.container == nil || !takesChecks && (replacesContainer || services[service.id] == nil) else {
            throw RegistryError("another registration uses the ID \(service.id): deregister it, or set another SERVICE_ID")
        }
        let others = (checkIDs[service.id] ?? []).subtracting(service.checks.map(\.id)).sorted()
        let replaced = others.filter { replacesChecks || replacesContainer && checks[$0]?.kind == .service }
        try await carryOut(Change(service: service, checks: service.checks, kind: .service, replaced: replaced))
    }

    public func deregister(_ id: String) async throws(RegistryError) {
        let request = await beginWithdrawal(HealthCheck.deregistrationID(of: id))
        defer { endWithdrawal(request) }
        await open()
        await enter(id)
        defer { leave(id) }
        guard services[id]?.id.utf8.elementsEqual(id.utf8) == true else {
            throw RegistryError("Unknown service ID \"\(id)\". Ensure that the service ID is passed, not the service name.", .unknown)
        }
        try await remove(id)
    }

    /// The caller must hold the service's lock. All rows go in one transaction, because other hosts may apply two in either order.
    func remove(_ id: String) async throws(RegistryError) {
        let own = (checkIDs[id] ?? []).sorted()
        let deletions = [rows.deletion(ofService: id)] + (own + [Self.maintenance(of: id)]).map(rows.deletion(ofCheck:))
        // Checks that were registered as part of the service are removed with its definition.
        let keys = own.compactMap { check in
            checks[check].flatMap { $0.kind == .service ? nil : ServiceJournal.Key(kind: $0.kind, id: check) }
        }
        let entries: [ServiceJournal.Entry] = ([.service, .maintenance].map { ServiceJournal.Key(kind: $0, id: id) } + keys).map {
            ($0, nil)
        }
        let drain = "SELECT 1 FROM consul_checks WHERE node = ? AND id = ?"
        let isDrained = try await !select(drain, [.text(rows.host), .text(Self.maintenance(of: id))]).isEmpty
        // A crash between the two steps must neither leave healthy rows without a registration, nor bring a drained service back undrained.
        if isDrained { try await write(deletions, after: entries) } else { try await write(deletions) }
        for check in own { end(check) }
        (services[id], maintenanceReasons[id]) = (nil, nil)
        drainedIDs.remove(id)
        given.remove(service: id)
        if !isDrained { try await forget(entries) }
    }

    // MARK: Checks

    /// Adds a check for a local service or for the host, or replaces the one with the same ID.
    public func register(_ check: CheckDefinition, for registrar: Registrar = .caller) async throws(RegistryError) {
        try validate(check, for: registrar)
        await open()
        await enter(check.serviceID)
        defer { leave(check.serviceID) }
        guard check.serviceID.isEmpty || services[check.serviceID]?.id === check.serviceID else {
            throw RegistryError("ServiceID \"\(check.serviceID)\" does not exist", .unknown)
        }
        try await carryOut(Change(checks: [check], kind: registrar == .owner ? .ownCheck : .check))
    }

    public func deregisterCheck(_ id: String) async throws(RegistryError) {
        await open()
        try known(id)
        let service = checks[id]?.definition.serviceID ?? ""
        await enter(service)
        defer { leave(service) }
        try known(id)
        // Without its checks, the service of a crashed container would look healthy.
        guard services[service]?.container == nil || checks[id]?.kind != .service else {
            throw RegistryError("the check \(id) belongs to a container: remove the container, or change its labels")
        }
        try await drop([id])
    }

    /// Updates the status of a TTL check.
    public func report(_ id: String, _ result: CheckResult) async throws(RegistryError) {
        await open()
        try known(id)
        guard case .heartbeat = checks[id]?.definition.probe else {
            throw RegistryError("CheckID \"\(id)\" does not have associated TTL")
        }
        checks[id]?.heardAt = backend.now
        try await take(result, of: id, isReported: true)
    }

    /// Every check passes through here before it is registered, whatever its source.
    private func validate(_ check: CheckDefinition, for registrar: Registrar) throws(RegistryError) {
        try check.validateKind(allowsCommands: registrar == .owner)
        try backend.validateTarget(of: check, isStrict: registrar == .owner)
    }

    private func known(_ id: String) throws(RegistryError) {
        guard checks[id]?.definition.id === id else {
            throw RegistryError("Unknown check ID \"\(id)\". Ensure that the check ID is passed, not the check name.", .unknown)
        }
    }

    // MARK: Changes

    /// What a registration changes.
    private struct Change {
        var service: ServiceDefinition?
        var checks: [CheckDefinition] = []
        /// How its checks are stored in the journal.
        var kind: ServiceJournal.Kind
        /// The IDs of the checks that it removes.
        var replaced: [String] = []
    }

    /// Writes the journal first, so that a crash cannot leave a row without a registration; then the tables; then the in-memory state.
    private func carryOut(_ change: Change) async throws(RegistryError) {
        guard checks.count + change.checks.count(where: { checks[$0.id] == nil }) <= Limits.checks else {
            throw RegistryError("more than \(Limits.checks) checks are registered here")
        }
        let ids = change.checks.map(\.id) + change.checks.compactMap { checks[$0.id]?.definition.id }
        guard Set(ids).count == BytewiseSet(ids).count else {
            throw RegistryError("a check with this ID in another Unicode normalization form is registered here: use that form")
        }
        let results = change.checks.compactMap { check in checks[check.id].map { (id: check.id, result: $0.result) } }
        try await write(rows(of: change), after: entries(of: change))
        for id in change.replaced { end(id) }
        if var service = change.service {
            markedServices.remove(service.id)
            service.checks = []
            services[service.id] = service
            given.put(service)
        }
        for check in change.checks { begin(check, change.kind) }
        for (id, result) in results where checks[id]?.written != result { stored(result, of: id) }
    }

    /// Writes the journal and then the rows. If the rows cannot be written, the journal is restored.
    func write(_ changes: [ServiceRowChange], after entries: [ServiceJournal.Entry]) async throws(RegistryError) {
        let previous = try await keep(entries)
        do throws(RegistryError) { try await write(changes) } catch {
            await backend.runBlocking { [journal] in journal.undo(previous) }
            throw error
        }
    }

    /// The rows of a change. They share one transaction, so that no host sees a service between its old and its new checks.
    private func rows(of change: Change) -> [ServiceRowChange] {
        var changed = change.replaced.map(rows.deletion(ofCheck:))
        if let service = change.service {
            if markedServices.contains(service.id) { changed.append(rows.deletion(ofCheck: Self.unregistered + service.id)) }
            // A service that has never had details needs no lookup of them.
            let hasDetails = !service.details.isEmpty || services[service.id]?.details.isEmpty == false
            changed.append(rows.put(service).with(hasDetails ? service.details : nil))
            if let old = services[service.id], old.address !== service.address || old.port != service.port {
                changed[changed.count - 1].outdatedService = service.id
            }
            // The rows of its remaining checks contain the service name too.
            if let old = services[service.id], old.name !== service.name {
                let others = (checkIDs[service.id] ?? []).subtracting(change.checks.map(\.id) + change.replaced).sorted()
                for check in others.compactMap({ checks[$0] }) {
                    changed.append(rows.put(check.definition, of: service.name, check.result, keepsResult: check.isInherited))
                }
            }
        }
        for check in change.checks {
            let name = (change.service ?? services[check.serviceID])?.name ?? ""
            let old = checks[check.id]
            changed.append(
                rows.register(check, of: name, old?.result ?? CheckResult(check.status, ""), keepsResult: old?.isInherited == true))
            if old == nil, check.status != .passing, services[check.serviceID] != nil {
                changed[changed.count - 1].outdatedService = check.serviceID
            }
        }
        return changed
    }

    /// Removes checks. The rows go first, so that a crash cannot leave a row without a registration.
    private func drop(_ ids: [String]) async throws(RegistryError) {
        try await write(ids.map(rows.deletion(ofCheck:)))
        let entries = entries(of: Change(kind: .service, replaced: ids))
        for id in ids { end(id) }
        try await forget(entries)
    }

    /// The journal entries for a change. A check may previously have been standalone or part of another service.
    private func entries(of change: Change) -> [ServiceJournal.Entry] {
        let touched = Set(change.replaced + change.checks.map(\.id))
        var entries: [ServiceJournal.Entry] = []
        var owners: Set<String> = change.service.map { [$0.id] } ?? []
        for id in touched.sorted() {
            guard let old = checks[id] else { continue }
            if old.kind == .service {
                owners.insert(old.definition.serviceID)
            } else if old.kind != change.kind || change.replaced.contains(id) {
                entries.append((ServiceJournal.Key(kind: old.kind, id: id), nil))
            }
        }
        for owner in owners.sorted() {
            guard var service = change.service?.id == owner ? change.service : services[owner] else { continue }
            let others = (checkIDs[owner] ?? []).subtracting(touched).compactMap { checks[$0] }.filter { $0.kind == .service }
            let new = change.kind == .service ? change.checks.filter { $0.serviceID == owner } : []
            service.checks = (others.map(\.definition) + new).sorted { $0.id < $1.id }
            entries.append((ServiceJournal.Key(kind: .service, id: owner), service.document))
        }
        guard change.kind != .service else { return entries }
        return entries + change.checks.map { (ServiceJournal.Key(kind: change.kind, id: $0.id), $0.document) }
    }

    /// - Returns: the entries that undo the write.
    private func keep(_ entries: [ServiceJournal.Entry]) async throws(RegistryError) -> [ServiceJournal.Entry] {
        let outcome = await backend.runBlocking { [journal] in Result { () throws(FileFailure) in try journal.write(entries) } }
        do throws(FileFailure) { return try outcome.get() } catch {
            throw RegistryError("failed to store the definition in \(journal.file.path): \(error.reason)", .failed)
        }
    }

    /// Records removals in the journal.
    func forget(_ entries: [ServiceJournal.Entry]) async throws(RegistryError) {
        do throws(RegistryError) { _ = try await keep(entries) } catch {
            throw RegistryError("deregistered, but only until the agent restarts: \(error)", .failed)
        }
    }

    // MARK: Tables

    /// - Parameter changes: the changes that the statements make, if they are known.
    func write(_ statements: [Statement], for changes: [ServiceRowChange] = []) async throws(RegistryError) {
        do throws(StoreError) {
            var version: UInt64?
            do throws(StoreError) { version = try await backend.transact(statements) } catch {
                // Without DNS or the Consul API, the tables are created for the first service.
                guard ServiceTables.isMissing(error) else { throw error }
                _ = try await ServiceTables.provide(backend)
                version = try await backend.transact(statements)
            }
            if let version { noteWritten(changes, as: version) }
        } catch {
            throw RegistryError("\(error)", .failed)
        }
    }
}
