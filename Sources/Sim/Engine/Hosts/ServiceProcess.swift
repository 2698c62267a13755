import PatinaDiscovery
import PatinaFeeds
import PatinaHost
import PatinaJSON
import PatinaProtocol
import PatinaSimDisk
import PatinaSimScenario
import PatinaStore

/// Connects the `DiscoveryController` of one process to its store, to the backends, and to the applications that register them.
final class ServiceProcess: DiscoveryDriver, @unchecked Sendable {
    private static let heartbeatInterval = Duration.seconds(1)

    private(set) lazy var controller = makeController()
    /// The agent has begun to shut down, so its listeners are closed.
    private(set) var isStopping = false
    private unowned let host: SimulatedHost
    private unowned let process: Process
    private let services: HostServices
    private let clock: VirtualClock
    private let scheduleTurn: () -> Void
    private let changed: @Sendable () -> Void

    /// - Parameters:
    ///   - scheduleTurn: has the host's subscriptions updated.
    ///   - changed: called after every update of the catalog.
    init(
        of process: Process, at host: SimulatedHost, _ services: HostServices, clock: VirtualClock, scheduleTurn: @escaping () -> Void,
        changed: @escaping @Sendable () -> Void
    ) {
        (self.process, self.host, self.services, self.scheduleTurn) = (process, host, services, scheduleTurn)
        (self.clock, self.changed) = (clock, changed)
        for file in [services.definitions, services.times] {
            file.isWritable = { [unowned host] in host.disk?.faults.capacity == nil && host.disk?.faults.writeErrors == 0 }
        }
        try? process.store?.readers().show(services: InstanceRows(controller.catalogue, onlyPassing: false) { _ in })
    }

    private func makeController() -> DiscoveryController {
        DiscoveryController(
            self, actor: host.identity, name: host.name, settings: process.core.settings,
            files: .init(definitions: services.definitions, times: services.times),
            random: host.nodeRandom.fork("services", UInt64(host.processID)), engine: services.engine, changed: changed)
    }

    var catalogue: ServiceCatalogue { controller.catalogue }
    var takesRequests: Bool { controller.isRunning && !isStopping && host.pausedBy == 0 }

    /// The agent opens its listeners, and the applications begin to send their heartbeats.
    func listen() {
        guard !isStopping else { return }
        services.engine?.agentStarts()
        process.core.controllers?.add(controller, now: clock.now)
        controller.repeatedly(every: Self.heartbeatInterval) { [self] in
            for instance in services.instances where instance.checks.contains(.ttl) && instance.failures.isEmpty && !isStopping {
                controller.perform(.report(check: instance.checkID, CheckResult(.passing, "")))
            }
        }
    }

    func stop() {
        if controller.isRunning, !isStopping { controller.stop() }
        isStopping = true
    }

    func end() {
        for file in [services.definitions, services.times] { file.isWritable = { false } }
        for instance in services.instances { instance.requests = 0 }
        controller.end()
    }

    // MARK: Requests

    /// Receives nil if the request succeeded.
    typealias Completion = @Sendable (_ failure: (any Error)?) -> Void

    func register(_ instance: SimulatedInstance, with check: ServiceAction.Check, done: Completion? = nil) {
        // A deregistration that was not acknowledged may have ended maintenance mode.
        if instance.isRegistered == nil, instance.isDrained == true { instance.isDrained = nil }
        // A new check is critical until it has run.
        if instance.isRegistered != true || instance.checks != [check] { instance.isRegistered = nil }
        if !instance.checks.contains(check) { instance.checks.append(check) }
        request(.register(instance.definition(check)), for: instance, done: done) {
            (instance.checks, instance.isRegistered) = ([check], true)
        }
    }

    func deregister(_ instance: SimulatedInstance, done: Completion? = nil) {
        if instance.isRegistered != false { instance.isRegistered = nil }
        let isCertain = !services.lacksOwnRows
        request(.deregister(service: instance.service), for: instance, done: done) {
            instance.isRegistered = false
            // Maintenance mode ends with the service.
            (instance.isDrained, instance.checks) = (isCertain ? false : nil, [])
        }
    }

    func drain(_ instance: SimulatedInstance, _ isOn: Bool) {
        if instance.isDrained != isOn { instance.isDrained = nil }
        let isCertain = !services.lacksOwnRows
        request(.maintenance(service: instance.service, isOn: isOn), for: instance) { instance.isDrained = isCertain ? isOn : nil }
    }

    /// Gives the host a row in `consul_nodes`, which makes it look like an external one.
    func describeHost() {
        let document = JSONValue.members(
            ("Node", .string(host.name)), ("Address", .string(host.address.host)), ("NodeMeta", .members(("rack", .string("r1")))))
        controller.perform(.registerExternal(document))
    }

    private func request(
        _ request: DiscoveryController.Request, for instance: SimulatedInstance, done: Completion? = nil,
        then: @escaping @Sendable () -> Void
    ) {
        instance.requests += 1
        controller.perform(request) { failure in
            instance.requests -= 1
            if failure == nil, instance.requests == 0 { then() }
            done?(failure)
        }
    }

    // MARK: DiscoveryDriver

    var now: Instant { clock.now }
    var delaysWrites: Bool { process.delaysWrites(toBuiltInTables: true) || process.isStopping }

    func read(_ query: Statement) throws(StoreError) -> (columns: [String], rows: [[Value]]) { try process.answer(to: query) }

    func subscribe(toTable table: String, into sink: any RowTableSink) -> () -> Void {
        guard let subscriptions = process.queries?.subscriptions, let number = subscriptions.subscribeToTable(table, sink) else {
            return {}
        }
        scheduleTurn()
        return { subscriptions.leave(number) }
    }

    func probe(_ check: CheckDefinition) -> (result: CheckResult, duration: Duration) {
        if check.isOfContainer, let engine = services.engine { return (engine.probe(check), .milliseconds(1)) }
        guard let failure = services.instance(of: check.serviceID).failures.last else {
            return (CheckResult(.passing, ""), .milliseconds(1))
        }
        return failure.hangs ? (CheckResult(.critical, "timeout"), check.timeout) : (CheckResult(.critical, "refused"), .milliseconds(1))
    }

    func announce(_ input: ControllerInput) { process.core.handle(input, now: clock.now) }
}
