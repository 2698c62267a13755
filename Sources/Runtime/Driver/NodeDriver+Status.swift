import PatinaIO
import PatinaProtocol

extension NodeDriver.Running {
    func status(lag99: Duration?, counters: NodeCounters) -> RuntimeStatus {
        let members = node.members
        let ledger = node.ledger
        let absent = node.absentVersions
        let configuration = node.configuration
        let actors = absent.actors(beside: ledger).map { actor in
            let entry = ledger[actor] ?? LedgerEntry()
            let needs = absent.missing(entry, of: actor)
            return RuntimeStatus.ActorProgress(
                actor: actor, head: max(entry.head, needs.max ?? 0), needs: needs, partials: Array(entry.partials.keys))
        }
        return RuntimeStatus(
            actor: configuration.actor,
            generation: members.first { $0.record.actor == configuration.actor }?.record.generation ?? configuration.generation,
            address: configuration.address, rememberedMembers: members.count, gaps: actors.reduce(0) { $0 + $1.needs.count },
            partialVersions: actors.reduce(0) { $0 + $1.partials.count }, waitingVersions: writer.waitingVersions,
            heldValues: writer.heldValues,
            waitingTransactions: writer.waitingTransactions,
            lag99: lag99, node: node.status, actors: actors, counters: counters, transport: transport.counters)
    }
}

/// What a driver is asked about its node.
extension NodeDriver {
    var members: [Member] {
        loop.preconditionCurrent()
        return running?.node.members ?? []
    }

    /// Nil when the driver does not run.
    var actor: ActorID? { running?.node.configuration.actor }

    /// True while no other member is present.
    var isAlone: Bool { (running?.node.status.aliveMembers ?? 0) <= 1 }

    /// Whether this node has had everything that its peers knew when it started, or there was nobody to have it from.
    var hasCaughtUp: Bool {
        loop.preconditionCurrent()
        return watch?.isReady(isAlone: isAlone, now: .now) ?? false
    }

    var sight: NodeSight {
        NodeSight(
            members: members, isAlone: isAlone, expectsOthers: expectsOthers, addressHolder: running?.node.addressHolder,
            stranger: running?.node.stranger, addressDoubt: keeper?.doubt, waitingVersions: running?.writer.waitingVersions ?? 0,
            waitingReason: running?.writer.waitingReason, audit: running?.node.auditStatus ?? AuditStatus())
    }

    /// Nil when the driver does not run.
    func status() -> RuntimeStatus? {
        let isReady = hasCaughtUp
        lookAtCertificates()
        guard let watch else { return nil }
        var status = running?.status(lag99: watch.lag99(now: .now), counters: watch.counters)
        status?.hasCaughtUp = isReady && watch.company == .caughtUp
        status?.problems = watch.problems(sight)
        return status
    }
}
