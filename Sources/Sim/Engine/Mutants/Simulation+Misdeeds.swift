import PatinaProtocol
import PatinaSimDisk
import PatinaStore

extension Mutant {
    /// It is a setting of a node or a store, which no process loses while it runs.
    package var isBuiltIn: Bool {
        switch self {
        case .tieBreakReversed, .tombstonesHasty, .confirmedEarly, .chunkBoundIgnored, .byteBoundIgnored, .suspicionNeverRefuted,
            .incarnationNotRaised, .suspicionNotWaited, .staleTimerObeyed, .rumourBelieved:
            true
        default: false
        }
    }

    /// One that does nothing where this one is shown. With no mutant at all transactions share commits, so that every run is another one.
    package var bystander: Mutant { rawValue.hasPrefix("twin") ? .backfillSent : .twinStays }
}

/// What it takes to tell whether a mutant did anything in one event.
extension Simulation {
    /// From now on the cluster is without its mistake, unless that is built in.
    package func cure() {
        mutant = mutant?.bystander
        for host in hosts { host.process?.followed?.subscriptions.mutant = nil }
    }

    /// Equal for two runs that have come to the same point: what has happened, what will, and what nodes believe and stores hold.
    package var stateDigest: Fingerprint {
        var hasher = Fingerprint.Hasher()
        func add(_ value: some Any) { hasher.combine(Array("\(value)".utf8)) }
        add(trace.digest)
        add(referee.metrics.transactionsAcknowledged)
        var coming = heap
        while let entry = coming.pop() { add(entry) }
        for host in hosts {
            add((host.identity, host.members, host.status, host.ledger?.fingerprint, host.heldBack.count, host.waiting.count))
            add(try? contentDigest(at: host))
            _ = host.disk?.copy().mapValues { add($0.count) }
        }
        add(referee.checks.settled)
        return hasher.finish()
    }
}
