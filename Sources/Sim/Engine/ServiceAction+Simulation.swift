import PatinaSimScenario

extension ServiceCluster {
    static func install(in simulation: Simulation) {
        guard let agents = simulation.agents else { return }
        agents.services = ServiceCluster(
            agents.findings, hosts: simulation.hosts, faults: simulation.faults, simulation.subscribers,
            mayDiffer: simulation.scenario.hasAbsence(beyond: .tombstones), workloadServices: simulation.scenario.workloadServices)
        agents.services?.catalogueChanged = { [rules = simulation.sqlRunner] in rules?.askRules(changed: $0) }
    }
}

extension Simulation {
    /// An instance may be registered, or its agent may start, after its backend has begun to fail.
    func markBackendFailures(at host: SimulatedHost) {
        for firing in agents?.services?.effectiveFailures(at: host) ?? [] { faultEffects.mark(firing) }
    }
}

extension ServiceAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for host in nodes.map({ simulation.hosts[$0] }) {
            if simulation.agents?.services?.begin(self, at: host, firing: firing) == true { simulation.faultEffects.mark(firing) }
            if let process = host.process { simulation.performOutputs(of: process, at: host) }
        }
    }

    package func end(in simulation: Simulation, firing: Int) {
        for host in nodes.map({ simulation.hosts[$0] }) {
            simulation.markBackendFailures(at: host)
            simulation.agents?.services?.end(self, at: host, firing: firing)
            if let process = host.process { simulation.performOutputs(of: process, at: host) }
        }
    }
}
