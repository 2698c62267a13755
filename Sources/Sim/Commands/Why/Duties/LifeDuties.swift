import PatinaProtocol
import PatinaSimEngine
import PatinaStore

/// What one process of a machine owes the next, and what a node owes a copy of itself.
struct LifeDuties {
    /// A process as it was seen last.
    private struct Seen {
        let life: Life
        let identity: ActorID
        /// With which it began, as far as its store counted that: one that it took for its region is not written down at once.
        let generation: UInt64
        /// The last version of its own.
        var head: UInt64 = 0
        /// The step that ended it.
        var end: Int?
        /// It has given up its identity: the last version from before the copy, and who it is to become.
        var parted: (floor: UInt64, heir: ActorID)?
        /// The copies that it has begun to part from, by when they were started.
        var copies: [UInt64] = []
    }

    private var seen: [Int: Seen] = [:]

    /// After a step. What a process has left undone may show at the next start only, and is laid at the step that ended it.
    mutating func lapse(after pending: SimulatorEvent, at step: Int, in simulation: Simulation) -> Lapse? {
        if case .resolvesClone(let node, let life, let parting) = pending, parting.step == .giveUpIdentity, seen[node]?.life.number == life
        {
            let host = simulation.hosts[node]
            if host.identity != seen[node]?.identity {
                seen[node]?.parted = (parting.floor, host.identity)
            } else if host.isUp, !host.isStalled, !simulation.awaitsParting(of: host, from: parting.copy) {
                return Lapse(step: step, words: "node:\(node) had to leave its identity to a copy of itself, and kept it")
            }
        }
        let hosts = simulation.node(at: pending).map { [simulation.hosts[$0]] } ?? simulation.hosts
        for host in hosts {
            if let lapse = follow(host, at: step) { return lapse }
            if let words = unheededCopy(at: host, in: simulation) { return Lapse(step: step, words: words) }
        }
        return nil
    }

    private mutating func follow(_ host: Host, at step: Int) -> Lapse? {
        if var last = seen[host.index], last.end == nil, !host.isUp || last.life != Life(host) {
            last.end = step
            seen[host.index] = last
        }
        guard let ledger = host.ledger, let generation = host.process?.node.configuration.generation else { return nil }
        let last = seen[host.index]
        if last?.life != Life(host) {
            seen[host.index] = Seen(life: Life(host), identity: host.identity, generation: min(generation, host.generation ?? .max))
        }
        seen[host.index]?.head = ledger.head(of: host.identity)
        guard let last, let end = last.end else { return nil }
        // Where another fault has replaced the disk meanwhile, it is not who it was to become.
        if let (floor, heir) = last.parted, host.identity == heir, !host.hasFailingDisk, ledger.head(of: last.identity) > floor {
            return Lapse(step: end, words: "node:\(host.index) gave up its identity, and left what it had written since the copy under it")
        }
        guard !host.hasLostData, host.identity == last.identity else { return nil }
        if ledger.head(of: host.identity) < last.head {
            let lost = "version \(last.head), which it had committed, was gone at its next start"
            return Lapse(step: end, words: "the process of node:\(host.index) ended, and \(lost)")
        }
        guard generation <= last.generation else { return nil }
        return Lapse(step: step, words: "node:\(host.index) began as generation \(generation), which its last process had used")
    }

    private mutating func unheededCopy(at host: Host, in simulation: Simulation) -> String? {
        guard host.isUp, let parted = seen[host.index]?.copies else { return nil }
        let known = (host.process?.node.copies ?? []).map(\.startedAt) + [host.process?.node.twin?.life.startedAt].compactMap(\.self)
        for copy in known where !parted.contains(copy) {
            guard simulation.awaitsParting(of: host, from: copy) else {
                return "node:\(host.index) learnt that its database has a copy, and did nothing to part from it"
            }
            seen[host.index]?.copies.append(copy)
        }
        return nil
    }
}

extension Simulation {
    fileprivate func awaitsParting(of host: Host, from copy: UInt64) -> Bool {
        awaits { if case .resolvesClone(host.index, host.processID, let parting) = $0 { parting.copy == copy } else { false } }
    }
}
