import PatinaProtocol
import PatinaSimEngine
import PatinaStore

/// Checks that a node's state survives restarts, and that a node resolves clones of itself.
struct LifecycleObligations {
    /// The last observed state of a process.
    private struct Seen {
        let processRun: HostProcess
        let identity: ActorID
        /// The generation at start, as far as the store recorded it. A generation raised for a region change is not persisted immediately.
        let generation: UInt64
        /// The latest version that the node itself wrote.
        var head: UInt64 = 0
        /// The step that ended it.
        var end: Int?
        /// Set if it gave up its identity: the last version from before the clone, and its new identity.
        var parted: (floor: UInt64, heir: ActorID)?
        /// The start times of the clones that it has begun to resolve.
        var copies: [UInt64] = []
    }

    private var seen: [Int: Seen] = [:]

    /// Called after a step. A violation may only become visible at the next start, and is then attributed to the step that ended the
    /// process.
    mutating func violation(after pending: SimulatorEvent, at step: Int, in simulation: Simulation) -> LivenessViolation? {
        if case .resolvesClone(let node, let processRun, let resolution) = pending, resolution.step == .giveUpIdentity,
            seen[node]?.processRun.number == processRun
        {
            let host = simulation.hosts[node]
            if host.identity != seen[node]?.identity {
                seen[node]?.parted = (resolution.floor, host.identity)
            } else if host.isUp, !host.isStalled, !simulation.awaitsCloneResolution(of: host, from: resolution.copy) {
                return LivenessViolation(step: step, words: "node:\(node) should have given up its identity to its clone, but kept it")
            }
        }
        let hosts = simulation.node(at: pending).map { [simulation.hosts[$0]] } ?? simulation.hosts
        for host in hosts {
            if let violation = follow(host, at: step) { return violation }
            if let words = unresolvedClone(at: host, in: simulation) { return LivenessViolation(step: step, words: words) }
        }
        return nil
    }

    private mutating func follow(_ host: SimulatedHost, at step: Int) -> LivenessViolation? {
        if var last = seen[host.index], last.end == nil, !host.isUp || last.processRun != HostProcess(host) {
            last.end = step
            seen[host.index] = last
        }
        guard let ledger = host.ledger, let generation = host.process?.node.configuration.generation else { return nil }
        let last = seen[host.index]
        if last?.processRun != HostProcess(host) {
            seen[host.index] = Seen(
                processRun: HostProcess(host), identity: host.identity, generation: min(generation, host.generation ?? .max))
        }
        seen[host.index]?.head = ledger.head(of: host.identity)
        guard let last, let end = last.end else { return nil }
        // If another fault has replaced the disk meanwhile, the node has a different identity than planned.
        if let (floor, heir) = last.parted, host.identity == heir, !host.hasFailingDisk, ledger.head(of: last.identity) > floor {
            return LivenessViolation(
                step: end, words: "node:\(host.index) gave up its identity, but left its writes since the clone under the old identity")
        }
        guard !host.hasLostData, host.identity == last.identity else { return nil }
        if ledger.head(of: host.identity) < last.head {
            let lost = "its committed version \(last.head) was missing at the next start"
            return LivenessViolation(step: end, words: "the process of node:\(host.index) ended, and \(lost)")
        }
        guard generation <= last.generation else { return nil }
        return LivenessViolation(
            step: step, words: "node:\(host.index) started with generation \(generation), which its previous process had used")
    }

    private mutating func unresolvedClone(at host: SimulatedHost, in simulation: Simulation) -> String? {
        guard host.isUp, let parted = seen[host.index]?.copies else { return nil }
        let known = (host.process?.node.copies ?? []).map(\.startedAt) + [host.process?.node.twin?.life.startedAt].compactMap(\.self)
        for copy in known where !parted.contains(copy) {
            guard simulation.awaitsCloneResolution(of: host, from: copy) else {
                return "node:\(host.index) learned that its database was cloned, but did not start clone resolution"
            }
            seen[host.index]?.copies.append(copy)
        }
        return nil
    }
}

extension Simulation {
    fileprivate func awaitsCloneResolution(of host: SimulatedHost, from copy: UInt64) -> Bool {
        awaits { if case .resolvesClone(host.index, host.processID, let resolution) = $0 { resolution.copy == copy } else { false } }
    }
}
