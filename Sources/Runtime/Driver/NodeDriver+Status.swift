import PatinaAccess
import PatinaIO
import PatinaProtocol

extension NodeDriver.Running {
    fileprivate var status: TelemetrySnapshot {
        let (ledger, absent, core) = (node.ledger, node.absentVersions, node.status)
        let progress = absent.actors(beside: ledger).map { actor in
            let entry = ledger[actor] ?? LedgerEntry()
            let needs = absent.missing(entry, of: actor)
            return TelemetrySnapshot.Progress(
                actor: actor, head: max(entry.head, needs.max ?? 0), needs: needs, partials: Array(entry.partials.keys))
        }
        // Heads are what peers say: their sum may be any number.
        let gaps = progress.reduce(UInt64(0)) { $0 + min($1.needs.count, .max - $0) }
        var status = TelemetrySnapshot(
            actor: node.configuration.actor, aliveMembers: core.aliveMembers, gaps: gaps,
            queueLength: core.pendingChunks, waitingVersions: writer.waitingVersions, heldValues: writer.heldValues, progress: progress)
        status.waitingTransactions = writer.waitingTransactions
        status.missingTables = writer.missingTables
        status.digest = core.digest
        status.audit = core.audit
        status.transport = transport.counters
        return status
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
            waitingReason: running?.writer.waitingReason, heldValues: running?.writer.heldValues ?? 0,
            audit: running?.node.auditStatus ?? AuditStatus())
    }

    /// Without its problems; nil when the driver does not run.
    func status() -> TelemetrySnapshot? {
        let isReady = hasCaughtUp
        guard let watch else { return nil }
        var status = running?.status
        if let ledger = running?.node.ledger, let reports = configuration.quarantine?.reports {
            status?.include(quarantined: reports.map(\.entry.work), beside: ledger)
        }
        status?.lag99 = watch.lag99(now: .now)
        status?.counters = watch.counters
        status?.copy = watch.copies.progress
        if let compression { status?.compression = compression.counters }
        status?.hasCaughtUp = isReady && watch.company == .caughtUp
        return status
    }
}
