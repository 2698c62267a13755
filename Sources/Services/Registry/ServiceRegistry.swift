import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaJSON
import PatinaLogging
import PatinaStore

/// The services that were registered at this host, without any Consul: keeps their definitions in a file, runs their checks, and writes the
/// rows by which all hosts find them.
///
/// Definitions never come from the tables: a row that another host wrote must not make this one run a program.
public actor ServiceRegistry {
    enum Limits {
        static let services = 10_000
        static let checks = 10_000
        /// A failing check whose text changes all the time is written this often.
        static let textPause: Duration = .seconds(15)
        /// For how long a service may be critical at least before it is deregistered: as with Consul.
        static let leastPatience: Duration = .seconds(60)
        /// Former names of this host whose rows are still to be taken back.
        static let formerNames = 64
        /// Statements of one transaction at the start.
        static let statements = 500
    }

    /// When it is looked whether a service has been critical for too long, and whether the tables say what they should.
    struct Rounds: Sendable {
        /// Soon after the start comes what others have done to the rows meanwhile.
        var first: Duration = .seconds(5)
        var pause: Duration = .seconds(30)
        /// A host that is away for less than this is expected back, and what little is known after a start is not taken for all there is.
        var absence: Duration = .seconds(600)
        var now: @Sendable () -> Instant = { .now }
    }

    /// Who registers something.
    public enum Registrar: Hashable, Sendable {
        /// Somebody who is the agent's user anyway.
        case owner
        /// Whoever reaches a port: such a check runs no program here.
        case caller
    }

    let backend: any NodeAccess
    let rows: ServiceRows
    let journal: ServiceJournal
    let logger: Logger
    let probe: CheckProbe
    let rounds: Rounds
    /// Whether this agent copies the services of a Consul beside it.
    let copiesConsul: Bool
    /// What was registered, as it was given. May be read from any thread.
    public nonisolated let given = GivenDefinitions()
    /// What an operator should look at. May be read from any thread.
    public nonisolated let problems = Monitor<[String]>([])
    /// Whether other members have the name of this host; nil: that is not known yet.
    var hasNamesakes: Bool?
    /// When other members had a name last, and when it was looked at first.
    var seenNames: [String: Instant] = [:]
    /// The name of the last run, until its maintenance goes on under the present one.
    var nameInMaintenance: String?
    var firstLook: Instant?
    /// False once something that was registered could not be read: then a row may be of a service that nobody remembers.
    var knowsAll = true
    /// Without their checks.
    var services: [String: ServiceDefinition] = [:]
    var checks: [String: RegisteredCheck] = [:]
    /// The ids of each service's checks, and under an empty id those of the host.
    var checkIDs: [String: Set<String>] = [:]
    /// Keeps the catalogue of this host, where a door for services is open.
    private(set) var feed: CatalogueFeed?
    var isEnding = false
    var reaper: Task<Void, Never>?
    /// Reads what was registered before; whatever comes first waits for it.
    private var opening: Task<Void, Never>?
    /// Services that somebody changes, and who waits until that is done. Each waits in a request, or in the task of a check.
    private var busy: [String: [CheckedContinuation<Void, Never>]] = [:]

    /// - Parameters:
    ///   - host: the name of this host in the tables.
    ///   - path: of the file with the definitions.
    ///   - copiesConsul: this agent copies the services of a Consul beside it. Once it does not any more, what it copied goes.
    ///   - wallClock: milliseconds since 1970, for `updated_at`.
    package init(
        _ backend: any NodeAccess, host: String, path: String, copiesConsul: Bool, wallClock: @escaping @Sendable () -> Int64,
        logger: Logger
    ) {
        self.init(backend, host: host, path: path, copiesConsul: copiesConsul, rounds: Rounds(), wallClock: wallClock, logger: logger)
    }

    init(
        _ backend: any NodeAccess, host: String, path: String, copiesConsul: Bool = false, rounds: Rounds,
        wallClock: @escaping @Sendable () -> Int64, logger: Logger
    ) {
        self.backend = backend
        rows = ServiceRows(host: host, wallClock: wallClock)
        journal = ServiceJournal(path: path)
        self.logger = logger
        probe = CheckProbe(backend, host: host)
        self.rounds = rounds
        self.copiesConsul = copiesConsul
    }

    /// Has what is registered shown by a catalogue before whoever registers it gets an answer.
    public func show(by feed: CatalogueFeed) { self.feed = feed }

    /// Returns once what was registered before is known.
    func open() async {
        let opening = opening ?? ServiceCaller.leavingBehind { Task { await load() } }
        self.opening = opening
        await opening.value
    }

    // MARK: Turns

    /// Changes of one service, and of what the tables say of it, come one after the other; those of others do not wait.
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

    /// Adds a service, or takes it in the place of the one with its id. What has not changed goes on as it is: checks that are there
    /// already keep their status and output.
    ///
    /// - Parameter replacesChecks: checks of the service that the definition does not have end; else they stay.
    public func register(
        _ service: ServiceDefinition, for registrar: Registrar, replacesChecks: Bool = false
    ) async throws(RegistryFault) {
        for check in service.checks { try check.validate(for: registrar) }
        await open()
        await enter(service.id)
        defer { leave(service.id) }
        guard services[service.id] != nil || services.count < Limits.services else {
            throw RegistryFault("more than \(Limits.services) services are registered here")
        }
        let others = (checkIDs[service.id] ?? []).subtracting(service.checks.map(\.id)).sorted()
        try await carryOut(Change(service: service, checks: service.checks, kind: .service))
        if replacesChecks, !others.isEmpty { try await drop(others) }
    }

    public func deregister(_ id: String) async throws(RegistryFault) {
        await open()
        await enter(id)
        defer { leave(id) }
        guard services[id] != nil else {
            throw RegistryFault("Unknown service ID \"\(id)\". Ensure that the service ID is passed, not the service name.", .unknown)
        }
        try await remove(id)
    }

    /// For whoever has entered the service.
    func remove(_ id: String) async throws(RegistryFault) {
        let own = (checkIDs[id] ?? []).sorted()
        try await write([rows.deletion(ofService: id)] + (own + [Self.maintenance(of: id)]).map(rows.deletion(ofCheck:)))
        // Those that came with the service go with its definition.
        let keys = own.compactMap { check in
            checks[check].flatMap { $0.kind == .service ? nil : ServiceJournal.Key(kind: $0.kind, id: check) }
        }
        for check in own { end(check) }
        services[id] = nil
        given.remove(service: id)
        try await forget(([ServiceJournal.Key(kind: .service, id: id)] + keys).map { ($0, nil) })
    }

    // MARK: Checks

    /// Adds a check of a service that is here, or of the host, or takes it in the place of the one with its id.
    public func register(_ check: CheckDefinition, for registrar: Registrar = .caller) async throws(RegistryFault) {
        try check.validate(for: registrar)
        await open()
        await enter(check.serviceID)
        defer { leave(check.serviceID) }
        guard check.serviceID.isEmpty || services[check.serviceID] != nil else {
            throw RegistryFault("ServiceID \"\(check.serviceID)\" does not exist", .unknown)
        }
        try await carryOut(Change(checks: [check], kind: registrar == .owner ? .ownCheck : .check))
    }

    public func deregisterCheck(_ id: String) async throws(RegistryFault) {
        await open()
        try known(id)
        let service = checks[id]?.definition.serviceID ?? ""
        await enter(service)
        defer { leave(service) }
        try known(id)
        try await drop([id])
    }

    /// Whoever looks after a check that is not looked for says how it is.
    public func report(_ id: String, _ result: CheckResult) async throws(RegistryFault) {
        await open()
        try known(id)
        guard case .heartbeat = checks[id]?.definition.probe else {
            throw RegistryFault("CheckID \"\(id)\" does not have associated TTL")
        }
        checks[id]?.heardAt = .now
        await take(result, of: id, isReported: true)
    }

    private func known(_ id: String) throws(RegistryFault) {
        guard checks[id] != nil else {
            throw RegistryFault("Unknown check ID \"\(id)\". Ensure that the check ID is passed, not the check name.", .unknown)
        }
    }

    /// Takes a service, or the whole host, out of what is healthy, until it is called again.
    public func setMaintenance(of id: String?, _ isOn: Bool, reason: String) async throws(RegistryFault) {
        await open()
        await enter(id ?? "")
        defer { leave(id ?? "") }
        if let id, services[id] == nil { throw RegistryFault("Unknown service ID \"\(id)\"", .unknown) }
        let check = Self.maintenance(of: id)
        guard isOn else { return try await write([rows.deletion(ofCheck: check)]) }
        let title = id == nil ? "Node Maintenance Mode" : "Service Maintenance Mode"
        let text = reason.isEmpty ? "Maintenance mode is enabled, but no reason was provided. This is a default message." : reason
        let service = (id ?? "", id.flatMap { services[$0]?.name } ?? "")
        try await write([rows.put(check, service: service, title, CheckResult(.critical, text))])
    }

    static func maintenance(of id: String?) -> String { id.map { "_service_maintenance:\($0)" } ?? "_node_maintenance" }

    // MARK: Changes

    /// What a registration changes.
    private struct Change {
        var service: ServiceDefinition?
        var checks: [CheckDefinition] = []
        /// How the definitions of its checks are kept.
        var kind: ServiceJournal.Kind
    }

    /// First the file, so that no row is there of which nobody knows after a crash; then the tables; and then it counts.
    private func carryOut(_ change: Change) async throws(RegistryFault) {
        guard checks.count + change.checks.count(where: { checks[$0.id] == nil }) <= Limits.checks else {
            throw RegistryFault("more than \(Limits.checks) checks are registered here")
        }
        let former = try await keep(entries(of: change))
        do throws(RegistryFault) { try await write(rows(of: change)) } catch {
            _ = try? await keep(former)
            throw error
        }
        if var service = change.service {
            service.checks = []
            services[service.id] = service
            given.put(service)
        }
        for check in change.checks { begin(check, change.kind) }
    }

    private func rows(of change: Change) -> [ServiceRowChange] {
        var changed: [ServiceRowChange] = []
        if let service = change.service {
            changed.append(rows.put(service))
            // The rows of those that stay name it too.
            if let old = services[service.id], old.name != service.name {
                let others = (checkIDs[service.id] ?? []).subtracting(change.checks.map(\.id)).sorted()
                for check in others.compactMap({ checks[$0] }) {
                    changed.append(rows.put(check.definition, of: service.name, check.result))
                }
            }
        }
        for check in change.checks {
            let name = (change.service ?? services[check.serviceID])?.name ?? ""
            changed.append(rows.put(check, of: name, checks[check.id]?.result ?? CheckResult(check.status, "")))
        }
        return changed
    }

    /// Ends checks: first the tables, so that no row is there of which nobody knows after a crash.
    private func drop(_ ids: [String]) async throws(RegistryFault) {
        try await write(ids.map(rows.deletion(ofCheck:)))
        let entries = entries(of: Change(kind: .service), without: ids)
        for id in ids { end(id) }
        try await forget(entries)
    }

    /// What is to be kept of it. A check may have belonged to another service, or have been registered by itself.
    ///
    /// - Parameter gone: ids of checks that end.
    private func entries(of change: Change, without gone: [String] = []) -> [ServiceJournal.Entry] {
        let touched = Set(gone + change.checks.map(\.id))
        var entries: [ServiceJournal.Entry] = []
        var owners: Set<String> = change.service.map { [$0.id] } ?? []
        for id in touched.sorted() {
            guard let old = checks[id] else { continue }
            if old.kind == .service {
                owners.insert(old.definition.serviceID)
            } else if old.kind != change.kind || gone.contains(id) {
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

    /// - Returns: what takes it back.
    private func keep(_ entries: [ServiceJournal.Entry]) async throws(RegistryFault) -> [ServiceJournal.Entry] {
        let outcome = await onThread { [journal] in Result { () throws(SystemError) in try journal.write(entries) } }
        do throws(SystemError) { return try outcome.get() } catch {
            throw RegistryFault("the definition cannot be kept in \(journal.path): \(error.reason)", .failed)
        }
    }

    /// Keeps that something has ended.
    func forget(_ entries: [ServiceJournal.Entry]) async throws(RegistryFault) {
        do throws(RegistryFault) { _ = try await keep(entries) } catch {
            throw RegistryFault("it is gone until the agent starts again: \(error)", .failed)
        }
    }

    // MARK: Tables

    /// - Parameter isShown: returns once the catalogue of this host has the rows, so that whoever wrote them finds them.
    func write(_ changes: [ServiceRowChange], isShown: Bool = true) async throws(RegistryFault) {
        guard !changes.isEmpty else { return }
        try await write(changes.map(\.statement))
        if isShown { await feed?.refresh(changes.map { ($0.table, $0.place) }) }
    }

    func write(_ statements: [Statement]) async throws(RegistryFault) {
        do throws(StoreError) {
            do throws(StoreError) {
                _ = try await writingAccess.transact(statements, timeout: .seconds(30))
            } catch {
                // Where no door of services stands open, the first service needs them.
                guard ServiceTables.isMissing(error) else { throw error }
                _ = try await ServiceTables.provide(backend)
                _ = try await writingAccess.transact(statements, timeout: .seconds(30))
            }
        } catch {
            throw RegistryFault("\(error)", .failed)
        }
    }
}
