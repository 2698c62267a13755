import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// The lasting part of `confirmed-is-held`: a node keeps what it has confirmed through crashes and power losses, so that the write survives
/// the loss of its origin. `no-acked-write-lost` then requires it of all other nodes, even if the origin is removed.
final class ConfirmationChecker {
    private struct Promises {
        /// The host's `writer`, which changes when a fault destroys its data.
        let writer: Int
        var versions = SortedDictionary<ActorID, IntervalSet>()
        /// Versions that lost every conflict. A store may forget them in a crash, which loses no value.
        var forgettable = VersionLedger()
    }

    private let hosts: [SimulatedHost]
    private let clock: VirtualClock
    private let referee: Referee
    private var promises: [Promises]

    /// Returns nil unless the scenario has the check.
    init?(hosts: [SimulatedHost], clock: VirtualClock, referee: Referee) {
        guard referee.checks.watches(.confirmedIsHeld) else { return nil }
        (self.hosts, self.clock, self.referee) = (hosts, clock, referee)
        promises = hosts.map { Promises(writer: $0.writer) }
    }

    func observe(_ notice: Notice, at origin: SimulatedHost, in cluster: some ClusterView) {
        guard case .confirmed(_, let confirmation) = notice, confirmation.version > 0 else { return }
        for actor in confirmation.holders {
            guard !cluster.isShared(actor), let index = cluster.node(of: actor), hosts[index].identity == actor else { continue }
            // The confirmation may have been sent before the disk lost data.
            guard !hosts[index].hasLostData || hosts[index].ledger?.isComplete(origin.identity, confirmation.version) == true else {
                continue
            }
            renew(hosts[index])
            promises[index].versions.update(origin.identity, initial: IntervalSet()) { $0.insert(confirmation.version) }
        }
    }

    func processEnds(at host: SimulatedHost) {
        guard let store = host.process?.store else { return }
        renew(host)
        for actor in store.ledger.actors {
            for range in store.ledger[actor]?.complete.subtracting(store.durableVersions(of: actor)).ranges ?? [] {
                promises[host.index].forgettable.apply(.completed(actor, versions: range))
            }
        }
    }

    /// Checks a new process before sync can fetch the versions again.
    func checkStart(of host: SimulatedHost) {
        guard let ledger = host.process?.store?.ledger, !host.isDamaged else { return }
        renew(host)
        for (actor, versions) in promises[host.index].versions {
            let lost = versions.subtracting(ledger[actor]?.complete ?? IntervalSet())
                .subtracting(promises[host.index].forgettable[actor]?.complete ?? IntervalSet())
            guard !lost.isEmpty else { continue }
            return referee.checks.violated(
                .confirmedIsHeld, at: clock.now, "node:\(host.index) confirmed versions \(lost) of \(actor), but starts without them")
        }
    }

    private func renew(_ host: SimulatedHost) {
        if promises[host.index].writer != host.writer { promises[host.index] = Promises(writer: host.writer) }
    }
}
