import PatinaHost
import PatinaProtocol

/// Checks that a host does not claim to know what it cannot know yet.
///
/// - A host that becomes ready has every version that all other hosts had when its process started. The exceptions are those of the manual:
///   a host without bootstrap addresses, one with `availability.strict = false`, one with a paused table, and one that refuses
///   versions and says so.
/// - A new or restored host that lacks such versions runs no workload's write until it has caught up, or has waited for its peers.
/// - A host that has lost all of at least two peers within the isolation window doubts that they have failed.
/// - A host that joins a cluster accepts no DDL before it has caught up for the first time.
final class AvailabilityChecker {
    private struct Watch {
        /// Nil if nothing is required of the process any more.
        var required: [(actor: ActorID, versions: IntervalSet)]?
        var isIsolated = false
        /// The process started from a new or restored database, and has not caught up yet.
        var lacksPast = false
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
        watches[host.index] = Watch()
        watches[host.index].lacksPast = [.never, .restored].contains(host.process?.core.controllers?.readiness.mark)
        let others = hosts.filter { $0 !== host }.map { $0.ledger ?? $0.lastLedger ?? VersionLedger() }
        guard !host.isFirst, host.settings.availability.isStrict, let first = others.first else { return }
        watches[host.index].required = first.actors.map { actor in
            (actor, others.reduce(IntervalSet(0 ... .max)) { $0.intersection($1[actor]?.complete ?? IntervalSet()) })
        }
    }

    /// A host has lost versions, and may be the only one that a starting host meets.
    func dataLost(at host: SimulatedHost) {
        host.lastLedger = nil
        for index in watches.indices { watches[index].required = nil }
    }

    /// A database that has synced has got a new actor ID.
    func inherits(_ actor: ActorID, from former: ActorID) { if synced.contains(former) { synced.insert(actor) } }

    func caughtUp(_ host: SimulatedHost) {
        synced.insert(host.identity)
        watches[host.index].lacksPast = false
    }

    func beginsWriting(at host: SimulatedHost) {
        guard watches[host.index].lacksPast, let required = watches[host.index].required,
            findings.clock.now - host.upSince < min(host.settings.availability.writeDelay, WriteDelay.aloneTimeout),
            host.process?.store?.waitingVersions == 0, let missing = missing(of: required, at: host)
        else { return }
        findings.violated(.firstWrites, "node:\(host.index) writes without \(missing), which all others had")
    }

    private func missing(of required: [(actor: ActorID, versions: IntervalSet)], at host: SimulatedHost) -> String? {
        guard let ledger = host.ledger, host.process?.store?.isPausing == false, host.process?.node.refusedWrites.isEmpty == true else {
            return nil
        }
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

    func published(_ availability: Availability, by host: SimulatedHost) {
        if availability.isIsolated, !watches[host.index].isIsolated { findings.outcome.isolations += 1 }
        watches[host.index].isIsolated = availability.isIsolated
        guard availability.isReady, let required = watches[host.index].required.take() else { return }
        findings.outcome.readyProcesses += 1
        guard let missing = missing(of: required, at: host) else { return }
        findings.violated(.readiness, "node:\(host.index) is ready without \(missing), which all others had")
    }

    func checkIsolation(of host: SimulatedHost) {
        guard let process = host.process, let availability = process.core.controllers?.availability.current else { return }
        let (settings, now, members) = (host.settings.availability, findings.clock.now, process.node.members)
        let lost = watches[host.index].losses.filter { loss in
            now - loss.at < settings.isolationWindow
                && members.contains { $0.record.actor == loss.actor && $0.state == .down && !$0.attributes.isEphemeral }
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
