import PatinaHost
import PatinaJSON
import PatinaProtocol

/// Runs a `ServiceRegistry`, a `CatalogueFeed` and a `ContainerWatcher` as a controller of a host, one task at a time and in a fixed order.
///
/// The simulator uses it. An agent runs the same code on other threads, so that a large catalog does not hold up the node's loop.
package final class DiscoveryController: Controller {
    /// What a client asks of the registry. Documents have Consul's format.
    package enum Request: Sendable {
        case register(JSONValue)
        case registerExternal(JSONValue)
        case deregister(service: String)
        case maintenance(service: String, isOn: Bool)
        case report(check: String, CheckResult)
    }

    package let catalogue: ServiceCatalogue
    private let host: ControlledHost
    private let registry: ServiceRegistry
    private let feed: CatalogueFeed
    private let containers: ContainerWatcher?
    private weak var driver: (any DiscoveryDriver)?
    private var feeding: Task<Void, Never>?
    private var isPreparationDue = false

    /// - Parameter changed: called after every update of the catalog.
    package init(
        _ driver: any DiscoveryDriver, actor: ActorID, name: String, settings: HostSettings, files: ServiceRegistry.Files, random: Random,
        engine: (any ContainerEngineDriver)?, changed: @escaping @Sendable () -> Void
    ) {
        var unready = HostView()
        (unready.phase, unready.evidence, unready.mayAnswer, unready.knowsMembers) = (.catchingUp, .none, false, false)
        host = ControlledHost(actor: actor, settings: settings, availability: AvailabilityBoard(unready), random: random)
        let index = ServiceCatalogue.initialIndex(at: host.wall, seed: host.seed())
        catalogue = ServiceCatalogue(index: index, availability: host.availability, changed: changed)
        registry = ServiceRegistry(host, host: name, files: files, restartTime: settings.availability.restartTime)
        feed = CatalogueFeed(host, into: catalogue)
        containers = engine.map { [host, registry] in
            ContainerWatcher(ControlledEngine(driver: $0, host: host), registry: registry) { ContainerSettings() }
        }
        self.driver = driver
    }

    /// Whether it takes requests.
    package var isRunning: Bool { host.running != nil }

    package func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started:
            guard let driver else { return }
            host.begin(self, in: context, driver: driver)
            feeding = host.start { [registry, feed, host] in
                await registry.restore()
                await registry.show(by: feed)
                host.start { await registry.start() }
                await feed.run()
            }
            if let containers { host.start { await containers.start() } }
            if isPreparationDue { prepare() }
        case .timer: host.wake()
        default: break
        }
    }

    package func symptoms(in context: any ControllerContext) -> [Symptom] { containers?.symptoms ?? [] }

    /// Performs `HostOutput.prepare`.
    package func prepare() {
        isPreparationDue = !isRunning
        guard isRunning else { return }
        host.start { [registry, feed, host] in
            await registry.show(by: feed)
            await registry.prepare()
            host.running?.driver.announce(.prepared)
        }
    }

    /// - Parameter completion: gets the error, or nil after a success. It is not called if the process ends first.
    package func perform(_ request: Request, then completion: @escaping @Sendable (RegistryError?) -> Void = { _ in }) {
        host.start { [registry, host] in
            var failure: RegistryError?
            do throws(RegistryError) {
                switch request {
                case .register(let document): try await registry.register(ServiceDefinition(document), for: .caller, replacesChecks: true)
                case .registerExternal(let document): try await registry.registerForeign(document)
                case .deregister(let service): try await registry.deregister(service)
                case .maintenance(let service, let isOn): try await registry.setMaintenance(of: service, isOn, reason: "")
                case .report(let check, let result): try await registry.report(check, result)
                }
            } catch {
                failure = error
            }
            if host.running != nil { completion(failure) }
        }
    }

    /// Calls `body` at this interval, as a client on the same machine would act.
    package func repeatedly(every interval: Duration, _ body: @escaping @Sendable () -> Void) {
        host.start { [host] in while await host.sleep(for: interval) { body() } }
    }

    /// Stops the checks, as an agent does before it leaves its cluster.
    package func stop() {
        if let containers { host.start { await containers.stop() } }
        host.start { [registry] in await registry.stop() }
    }

    /// Call when the process ends. No task survives that.
    package func end() { host.end(cancelling: feeding.map { [$0] } ?? []) }
}
