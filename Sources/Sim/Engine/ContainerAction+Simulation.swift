import PatinaProtocol
import PatinaSimScenario

extension ContainerAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        forEachEngine(in: simulation) { engine, machine, node in
            switch change {
            case .failure(let failure):
                engine.begin(failure, firing: firing)
                // After a restart, the containers have other ports.
                return simulation.markEffect(of: firing, on: simulation.hosts[node], isUndone: failure != .restart)
            case .step(let step):
                let instances = services.map(machine.instance)
                let hasTarget = instances.contains { engine.canPerform(step, on: $0) }
                for instance in instances { engine.perform(step, on: instance, hasProbe: hasProbe) }
                guard hasTarget else { return }
            case .random(let seed):
                var random = Random(seed: seed).fork("node", UInt64(node))
                // Half of the steps make a container healthy.
                guard let service = random.element(of: services), let step = random.element(of: Step.allCases.flatMap { [$0, .start] })
                else { return }
                engine.perform(step, on: machine.instance(of: service), hasProbe: hasProbe)
            }
            simulation.markEffect(of: firing, on: simulation.hosts[node])
        }
    }

    package func end(in simulation: Simulation, firing: Int) {
        forEachEngine(in: simulation) { engine, _, _ in engine.end(firing: firing) }
    }

    private func forEachEngine(in simulation: Simulation, _ body: (SimulatedEngine, HostServices, Int) -> Void) {
        for host in nodes.map({ simulation.hosts[$0] }) {
            guard let machine = simulation.agents?.services?.machines[host.index], let engine = machine.engine else { continue }
            body(engine, machine, host.index)
            if let process = host.process { simulation.performOutputs(of: process, at: host) }
        }
    }
}
