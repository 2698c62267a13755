import PatinaProtocol
import PatinaSimEngine
import PatinaSimScenario

/// Tells whether a mutant (an injected bug) changed the behaviour at a given step. This is the ground truth for measuring `patina sim why`,
/// which must not use it.
package struct MutantGroundTruth {
    private let scenario: Scenario
    private let seed: UInt64
    private let mutant: Mutant

    package init(scenario: Scenario, seed: UInt64, mutant: Mutant) { (self.scenario, self.seed, self.mutant) = (scenario, seed, mutant) }

    /// True if a correct cluster in the same state would have behaved differently in this step.
    ///
    /// A built-in mutant cannot be disabled during a run. For those, a step counts if it is the first that differs from the correct run, if
    /// it takes a queue over its limit, or if a node declares a running, reachable member down.
    package func happened(at step: Int) -> Bool {
        guard step > 0 else { return false }
        let wrong = Simulation(scenario: scenario, seed: seed, mutant: mutant)
        let sound = Simulation(scenario: scenario, seed: seed, mutant: mutant.isBuiltIn ? mutant.inertMutant : mutant)
        for simulation in [wrong, sound] { simulation.advance(steps: step - 1) }
        if !mutant.isBuiltIn { sound.cure() }
        let (wasSame, before) = (wrong.stateDigest == sound.stateDigest, symptoms(in: wrong))
        guard let pending = wrong.nextEvent() else { return false }
        // The end of a fault makes members reachable, which is not the action of a node.
        let isOfNode = wrong.node(at: pending) != nil
        wrong.process(pending)
        sound.advance(steps: 1)
        return wasSame && wrong.stateDigest != sound.stateDigest || isOfNode && symptoms(in: wrong) > before
    }

    private func symptoms(in simulation: Simulation) -> Int {
        simulation.hosts.reduce(0) { count, host in
            switch mutant {
            case .chunkBoundIgnored: count + max(0, (host.status?.pendingChunks ?? 0) - host.limits.pendingChunks)
            case .byteBoundIgnored: count + max(0, (host.status?.pendingBytes ?? 0) - host.limits.pendingBytes)
            case .suspicionNotWaited, .staleTimerObeyed, .rumourBelieved:
                count
                    + host.members.count { member in
                        guard member.state == .down, let other = simulation.hostOf[member.record.actor] else { return false }
                        return simulation.hosts[other].isUp && !simulation.transport.network.isCut(from: host.index, to: other)
                    }
            default: count
            }
        }
    }
}
