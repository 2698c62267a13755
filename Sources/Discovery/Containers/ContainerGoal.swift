import PatinaCore
import PatinaJSON

/// What the registry should hold for one service of a container, and the steps that get it there.
struct ContainerGoal: Sendable {
    enum Intent: Sendable {
        case register(ServiceDefinition)
        /// The container has crashed. Its ports are no longer known, so only an existing registration stays.
        case keep(since: Instant)
        case deregister
    }

    let service: String
    let container: String
    let intent: Intent
    let result: CheckResult
    /// When the engine reported this. The TTL of the check counts from then.
    let readAt: Instant

    var definition: ServiceDefinition? { if case .register(let definition) = intent { definition } else { nil } }
    private var check: String { ContainerServices.stateCheck(of: service) }

    /// Passes the result to the check without waiting for the database. A held writer therefore lets no TTL expire, and peers learn of a
    /// failure that cannot be stored from the host's `CheckEvidence`.
    func note(in registry: isolated ServiceRegistry) {
        guard let stored = registry.services[service], stored.container != nil, let old = registry.checks[check] else { return }
        // Another application may have the previous address by now.
        let hasMoved = definition.map { $0.container != stored.container || $0.address != stored.address || $0.port != stored.port } == true
        let now = registry.backend.now
        let result = hasMoved ? CheckResult(.critical, "The container has restarted or moved") : result(of: old.definition, at: now)
        registry.checks[check]?.heardAt = readAt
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
            guard !isRegistered(definition, in: registry) else { return }
            if let origin = registry.services[service]?.container, origin != definition.container {
                // The results of the previous run say nothing about this one. The registration starts the probes again.
                for probe in definition.checks.dropFirst() where registry.checks[probe.id]?.definition.serviceID == service {
                    registry.checks[probe.id]?.task.take()?.cancel()
                    registry.checks[probe.id]?.found = CheckResult(probe.status, "")
                    registry.checks[probe.id]?.streak = CheckStreak()
                }
            }
            // One transaction then makes a new instance healthy. The journal does not store this status.
            definition.checks[0].status = result(of: definition.checks[0], at: registry.backend.now).status
            return try await registry.register(definition, for: .caller)
        }
        await registry.enter(service)
        defer { registry.leave(service) }
        guard let origin = registry.services[service]?.container else { return }
        if case .keep(let since) = intent {
            guard let limit = GoDuration(origin["DeregisterAfter"]?.string ?? "")?.value, limit > .zero, readAt - since >= limit else {
                return
            }
        }
        do throws(RegistryError) { try await registry.remove(service) } catch {
            registry.noteUnstored(check)
            throw error
        }
    }

    /// The registry itself retries a result that it cannot store.
    func writeResult(in registry: isolated ServiceRegistry) async { try? await registry.store(check, isShown: false) }

    private func result(of check: CheckDefinition, at now: Instant) -> CheckResult {
        if case .heartbeat(let timeout) = check.probe, now - readAt >= timeout { ServiceRegistry.expiredResult } else { result }
    }

    private func isRegistered(_ definition: ServiceDefinition, in registry: isolated ServiceRegistry) -> Bool {
        guard var stored = registry.services[service] else { return false }
        stored.checks = definition.checks.compactMap { registry.checks[$0.id]?.definition }
        return stored.document.json() == definition.document.json()
    }
}
