import PatinaCore
import PatinaJSON
import Synchronization

/// Turns the states of containers into a goal for each service, and makes the registry follow the goals.
///
/// It shares the registry's executor, so that a new state takes effect in one step. Each service is written by a task of its own.
actor ContainerReconciler {
    private static let retryPause = Duration.seconds(2)

    /// A container that runs or has services.
    private struct Entry {
        /// Nil before it was read, and once it is gone.
        var container: Container?
        var services: [String] = []
        /// The start time of the run whose stop the engine has announced.
        var stoppedRun: String?
        var crashedAt: Instant?
        var refusal: ContainerError?
    }

    /// The number of services, and the problems by container ID. Readable from any thread.
    nonisolated let summary = Mutex<(services: Int, problems: [String: String])>((0, [:]))
    nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
    private nonisolated let registry: ServiceRegistry
    private(set) var settings: ContainerSettings
    private var entries: [String: Entry] = [:]
    private var goals: [String: ContainerGoal] = [:]
    /// The services that are being written, and whether their goal has changed since that began.
    private var writing: [String: Bool] = [:]
    private var writeErrors: [String: ContainerError] = [:]
    /// The containers that want a service ID that another one has.
    private var contenders: Set<String> = []

    init(_ registry: ServiceRegistry, _ settings: ContainerSettings) { (self.registry, self.settings) = (registry, settings) }

    func use(_ settings: ContainerSettings) { self.settings = settings }

    var containers: [String] { entries.keys.sorted() }

    func knows(_ id: String) -> Bool { entries[id] != nil }

    func lastState(of id: String) -> Container? { entries[id]?.container }

    /// Takes over the services that an earlier process has registered for containers.
    func restore() async {
        await registry.restore()
        for (service, definition) in await registry.services.sorted(by: { $0.key < $1.key }) {
            guard let origin = definition.container, let id = origin["ID"]?.string else { continue }
            entries[id, default: Entry()].services.append(service)
            if origin["Stopping"] != nil { entries[id]?.stoppedRun = origin["StartedAt"]?.string }
        }
    }

    /// - Parameter container: nil if it does not exist.
    func update(_ id: String, to container: Container?) {
        entries[id, default: Entry()].container = container
        if let namespace = registeredNamespace(of: id) { entries[id]?.container?.stay(in: namespace) }
        reconcile(id)
    }

    /// Docker reports a container as running until it has exited, so only its event shows that a stop has begun.
    func note(_ event: ContainerEvent) {
        if event.isStart { entries[event.id]?.stoppedRun = nil }
        guard let container = entries[event.id]?.container, let signal = event.signal, signal == container.stopSignal else { return }
        entries[event.id]?.stoppedRun = container.startedAt
        reconcile(event.id)
    }

    // MARK: Goals

    private func reconcile(_ id: String) {
        guard var entry = entries[id] else { return }
        let wasStopped = entry.stoppedRun == entry.container?.startedAt
        func goal(_ service: String, _ intent: ContainerGoal.Intent, _ result: CheckResult) -> ContainerGoal {
            ContainerGoal(service: service, container: id, intent: intent, result: result)
        }
        let held = entry.services.filter { goals[$0]?.container ?? owner(of: $0) == id }
        var next: [ContainerGoal] = []
        entry.refusal = nil
        contenders.remove(id)
        switch entry.container?.state ?? .stopped {
        case .up where wasStopped: next = held.map { goal($0, .stop, CheckResult(.critical, "The container was told to stop")) }
        case .up(let result):
            entry.crashedAt = nil
            do throws(ContainerError) {
                let (services, problem) = try definitions(of: id)
                (next, entry.refusal) = (services.map { goal($0.id, .register($0), result) }, problem)
            } catch {
                entry.refusal = error
            }
        case .crashed(let reason) where !wasStopped:
            let since = entry.crashedAt ?? registry.backend.now
            entry.crashedAt = since
            next = held.map { goal($0, .keep(for: registry.backend.now - since), CheckResult(.critical, reason)) }
        case .crashed, .stopped: break
        }
        for service in held where !next.contains(where: { $0.service == service }) {
            next.append(goal(service, .deregister, CheckResult(.critical, "The container no longer offers this service")))
        }
        let releasesID = next.contains { $0.definition == nil && goals[$0.service]?.definition != nil }
        entry.services = next.map(\.service)
        entries[id] = next.isEmpty && entry.container?.isUp != true ? nil : entry
        for goal in next { pursue(goal) }
        report(id)
        if releasesID { for other in contenders.sorted() where other != id { reconcile(other) } }
    }

    private func definitions(of id: String) throws(ContainerError) -> (services: [ServiceDefinition], problem: ContainerError?) {
        guard let container = entries[id]?.container else { return ([], nil) }
        let wanted = try ContainerServices(id: id, container: container, host: registry.rows.host, settings: settings).definitions()
        for service in wanted.services {
            guard let rival = goals[service.id], rival.container != id, rival.definition != nil else { continue }
            contenders.insert(id)
            throw ContainerError("another container has the service ID \(service.id): set another SERVICE_ID")
        }
        return wanted
    }

    private func owner(of service: String) -> String? { registry.assumeIsolated { $0.services[service]?.container?["ID"]?.string } }

    /// The shared network namespace with which the container's current run was registered, possibly by an earlier process.
    private func registeredNamespace(of id: String) -> String? {
        guard let entry = entries[id], let service = entry.services.first,
            let origin = goals[service]?.definition?.container ?? registry.assumeIsolated({ $0.services[service]?.container }),
            origin["ID"]?.string == id, origin["StartedAt"]?.string == entry.container?.startedAt
        else { return nil }
        return origin["Namespace"]?.string
    }

    private func report(_ id: String) {
        let entry = entries[id]
        let error = entry?.refusal ?? entry?.services.compactMap { writeErrors[$0] }.first
        let problem = error.map { "cannot update the services of the container \(entry?.container?.name ?? id): \($0)" }
        let count = goals.count - writeErrors.count
        summary.withLock { ($0.services, $0.problems[id]) = (count, problem) }
    }

    // MARK: Writing

    private var isEnding: Bool { registry.assumeIsolated { $0.isEnding } }

    private func noteResult(of service: String) { if let goal = goals[service] { registry.assumeIsolated { goal.note(in: $0) } } }

    private func pursue(_ goal: ContainerGoal) {
        goals[goal.service] = goal
        noteResult(of: goal.service)
        if writing.updateValue(true, forKey: goal.service) == nil { registry.backend.start { await self.write(goal.service) } }
    }

    private func write(_ service: String) async {
        await registry.open()
        while writing[service] == true, let goal = goals[service], !isEnding {
            writing[service] = false
            do throws(RegistryError) {
                try await goal.writeService(in: registry)
                noteResult(of: service)
                // The registry itself retries a result that it cannot store.
                if writing[service] == false || goals[service]?.definition != nil { try? await registry.store(goal.check, isShown: false) }
                writeErrors[service] = nil
            } catch {
                writeErrors[service] = ContainerError(error.description)
                report(goal.container)
                // A refused registration is tried again when the container is next read.
                if error.kind == .failed { writing[service] = await registry.backend.sleep(for: Self.retryPause) }
            }
        }
        writing[service] = nil
        guard let goal = goals[service] else { return }
        if goal.definition == nil, owner(of: service) == nil { (goals[service], writeErrors[service]) = (nil, nil) }
        report(goal.container)
    }
}
