import PatinaProtocol
import PatinaSimScenario

/// Applies a `FaultAction` to a simulated cluster. Every action of a fault kind that supports the simulator must conform.
package protocol SimulatedFault: FaultAction {
    /// Starts the fault. `strike` is the index of this firing in the run's `FaultPlan`.
    func begin(in simulation: Simulation, strike: Int)
    /// Ends the fault. For an instantaneous fault it is called at the same time as `begin`.
    func end(in simulation: Simulation, strike: Int)
}

extension SimulatedFault {
    package func end(in simulation: Simulation, strike: Int) {}
}

extension FaultAction {
    /// The simulator's implementation of this action.
    package var simulated: any SimulatedFault {
        guard let simulated = self as? any SimulatedFault else { preconditionFailure("the simulator does not implement \(self)") }
        return simulated
    }
}

extension ClockAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        for (node, by) in steps { simulation.hosts[node].wall.step(by: by) }
        simulation.strikes.mark(strike)
    }

    package func end(in simulation: Simulation, strike: Int) {
        guard isReverted else { return }
        for (node, by) in steps { simulation.hosts[node].wall.step(by: .zero - by) }
    }
}

extension DriftAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        for node in nodes { simulation.hosts[node].wall.drift(by: partsPerMillion, strike: strike) }
        simulation.strikes.mark(strike)
    }

    package func end(in simulation: Simulation, strike: Int) {
        for node in nodes { simulation.hosts[node].wall.endDrift(strike: strike) }
    }
}

extension DiskAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) { simulation.diskFaultStarts(self, strike) }

    package func end(in simulation: Simulation, strike: Int) { simulation.diskFaultEnds(self, strike) }
}

extension BackupAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        simulation.backups[mark] = [:]
        for node in nodes {
            let copy = simulation.hosts[node].disk.map { DiskCopy(files: $0.copy(), schema: simulation.losses.databases[node]) }
            simulation.backups[mark]?[node] = copy
        }
    }
}

extension LinkAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) { simulation.transport.network.disturb(disturbance, strike: strike) }

    package func end(in simulation: Simulation, strike: Int) {
        simulation.transport.network.calm(strike: strike, at: simulation.clock.now)
        if case .clog = disturbance.change { simulation.referee.catchUpBegins(in: simulation) }
    }
}

extension PartitionAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) { simulation.transport.network.cut(partition, occurrence: strike) }

    package func end(in simulation: Simulation, strike: Int) {
        simulation.transport.network.heal(occurrence: strike, at: simulation.clock.now)
        simulation.referee.catchUpBegins(in: simulation)
    }
}

extension CrashAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        for node in nodes {
            simulation.hold(simulation.hosts[node], by: strike)
            simulation.hosts[node].heldDownBy += 1
            simulation.crash(simulation.hosts[node])
        }
    }

    package func end(in simulation: Simulation, strike: Int) {
        for node in nodes {
            simulation.hosts[node].heldDownBy -= 1
            simulation.release(simulation.hosts[node], from: strike)
            simulation.start(simulation.hosts[node])
        }
    }
}

extension LeaveAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        for node in nodes where simulation.hosts[node].isUp {
            simulation.strikes.mark(strike)
            simulation.deliver(.commanded(.leave), to: simulation.hosts[node])
        }
    }
}

extension PauseAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        for node in nodes {
            simulation.hold(simulation.hosts[node], by: strike)
            simulation.pause(simulation.hosts[node])
        }
    }

    package func end(in simulation: Simulation, strike: Int) {
        for node in nodes {
            simulation.release(simulation.hosts[node], from: strike)
            simulation.resume(simulation.hosts[node])
        }
        simulation.referee.catchUpBegins(in: simulation)
    }
}

extension SlowAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        for node in nodes {
            if simulation.hosts[node].isUp { simulation.strikes.mark(strike) }
            simulation.hosts[node].slowers.append(strike)
            simulation.slowDown(simulation.hosts[node], by: eventCost)
        }
    }

    package func end(in simulation: Simulation, strike: Int) {
        for node in nodes {
            simulation.hosts[node].slowers.removeAll { $0 == strike }
            simulation.speedUp(simulation.hosts[node], by: eventCost)
        }
    }
}

extension ResetAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        for node in nodes {
            for connection in simulation.hosts[node].connections where simulation.transport.connections[connection].isEstablished {
                if simulation.hosts[node].isUp { simulation.strikes.mark(strike) }
                simulation.transport.lose(connection, initiator: nil)
            }
        }
    }
}

extension CertificateAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        ResetAction(nodes: nodes).begin(in: simulation, strike: strike)
        simulation.transport.network.cut(partition, occurrence: strike)
    }

    package func end(in simulation: Simulation, strike: Int) {
        simulation.transport.network.heal(occurrence: strike, at: simulation.clock.now)
        simulation.referee.catchUpBegins(in: simulation)
    }
}

extension SchemaAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        for node in nodes { simulation.changeSchema(of: simulation.hosts[node], to: change) }
        simulation.strikes.mark(strike)
    }
}

extension UpgradeAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        for node in nodes { simulation.wires.change(simulation.hosts[node], to: wire) }
        simulation.strikes.mark(strike)
    }
}

extension ClientAwayAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        if simulation.subscribers.hasClients(at: nodes) { simulation.strikes.mark(strike) }
        simulation.subscribers.clientsLeave(nodes)
    }
    package func end(in simulation: Simulation, strike: Int) {
        simulation.subscribers.clientsReturn(nodes)
        for node in nodes { simulation.scheduleTurn(at: simulation.hosts[node]) }
    }
}

extension ClientSlowAction: SimulatedFault {
    package func begin(in simulation: Simulation, strike: Int) {
        if simulation.subscribers.hasClients(at: nodes) { simulation.strikes.mark(strike) }
        simulation.subscribers.clientsStall(nodes)
    }
    package func end(in simulation: Simulation, strike: Int) {
        simulation.subscribers.clientsGoOn(nodes) { simulation.scheduleTurn(at: $0) }
    }
}
