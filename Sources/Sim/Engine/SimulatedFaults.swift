import PatinaProtocol
import PatinaSimScenario

/// Applies a `FaultAction` to a simulated cluster. Every action of a fault kind that supports the simulator must conform.
package protocol SimulatedFault: FaultAction {
    /// Starts the fault. `strike` is the index of this firing in the run's `FaultPlan`.
    func begin(in simulation: Simulation, firing: Int)
    /// Ends the fault. For an instantaneous fault it is called at the same time as `begin`.
    func end(in simulation: Simulation, firing: Int)
}

extension SimulatedFault {
    package func end(in simulation: Simulation, firing: Int) {}
}

extension FaultAction {
    /// The simulator's implementation of this action.
    package var simulated: any SimulatedFault {
        guard let simulated = self as? any SimulatedFault else { preconditionFailure("the simulator does not implement \(self)") }
        return simulated
    }
}

extension ClockAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for (node, by) in steps { simulation.hosts[node].wall.step(by: by) }
        simulation.markEffect(of: firing, on: steps.map(\.node), isUndone: isReverted)
    }

    package func end(in simulation: Simulation, firing: Int) {
        guard isReverted else { return }
        for (node, by) in steps { simulation.hosts[node].wall.step(by: .zero - by) }
    }
}

extension DriftAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for node in nodes { simulation.hosts[node].wall.drift(by: partsPerMillion, firing: firing) }
        simulation.markEffect(of: firing, on: nodes, isUndone: true)
    }

    package func end(in simulation: Simulation, firing: Int) {
        for node in nodes { simulation.hosts[node].wall.endDrift(firing: firing) }
    }
}

extension DiskAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) { simulation.diskFaultStarts(self, firing) }

    package func end(in simulation: Simulation, firing: Int) { simulation.diskFaultEnds(self, firing) }
}

extension BackupAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        simulation.backups[mark] = [:]
        for node in nodes {
            let host = simulation.hosts[node]
            let copy = host.disk.map {
                DiskCopy(
                    files: $0.copy(), schema: simulation.losses.databases[node], identities: host.identityFile.text,
                    credentials: simulation.trust?.snapshot(of: host), subscriptionLog: host.logAnchor?.content)
            }
            simulation.backups[mark]?[node] = copy
        }
    }
}

extension LinkAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) { simulation.transport.network.disturb(disturbance, firing: firing) }

    package func end(in simulation: Simulation, firing: Int) {
        simulation.transport.network.calm(firing: firing, at: simulation.clock.now)
        if case .clog = disturbance.change { simulation.referee.catchUpBegins(in: simulation) }
    }
}

extension PartitionAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) { simulation.transport.network.cut(partition, occurrence: firing) }

    package func end(in simulation: Simulation, firing: Int) {
        simulation.transport.network.heal(occurrence: firing, at: simulation.clock.now)
        simulation.referee.catchUpBegins(in: simulation)
    }
}

extension CrashAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for node in nodes {
            // Killing a paused process counts too, because it would have resumed.
            if simulation.hosts[node].receives { simulation.faultEffects.mark(firing) }
            simulation.hold(simulation.hosts[node], by: firing)
            simulation.hosts[node].heldDownBy += 1
            simulation.crash(simulation.hosts[node])
        }
    }

    package func end(in simulation: Simulation, firing: Int) {
        for node in nodes {
            simulation.hosts[node].heldDownBy -= 1
            simulation.release(simulation.hosts[node], from: firing)
            simulation.start(simulation.hosts[node])
        }
    }
}

extension LeaveAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for node in nodes {
            if simulation.hosts[node].receives { simulation.faultEffects.mark(firing) }
            simulation.whenRunning(simulation.hosts[node], leave)
        }
    }

    private func leave(in simulation: Simulation, at host: SimulatedHost) {
        SimulatedWriter(simulation, host).evict()
        // Ending a transaction can end the process, if its disk fails.
        guard let process = host.process else { return }
        if isFinal { process.isStopping = true }
        host.services?.stop()
        simulation.agents?.history.leaves(host)
        simulation.deliver(input: .command(.handOver(timeout: handover, hasUnlistedHosts: process.core.hasUnlistedHosts)), to: host)
        simulation.agents?.handovers.began(at: host)
    }
}

extension ListenerFailureAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for node in nodes { simulation.hosts[node].listenerFailures += 1 }
        simulation.markEffect(of: firing, on: nodes, isUndone: true)
    }

    package func end(in simulation: Simulation, firing: Int) { for node in nodes { simulation.hosts[node].listenerFailures -= 1 } }
}

extension PauseAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for node in nodes {
            simulation.hold(simulation.hosts[node], by: firing)
            simulation.pause(simulation.hosts[node])
            if simulation.neverEnds(firing) { simulation.hosts[node].isFrozen = true }
        }
    }

    package func end(in simulation: Simulation, firing: Int) {
        for node in nodes {
            simulation.release(simulation.hosts[node], from: firing)
            simulation.resume(simulation.hosts[node])
        }
        simulation.referee.catchUpBegins(in: simulation)
    }
}

extension SlowAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        simulation.markEffect(of: firing, on: nodes, isUndone: true)
        for node in nodes { simulation.slowDown(simulation.hosts[node], by: eventCost) }
    }

    package func end(in simulation: Simulation, firing: Int) {
        for node in nodes { simulation.speedUp(simulation.hosts[node], by: eventCost) }
    }
}

extension ResetAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for node in nodes {
            for connection in simulation.hosts[node].connections where simulation.transport.connections[connection].isEstablished {
                if simulation.hosts[node].receives { simulation.faultEffects.mark(firing) }
                simulation.transport.lose(connection, initiator: nil)
            }
        }
    }
}

extension CertificateAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        ResetAction(nodes: nodes).begin(in: simulation, firing: firing)
        simulation.transport.network.cut(partition, occurrence: firing)
    }

    package func end(in simulation: Simulation, firing: Int) {
        simulation.transport.network.heal(occurrence: firing, at: simulation.clock.now)
        simulation.referee.catchUpBegins(in: simulation)
    }
}

extension SchemaAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for node in nodes {
            simulation.faultEffects.cancelPending(at: node) { simulation.planned($0)?.action is SchemaAction }
            simulation.changeSchema(of: simulation.hosts[node], to: change)
        }
        simulation.markEffect(of: firing, on: nodes)
    }
}

extension UpgradeAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        for node in nodes { simulation.wires.change(simulation.hosts[node], to: wire) }
        simulation.markEffect(of: firing, on: nodes)
    }
}

extension ClientAwayAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        simulation.markEffect(of: firing, on: nodes.filter(simulation.subscribers.hasClients), isUndone: true)
        simulation.subscribers.clientsLeave(nodes)
    }
    package func end(in simulation: Simulation, firing: Int) {
        simulation.subscribers.clientsReturn(nodes)
        for node in nodes { simulation.scheduleTurn(at: simulation.hosts[node]) }
    }
}

extension ClientSlowAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        simulation.markEffect(of: firing, on: nodes.filter(simulation.subscribers.hasClients), isUndone: true)
        simulation.subscribers.clientsStall(nodes)
    }
    package func end(in simulation: Simulation, firing: Int) {
        simulation.subscribers.clientsGoOn(nodes) { simulation.scheduleTurn(at: $0) }
    }
}
