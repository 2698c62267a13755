import PatinaDiscovery
import PatinaHost
import PatinaProtocol
import PatinaSimScenario

/// The services of a scenario: it runs each host's registry and catalog, carries out the faults that change services, and calls the checks.
final class ServiceCluster: @unchecked Sendable {
    private let hosts: [SimulatedHost]
    let machines: [HostServices]
    private let clock: VirtualClock
    private let transport: SimulatedTransport
    private let subscribers: SubscriberPool
    private let checker: ServiceChecker
    private let watchers: [ServiceWatcher]
    private let names: [String]
    /// The hosts whose database was replaced while they were down.
    private var replaced: [Int] = []
    /// Called after every update of a host's catalog.
    var catalogueChanged: (SimulatedHost) -> Void = { _ in }

    init(
        _ findings: AgentFindings, hosts: [SimulatedHost], faults: FaultPlan, _ transport: SimulatedTransport,
        _ subscribers: SubscriberPool, mayDiffer: Bool, workloadServices: [String]
    ) {
        (self.hosts, self.transport, self.subscribers, clock) = (hosts, transport, subscribers, findings.clock)
        machines = hosts.map { _ in HostServices(clock: findings.clock) }
        let containers = faults.occurrences.compactMap { $0.action as? ContainerAction }
        for machine in machines where !containers.isEmpty { machine.engine = SimulatedEngine(clock: findings.clock) }
        let registered = faults.occurrences.flatMap { ($0.action as? ServiceAction)?.services ?? [] }
        names = Set(registered + containers.flatMap(\.services) + workloadServices).sorted()
        checker = ServiceChecker(findings, hosts: hosts, services: machines, mayDiffer: mayDiffer)
        let indexes = ForeignIndexes(mutant: hosts.first?.settings.machine.mutant?.ofHost)
        watchers = names.map { ServiceWatcher(of: $0, findings, indexes: indexes) }
    }

    private func sample() { checker.disturbances.sample(hosts, transport.network, now: clock.now) }

    // MARK: Processes

    /// Call when a host has a new process, before its node starts.
    func attach(to host: SimulatedHost) {
        guard let process = host.process else { return }
        let index = host.index
        checker.disturbances.hosts[index].starts = [checker.disturbances.hosts[index].starts[1], clock.now]
        if checker.disturbances.hosts[index].isLeaving {
            (checker.disturbances.hosts[index].isLeaving, checker.disturbances.hosts[index].awayAt) = (false, clock.now)
        } else {
            checker.disturbances.hosts[index].crashedAt = clock.now
        }
        process.agent?.services = ServiceProcess(of: process, at: host, machines[index], clock: clock) { [unowned self] in
            subscribers.scheduleTurn(at: hosts[index])
        } changed: { [unowned self] in
            guard let services = hosts[index].services, services.controller.isRunning else { return }
            // A wrong answer may last for less than a second.
            if !services.isStopping { checker.check(services.catalogue, of: hosts[index], services: names) }
            catalogueChanged(hosts[index])
        }
        sample()
    }

    func leaves(_ host: SimulatedHost) {
        host.services?.stop()
        guard !checker.disturbances.hosts[host.index].isLeaving else { return }
        (checker.disturbances.hosts[host.index].isLeaving, checker.disturbances.hosts[host.index].leftAt) = (true, clock.now)
        checker.disturbances.hosts[host.index].wasRecoveringAt = checker.disturbances.hosts[host.index].recoveringAt
        sample()
    }

    func processEnds(at host: SimulatedHost) {
        sample()
        if !checker.disturbances.hosts[host.index].isLeaving { checker.disturbances.hosts[host.index].crashedAt = clock.now }
        host.services?.end()
    }

    func databaseReplaced(at host: SimulatedHost, by fault: DiskFault) {
        let keepsFiles = if case .restoreBackup(let reservation) = fault { reservation != .lost } else { false }
        machines[host.index].databaseReplaced(losingFiles: !keepsFiles)
        replaced.append(host.index)
    }

    // MARK: Faults

    /// Call before any fault starts or ends.
    func note(_ action: any FaultAction, isStart: Bool) {
        guard !(action is ServiceAction || action is ContainerAction || action is CommandAction) else { return }
        sample()
        checker.disturbances.note(action, isStart: isStart, now: clock.now)
    }

    /// Returns whether the action had an effect.
    func begin(_ action: ServiceAction, at host: SimulatedHost, firing: Int) -> Bool {
        guard case .fail(let hangs) = action.change else { return request(action.change, of: action.services, at: host) }
        for instance in action.services.map(machines[host.index].instance) { instance.failures.append((firing, hangs)) }
        return true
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

    func checkPeriodically() {
        for machine in machines { machine.engine?.advance() }
        for index in replaced { checker.disturbances.hosts[index].troubledAt = clock.now }
        replaced.removeAll { hosts[$0].isUp }
        sample()
        for (host, machine) in zip(hosts, machines) where machine.lacksOwnRows {
            machine.lacksOwnRows = !host.isUp || !checker.disturbances.isSettled(host.index, now: clock.now)
            machine.lackedOwnRowsAt = clock.now
        }
        let catalogues = hosts.map { host in host.services.flatMap { $0.takesRequests && !host.isStalled ? $0.catalogue : nil } }
        for case (let host, let catalogue?) in zip(hosts, catalogues) { checker.check(catalogue, of: host, services: names) }
        for watcher in watchers { watcher.step(among: catalogues) }
    }
}

extension SimulatedHost {
    /// Nil unless a process is running, and the scenario has services.
    var services: ServiceProcess? { process?.agent?.services }
}
