import PatinaDiscovery
import PatinaHost
import PatinaProtocol
import PatinaSimScenario

/// The services of a scenario: it runs each host's registry and catalog, carries out the faults that change services, and calls the checks.
final class ServiceCluster: @unchecked Sendable {
    private let hosts: [SimulatedHost]
    let machines: [HostServices]
    private let clock: VirtualClock
    private let history: FaultHistory
    private let subscribers: SubscriberPool
    private let checker: ServiceChecker
    private let watchers: [ServiceWatcher]
    private let names: [String]
    /// Called after every update of a host's catalog.
    var catalogueChanged: (SimulatedHost) -> Void = { _ in }

    init(
        _ findings: AgentFindings, hosts: [SimulatedHost], faults: FaultPlan, _ subscribers: SubscriberPool, mayDiffer: Bool,
        workloadServices: [String]
    ) {
        (self.hosts, history, self.subscribers, clock) = (hosts, findings.history, subscribers, findings.clock)
        machines = hosts.map { _ in HostServices(clock: findings.clock) }
        let containers = faults.occurrences.compactMap { $0.action as? ContainerAction }
        for machine in machines where !containers.isEmpty { machine.engine = SimulatedEngine(clock: findings.clock) }
        let registered = faults.occurrences.flatMap { ($0.action as? ServiceAction)?.services ?? [] }
        names = Set(registered + containers.flatMap(\.services) + workloadServices).sorted()
        checker = ServiceChecker(findings, hosts: hosts, services: machines, mayDiffer: mayDiffer)
        let indexes = ForeignIndexes(mutant: hosts.first?.settings.machine.mutant?.ofHost)
        watchers = names.map { ServiceWatcher(of: $0, findings, indexes: indexes) }
    }

    // MARK: Processes

    /// Call when a host has a new process, before its node starts.
    func attach(to host: SimulatedHost) {
        guard let process = host.process else { return }
        let index = host.index
        process.agent?.services = ServiceProcess(of: process, at: host, machines[index], clock: clock) { [unowned self] in
            subscribers.scheduleTurn(at: hosts[index])
        } changed: { [unowned self] in
            guard let services = hosts[index].services, services.controller.isRunning else { return }
            // A wrong answer may last for less than a second.
            if !services.isStopping { checker.check(services.catalogue, of: hosts[index], services: names, isSample: false) }
            catalogueChanged(hosts[index])
        }
    }

    func databaseReplaced(at host: SimulatedHost, by fault: DiskFault) {
        let keepsFiles = if case .restoreBackup(let reservation) = fault { reservation != .lost } else { false }
        machines[host.index].databaseReplaced(losingFiles: !keepsFiles)
    }

    // MARK: Faults

    /// Returns whether the action had an effect.
    func begin(_ action: ServiceAction, at host: SimulatedHost, firing: Int) -> Bool {
        let instances = action.services.map(machines[host.index].instance)
        switch action.change {
        case .register, .random: return request(action.change, of: action.services, at: host)
        case .deregister, .drain:
            // Only an instance that a client has registered has checks. A container's has another ID.
            let hasTarget = instances.contains { !$0.checks.isEmpty }
            return request(action.change, of: action.services, at: host) && hasTarget
        case .fail(let hangs):
            for instance in instances { instance.failures.append((firing, hangs)) }
            return effectiveFailures(at: host).contains(firing)
        }
    }

    /// The firings that are making a backend fail, while a running agent has a check for it.
    func effectiveFailures(at host: SimulatedHost) -> [Int] {
        guard host.isUp, host.pausedBy == 0 else { return [] }
        let checked = machines[host.index].instances.filter { $0.isRegistered != false && $0.checks.contains { $0 != .none } }
        return checked.flatMap { $0.failures.compactMap(\.firing) }
    }

    /// Returns whether the host took the request.
    func request(
        _ request: ServiceAction.Change, of services: [String], at host: SimulatedHost, done: ServiceProcess.Completion? = nil
    ) -> Bool {
        let instances = services.map(machines[host.index].instance)
        guard let agent = host.services, agent.takesRequests else { return false }
        switch request {
        case .register(let check): for instance in instances { agent.register(instance, with: check, done: done) }
        case .deregister: for instance in instances { agent.deregister(instance, done: done) }
        case .drain: for instance in instances { agent.drain(instance, true) }
        case .random(let seed):
            var random = Random(seed: seed).fork("node", UInt64(host.index))
            if let instance = random.element(of: instances) { change(instance, at: agent, &random) }
        case .fail: break
        }
        return true
    }

    func end(_ action: ServiceAction, at host: SimulatedHost, firing: Int) {
        for instance in action.services.map(machines[host.index].instance) {
            instance.failures.removeAll { $0.firing == firing }
            if case .drain = action.change, let agent = host.services, agent.takesRequests { agent.drain(instance, false) }
        }
    }

    /// Takes a step of a deployment. Most instances end up healthy, and a drained one is usually deregistered.
    private func change(_ instance: SimulatedInstance, at agent: ServiceProcess, _ random: inout Random) {
        let check = [ServiceAction.Check.tcp, .tcp, .ttl, .none][random.below(4)]
        guard instance.isRegistered == true else { return agent.register(instance, with: check) }
        let isFailing = instance.failures.contains { $0.firing == nil }
        switch random.below(8) {
        case 0..<3 where instance.isDrained == true || isFailing: agent.deregister(instance)
        case 0..<6 where instance.isDrained != false: agent.drain(instance, false)
        case _ where isFailing: instance.failures.removeAll { $0.firing == nil }
        case 0: agent.drain(instance, true)
        case 1, 2: instance.failures.append((nil, random.below(3) == 0))
        case 3: agent.deregister(instance)
        case 4: agent.register(instance, with: check)
        default: agent.describeHost()
        }
    }

    // MARK: Checks

    /// Returns for each host a service for which it gives an error, if there is one.
    func checkPeriodically() -> [String?] {
        for machine in machines { machine.engine?.advance() }
        for (host, machine) in zip(hosts, machines) where machine.lacksOwnRows && host.isReady {
            let running = hosts.filter { $0.isUp && !$0.isRemoved }
            machine.lacksOwnRows = !running.allSatisfy { history.isPast(max($0.upSince, history.inTouchSince(host, $0))) }
        }
        let catalogues = hosts.map { host in host.services.flatMap { $0.takesRequests && !host.isStalled ? $0.catalogue : nil } }
        defer { for watcher in watchers { watcher.step(among: catalogues) } }
        return zip(hosts, catalogues).map { host, catalogue in
            catalogue.flatMap { checker.check($0, of: host, services: names, isSample: true) }
        }
    }
}

extension SimulatedHost {
    /// Nil unless a process is running, and the scenario has services.
    var services: ServiceProcess? { process?.agent?.services }
}
