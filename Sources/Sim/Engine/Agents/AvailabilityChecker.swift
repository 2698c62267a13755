import PatinaHost
import PatinaProtocol
import PatinaSimMeasures

/// Checks that a host does not claim to know what it cannot know yet.
///
/// - A host that becomes ready has every version that all other hosts had when its process started. The exceptions are those of the manual:
///   a host without bootstrap addresses, one with `availability.strict = false`, and transactions that are paused or refused.
/// - A host runs no workload's write until it has such versions, or has waited for its peers.
/// - A host that has lost all of at least two peers within the isolation window doubts that they have failed.
/// - A host that joins a cluster accepts no DDL before it has caught up for the first time.
final class AvailabilityChecker {
    private struct Watch {
        /// Nil if nothing is required of the process any more.
        var required: [(actor: ActorID, versions: IntervalSet)]?
        var isIsolated = false
        /// The members that the process has declared down and not seen again.
        var losses: [(actor: ActorID, at: Instant)] = []
    }

    private let findings: AgentFindings
    private let hosts: [SimulatedHost]
    private var watches: [Watch]
    /// The actors that have caught up at some time. Never iterated.
    private var synced: Set<ActorID> = []

    init(_ findings: AgentFindings, hosts: [SimulatedHost]) {
        (self.findings, self.hosts) = (findings, hosts)
        watches = hosts.map { _ in Watch() }
    }

    func started(_ host: SimulatedHost) {
        // A host that has lost versions may be the only one that another starting host meets.
        for index in watches.indices {
            watches[index].required = watches[index].required?.map { ($0, $1.intersection(host.ledger?[$0]?.complete ?? IntervalSet())) }
        }
        watches[host.index] = Watch()
        let others = hosts.filter { $0 !== host }.map { $0.ledger ?? $0.lastLedger ?? VersionLedger() }
        // A clog also delivers the digests that were sent to an earlier process, which QUIC would drop.
        let isClogged = findings.history.latest(\.cloggedAt) == findings.clock.now
        guard !host.isFirst, host.settings.availability.isStrict, !isClogged, let first = others.first else {
            if !others.isEmpty, host.processID > 1 { findings.count(.readiness, isInForce: false) }
            return
        }
        watches[host.index].required = first.actors.map { actor in
            (actor, others.reduce(IntervalSet(0 ... .max)) { $0.intersection($1[actor]?.complete ?? IntervalSet()) })
        }
    }

    /// A database that has synced has got a new actor ID.
    func inherits(_ actor: ActorID, from former: ActorID) { if synced.contains(former) { synced.insert(actor) } }

    func caughtUp(_ host: SimulatedHost) { synced.insert(host.identity) }

    func beginsWriting(at host: SimulatedHost) {
        guard let required = watches[host.index].required else { return }
        let isEarly = findings.clock.now - host.upSince < min(host.settings.availability.writeDelay, WriteDelay.aloneTimeout)
        let heldAt = max(pausedAt(host), findings.history[host].rolloutAt)
        guard findings.count(.firstWrites, isInForce: isEarly && !mayHoldBack(since: heldAt)),
            let missing = missing(of: required, at: host)
        else {
            return
        }
        findings.violated(.firstWrites, "node:\(host.index) writes without \(missing), which all others had")
    }

    /// A partition may keep the end of a pause from the host.
    private func pausedAt(_ host: SimulatedHost) -> Instant {
        host.process?.store?.isPausing == true ? findings.clock.now : findings.history[host].pausedTableAt
    }

    /// Whether expired tombstones, or a fault that was in force at this time, may keep a host from applying transactions.
    private func mayHoldBack(since time: Instant) -> Bool { !findings.history.isPast(time) || findings.history.hasExpiredTombstones }

    private func missing(of required: [(actor: ActorID, versions: IntervalSet)], at host: SimulatedHost) -> String? {
        guard let ledger = host.ledger else { return nil }
        for (actor, versions) in required {
            var missing = versions.subtracting(ledger[actor]?.complete ?? IntervalSet())
            // A clone renumbers its versions, and a process that ends may forget those that lost every conflict.
            for other in hosts where other !== host {
                missing = missing.intersection((other.ledger ?? other.lastLedger)?[actor]?.complete ?? IntervalSet())
            }
            // Readers miss nothing of a withheld version that is empty.
            if let node = host.process?.node, node.withheldWrites(at: findings.clock.now) == nil {
                missing.remove(node.withheldVersions[actor] ?? IntervalSet())
            }
            if !missing.isEmpty { return "versions \(missing) of \(actor)" }
        }
        return nil
    }

    func observe(_ notice: Notice, at host: SimulatedHost) {
        switch notice {
        case .memberDown(let record): watches[host.index].losses.append((record.actor, findings.clock.now))
        case .memberUp(let record), .memberLeft(let record): watches[host.index].losses.removeAll { $0.actor == record.actor }
        default: break
        }
    }

    func published(_ availability: HostView, by host: SimulatedHost) {
        if availability.isIsolated, !watches[host.index].isIsolated { findings.outcome.isolations += 1 }
        watches[host.index].isIsolated = availability.isIsolated
        guard availability.isReady, let required = watches[host.index].required.take() else { return }
        findings.outcome.readyProcesses += 1
        guard findings.count(.readiness, isInForce: !mayHoldBack(since: pausedAt(host))),
            let missing = missing(of: required, at: host)
        else { return }
        findings.violated(.readiness, "node:\(host.index) is ready without \(missing), which all others had")
    }

    func checkIsolation(of host: SimulatedHost) {
        guard let process = host.process, let availability = process.core.controllers?.view else { return }
        let (settings, now, members) = (host.settings.availability, findings.clock.now, process.node.members)
        let ephemeral = hosts.filter(\.settings.machine.isEphemeral).map(\.address)
        let lost = watches[host.index].losses.filter { loss in
            now - loss.at < settings.isolationWindow
                && members.contains { $0.record.actor == loss.actor && $0.state == .down && !ephemeral.contains($0.record.address) }
        }
        // After these times, a host accepts its losses.
        guard lost.count >= 2, process.node.aliveMembers.count <= 1, now - host.upSince < settings.lastKnownTime + settings.errorTime,
            !availability.doubtsMembers
        else { return }
        findings.violated(.isolation, "node:\(host.index) has lost all of its \(lost.count) peers at once, and takes them for dead")
    }

    func changedSchema(at host: SimulatedHost) {
        guard !host.isFirst, !synced.contains(host.identity) else { return }
        findings.violated(.gate, "node:\(host.index) accepted DDL before it had ever caught up with its cluster")
    }
}
