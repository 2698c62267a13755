import PatinaProtocol
import PatinaSimEngine
import PatinaSimScenario

/// Whether a mutant did anything at a step of a run: what `patina sim why` is measured against, and must know nothing of.
package struct MutantMisdeeds {
    private let scenario: Scenario
    private let seed: UInt64
    private let mutant: Mutant

    package init(scenario: Scenario, seed: UInt64, mutant: Mutant) { (self.scenario, self.seed, self.mutant) = (scenario, seed, mutant) }

    /// True when a sound cluster in the same state would have come out of this step otherwise.
    ///
    /// A mistake that is built in cannot be taken out of a run. Of these the first step counts that differs from the sound run, one that
    /// takes a queue beyond its bound, and one in which a node declares a member down that runs and that it can reach.
    package func happened(at step: Int) -> Bool {
        guard step > 0 else { return false }
        let wrong = Simulation(scenario: scenario, seed: seed, mutant: mutant)
        let sound = Simulation(scenario: scenario, seed: seed, mutant: mutant.isBuiltIn ? mutant.inertMutant : mutant)
        for simulation in [wrong, sound] { simulation.advance(steps: step - 1) }
        if !mutant.isBuiltIn { sound.cure() }
        let (wasSame, before) = (wrong.stateDigest == sound.stateDigest, symptoms(in: wrong))
        guard let pending = wrong.nextEvent() else { return false }
        // A fault that ends brings members into reach, which is no deed of a node.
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
