import PatinaAccess
import PatinaIO
import PatinaProtocol

extension NodeDriver.Running {
    fileprivate var status: TelemetrySnapshot {
        let (ledger, absent, core, backlog) = (node.ledger, node.absentVersions, node.status, writer.backlog)
        let progress = absent.actors(beside: ledger).map { actor in
            let entry = ledger[actor] ?? LedgerEntry()
            let needs = absent.missing(entry, of: actor)
            return TelemetrySnapshot.Progress(
                actor: actor, head: max(entry.head, needs.max ?? 0), needs: needs, partials: Array(entry.partials.keys))
        }
        // Heads come from peers, so their sum could overflow.
        let gaps = progress.reduce(UInt64(0)) { $0 + min($1.needs.count, .max - $0) }
        var status = TelemetrySnapshot(
            actor: node.configuration.actor, aliveMembers: core.aliveMembers, gaps: gaps,
            queueLength: core.pendingChunks, waitingVersions: backlog.waitingVersions, heldValues: backlog.heldValues, progress: progress)
        status.waitingTransactions = writer.waitingTransactions
        status.missingTables = writer.missingTables
        status.digest = core.digest
        status.audit = core.audit
        status.transport = transport.counters
        return status
    }
}

/// Read-only queries about the driver's node.
extension NodeDriver {
    var members: [Member] {
        loop.preconditionCurrent()
        return running?.node.members ?? []
    }

    /// Nil unless the driver is running.
    var actor: ActorID? { running?.node.configuration.actor }

    /// True while no other member is present.
    var isAlone: Bool { (running?.node.status.aliveMembers ?? 0) <= 1 }

    /// Nil unless the driver is running.
    var observation: NodeObservation? {
        controllers?.observation(backlog: running?.writer.backlog ?? .empty, addressHint: addressMonitor?.hint)
    }

    /// The status without its health problems; nil unless the driver is running.
    func status() -> TelemetrySnapshot? {
        guard let monitor, var meter = controllers?.health.lagMeter else { return nil }
        var status = running?.status
        if let ledger = running?.node.ledger, let reports = configuration.quarantine?.reports {
            status?.include(quarantined: reports.map(\.entry.work), beside: ledger)
        }
        // The last periodic sample may be seconds old.
        if let lack = running?.node.lack { meter.update(with: lack, now: .now) }
        status?.lag99 = meter.reported(beside: monitor.lag99(now: .now))
        status?.counters = monitor.counters
        status?.copy = monitor.snapshots.progress
        if let compression { status?.compression = compression.counters }
        status?.hasCaughtUp = controllers?.view.isComplete == true
        return status
    }
}
