import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

extension SecondClusterAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        let hosts = nodes.map { simulation.hosts[$0] }
        for host in hosts {
            host.secondCluster = (host.identity, hosts.filter { $0 !== host }.map(\.address))
            simulation.markEffect(of: firing, on: host)
        }
    }

    package func end(in simulation: Simulation, firing: Int) {
        if simulation.agents == nil || isUndisturbed(firing, in: simulation) {
            simulation.referee.separation.record(mixture(in: simulation))
        }
        for host in nodes.map({ simulation.hosts[$0] }) {
            host.secondCluster = nil
            simulation.whenRunning(host) { $0.deliver(.bootstrapResolved($1.bootstrap), to: $1) }
        }
        simulation.referee.catchUpBegins(in: simulation)
    }

    /// Other faults can keep the new hosts from agreeing on an identity in time, and the manual then allows the clusters to mix.
    private func isUndisturbed(_ firing: Int, in simulation: Simulation) -> Bool {
        let own = simulation.faults.occurrences[firing]
        return simulation.faults.occurrences.allSatisfy { other in
            other.fault == own.fault || other.action is CommandAction || other.action is ServiceAction || other.action is ContainerAction
                || other.start > simulation.now
                || other.end ?? simulation.now < own.start
        }
    }

    /// Describes a member or a version that has crossed between the clusters. Neither is forgotten soon, so one inspection suffices.
    private func mixture(in simulation: Simulation) -> String? {
        let second = nodes.map { simulation.hosts[$0] }
        // One node is no cluster, and a node that kept its database still belongs to the first.
        guard second.count > 1, second.allSatisfy({ $0.secondCluster?.formerActor != $0.identity }) else { return nil }
        // Contact through a bootstrap list is meant to join the clusters.
        let first = simulation.hosts.filter { !nodes.contains($0.index) }
        guard !first.contains(where: { host in second.contains { host.bootstrap.contains($0.address) } }) else { return nil }
        return crossing(among: simulation.hosts)
    }

    package func crossing(among hosts: [some ObservedNode]) -> String? {
        let actors = nodes.map { hosts[$0].identity }
        for host in hosts {
            let isSecond = nodes.contains(host.index)
            if let other = host.members.first(where: { actors.contains($0.record.actor) != isSecond }) {
                return "node:\(host.index) has a member of the other cluster, at \(other.record.address)"
            }
            if let other = host.ledger?.actors.first(where: { actors.contains($0) != isSecond }) {
                return "node:\(host.index) has versions of \(other), which belongs to the other cluster"
            }
        }
        return nil
    }
}
