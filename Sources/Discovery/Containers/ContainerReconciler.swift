import PatinaCore
import PatinaJSON
import Synchronization

/// Turns the states of containers into a goal for each service, and makes the registry follow the goals.
///
/// It shares the registry's executor, so that a new state takes effect in one step. Each service is written by a task of its own.
actor ContainerReconciler {
    enum Limits {
        /// A container that outlives its stop signal and its stop timeout by this long was not being stopped.
        static let stopMargin = Duration.seconds(30)
        static let retryPause = Duration.seconds(2)
    }

    /// A container that runs or has services.
    private struct Entry {
        /// Nil before it was read, and once it is gone.
        var container: Container?
        var readAt = Instant.zero
        var services: [String] = []
        /// The run whose stop the engine has announced.
        var stop: (startedAt: String, until: Instant)?
        var crashedAt: Instant?
        var refusal: ContainerError?
    }

    /// The number of services, and the problems by container ID. Readable from any thread.
    nonisolated let summary = Mutex<(services: Int, problems: [String: String])>((0, [:]))
    nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
    private nonisolated let registry: ServiceRegistry
    private let settings: ContainerSettings
    private var entries: [String: Entry] = [:]
    private var goals: [String: ContainerGoal] = [:]
    /// The services that are being written, and whether their goal has changed since that began.
    private var writing: [String: Bool] = [:]
    private var writeErrors: [String: ContainerError] = [:]
    /// The containers that want a service ID that another one has.
    private var contenders: Set<String> = []

    init(_ registry: ServiceRegistry, _ settings: ContainerSettings) { (self.registry, self.settings) = (registry, settings) }

    var containers: [String] { entries.keys.sorted() }

    func knows(_ id: String) -> Bool { entries[id] != nil }

    func lastState(of id: String) -> Container? { entries[id]?.container }

    /// Takes over the services that an earlier process has registered for containers.
    func restore() async {
        await registry.restore()
        for (service, definition) in await registry.services.sorted(by: { $0.key < $1.key }) {
            if let id = definition.container?["ID"]?.string { entries[id, default: Entry()].services.append(service) }
        }
    }

    /// - Parameter container: nil if it does not exist.
    func update(_ id: String, to container: Container?) {
        entries[id, default: Entry()].container = container
        if let namespace = registeredNamespace(of: id) { entries[id]?.container?.stay(in: namespace) }
        entries[id]?.readAt = registry.backend.now
        reconcile(id)
    }

    /// Docker reports a container as running until it has exited, so only its event shows that a stop has begun.
    func note(_ event: ContainerEvent) {
        if event.isStart { entries[event.id]?.stop = nil }
        guard let container = entries[event.id]?.container, let signal = event.signal, signal == container.stopSignal else { return }
        entries[event.id]?.stop = (container.startedAt, registry.backend.now + container.stopTimeout + Limits.stopMargin)
        reconcile(event.id)
    }

    // MARK: Goals

    private func reconcile(_ id: String) {
        guard var entry = entries[id] else { return }
        var state = entry.container?.state ?? .stopped
        if let stop = entry.stop, stop.startedAt == entry.container?.startedAt, entry.readAt < stop.until { state = .stopped }
        func goal(_ service: String, _ intent: ContainerGoal.Intent, _ result: CheckResult) -> ContainerGoal {
            ContainerGoal(service: service, container: id, intent: intent, result: result, readAt: entry.readAt)
        }
        let held = entry.services.filter { goals[$0]?.container ?? owner(of: $0) == id }
        var next: [ContainerGoal] = []
        entry.refusal = nil
        contenders.remove(id)
        switch state {
        case .up(let result):
            entry.crashedAt = nil
            do throws(ContainerError) {
                let (services, problem) = try definitions(of: id)
                (next, entry.refusal) = (services.map { goal($0.id, .register($0), result) }, problem)
            } catch {
                entry.refusal = error
            }
        case .crashed(let reason):
            let since = entry.crashedAt ?? entry.readAt
            entry.crashedAt = since
            next = held.map { goal($0, .keep(since: since), CheckResult(.critical, reason)) }
        case .stopped: break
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
                if writing[service] == false || goals[service]?.definition != nil { await goal.writeResult(in: registry) }
                writeErrors[service] = nil
            } catch {
                writeErrors[service] = ContainerError(error.description)
                report(goal.container)
                // A refused registration is tried again when the container is next read.
                if error.kind == .failed { writing[service] = await registry.backend.sleep(for: Limits.retryPause) }
            }
        }
        writing[service] = nil
        guard let goal = goals[service] else { return }
        if goal.definition == nil, owner(of: service) == nil { (goals[service], writeErrors[service]) = (nil, nil) }
        report(goal.container)
    }
}
