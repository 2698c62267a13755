import PatinaCore
import PatinaJSON

/// What the registry should hold for one service of a container, and the steps that get it there.
struct ContainerGoal: Sendable {
    enum Intent: Sendable {
        case register(ServiceDefinition)
        /// The container has crashed. Its ports are no longer known, so only an existing registration stays.
        case keep(for: Duration)
        /// It was told to stop, and still runs. The registration records that for the next process, because the engine does not.
        case stop
        case deregister
    }

    let service: String
    let container: String
    let intent: Intent
    let result: CheckResult

    var definition: ServiceDefinition? { if case .register(let definition) = intent { definition } else { nil } }
    var check: String { ServiceRegistry.containerCheck(of: service) }

    /// Passes the result to the check without waiting for the database, so that peers also learn of a failure that cannot be stored.
    func note(in registry: isolated ServiceRegistry) {
        guard let stored = registry.services[service], stored.container != nil, let old = registry.checks[check] else { return }
        // Another application may have the previous address by now.
        let hasMoved = definition.map { $0.container != stored.container || $0.address != stored.address || $0.port != stored.port } == true
        let result = hasMoved ? CheckResult(.critical, "The container has restarted or moved") : result
        registry.checks[check]?.found = result
        registry.given.note(result, of: check)
        guard result.status != old.result.status else { return }
        registry.backend.start { [backend = registry.backend] in
            if await backend.sleep(for: ServiceRegistry.Limits.storingTime) { await registry.noteUnstored(check) }
        }
    }

    /// Registers or deregisters the service if that is necessary.
    func writeService(in registry: isolated ServiceRegistry) async throws(RegistryError) {
        if var definition {
            guard stored(in: registry)?.document.json() != definition.document.json() else { return }
            if let origin = registry.services[service]?.container, origin != definition.container {
                // The results of the previous run say nothing about this one. The registration starts the probes again.
                for probe in definition.checks.dropFirst() where registry.checks[probe.id]?.definition.serviceID == service {
                    registry.checks[probe.id]?.task.take()?.cancel()
                    registry.checks[probe.id]?.found = CheckResult(probe.status, "")
                    registry.checks[probe.id]?.streak = CheckStreak()
                }
            }
            // One transaction then makes a new instance healthy. The journal does not store this status.
            definition.checks[0].status = result.status
            return try await registry.register(definition, for: .caller)
        }
        if case .stop = intent {
            guard let stored = stored(in: registry), let origin = stored.container, origin["Stopping"] == nil else { return }
            return try await registry.register(stored.owned(by: origin.setting("Stopping", to: .boolean(true))), for: .caller)
        }
        await registry.enter(service)
        defer { registry.leave(service) }
        guard let origin = registry.services[service]?.container else { return }
        if case .keep(let time) = intent {
            guard let limit = GoDuration(origin["DeregisterAfter"]?.string ?? "")?.value, limit > .zero, time >= limit else { return }
        }
        do throws(RegistryError) { try await registry.remove(service) } catch {
            registry.noteUnstored(check)
            throw error
        }
    }

    /// The registration with its own checks, of which the container's state sorts first.
    private func stored(in registry: isolated ServiceRegistry) -> ServiceDefinition? {
        var stored = registry.services[service]
        let checks = (registry.checkIDs[service] ?? []).sorted().compactMap { registry.checks[$0] }
        stored?.checks = checks.filter { $0.kind == .service }.map(\.definition)
        return stored
    }
}
