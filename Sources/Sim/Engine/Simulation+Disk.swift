import PatinaProtocol
import PatinaSimDisk
import PatinaSimScenario
import PatinaStore

/// Disk faults. Only scenarios that need them have simulated disks. In all others, databases are in memory and never lose data.
extension Simulation {
    /// How long a supervisor waits before it restarts a process that exited.
    static let restartDelay: Duration = .seconds(1)

    /// The location of a host's database. The disk is created for the first process.
    func storeLocation(of host: SimulatedHost) throws(StoreError) -> StoreLocation {
        guard scenario.hasDisks else {
            if host.anchor == nil {
                let (name, template) = (host.storeName, try storeTemplate())
                // Snapshot transfers depend on the size of the database.
                let isAlone = !sharesMemory(of: host) && !host.settings.machine.copies
                host.anchor = try isAlone ? MemoryAnchor(name: name, sharing: template) : MemoryAnchor(name: name, template: template)
            }
            return .memory(name: host.storeName)
        }
        if let disk = host.disk { return disk.location(SimulatedHost.databasePath) }
        let wall = host.wall
        let disk = SimulatedDisk(random: host.nodeRandom.fork("disk")) { wall.nanoseconds }
        host.disk = disk
        return disk.location(SimulatedHost.databasePath)
    }

    /// True if connections other than the store's open the host's in-memory database.
    func sharesMemory(of host: SimulatedHost) -> Bool { mutant == .foreignHand || !host.clients.isEmpty || sqlRunner != nil }

    /// The empty database from which in-memory databases are copied.
    func storeTemplate() throws(StoreError) -> StoreTemplate {
        if let template { return template }
        if let probe = scenario.probe, probe.schema == scenario.schema { return probe.template }
        let made = try StoreTemplate(scenario.seedsSchema ? [] : scenario.schema)
        template = made
        return made
    }

    /// Invalidates the process's open files. Call it before closing the store, so that closing cannot save what a kill would lose.
    func endDisk(of host: SimulatedHost) { host.disk?.endProcess() }

    // MARK: Faults

    func diskFaultStarts(_ action: DiskAction, _ firing: Int) {
        for node in action.nodes {
            let host = hosts[node]
            guard let disk = host.disk else { continue }
            switch action.fault {
            case .powerLoss: hold(host, by: firing)
            // Stopping the node is not enough: an agent must start on a flipped bit.
            case .bitFlip: break
            case .wipe, .restoreBackup, .clone: markEffect(of: firing, on: host)
            // These faults take effect only when the disk is used.
            case .tornWrite, .errors, .full, .slow: host.diskFaults.append(firing)
            }
            if case .tornWrite = action.fault { host.holders.append(firing) }
            switch action.fault {
            case .powerLoss(let takesReservation):
                host.heldDownBy += 1
                losePower(host, disk)
                if takesReservation { disk.replace([DiskFault.File.reservation.path: nil]) }
            case .tornWrite:
                host.heldDownBy += 1
                disk.writesUntilPowerLoss = 1 + host.diskRandom.below(4)
                if !host.isUp { losePower(host, disk) }
            case .bitFlip(let file, let bits):
                host.heldDownBy += 1
                crash(host)
                for _ in 0..<bits where disk.flipBit(in: file.path) { markEffect(of: firing, on: host) }
                host.hasLostData = true
                host.isDamaged = true
                agents?.history.diskChanges(at: host, by: action.fault)
            case .errors(let operation, let share):
                switch operation {
                case .read: disk.faults.readErrors = share
                case .write: disk.faults.writeErrors = share
                case .sync: disk.faults.syncErrors = share
                }
            case .full: disk.faults.capacity = 0
            case .slow(let sync): host.syncTime = sync
            case .wipe, .restoreBackup, .clone:
                let isSpared = action.losesNothing && (!othersHaveAll(of: host, host.process?.store?.ledger) || mayHaveLastAddress(host))
                host.heldDownBy += 1
                crash(host)
                if !isSpared {
                    if replace(disk, of: host, by: action.fault, backup: backups[action.mark]?[node], renewsActor: action.renewsActor) {
                        markReplacedDisk(of: host, by: firing)
                    }
                    host.isImageInstance = action.isImage
                }
            }
        }
    }

    /// A new disk counts once an agent starts on it, unless the fault is meant to keep the node down.
    func markReplacedDisk(of host: SimulatedHost, by firing: Int) {
        faultEffects.cancelPending(at: host.index) { other in
            let action = planned(other)?.action
            return other != firing && (action is DiskAction || action is ForeignWriteAction || action is JoinAction)
        }
        guard !neverEnds(firing) else { return faultEffects.markReplaced(node: host.index, by: firing) }
        faultEffects.markAtStart(of: host.index, by: firing, isReplacement: true)
    }

    func diskFaultEnds(_ action: DiskAction, _ firing: Int) {
        for node in action.nodes {
            let host = hosts[node]
            guard host.disk != nil else { continue }
            release(host, from: firing)
            host.diskFaults.removeAll { $0 == firing }
            switch action.fault {
            case .powerLoss, .bitFlip, .wipe, .restoreBackup, .clone: host.heldDownBy -= 1
            case .tornWrite:
                host.heldDownBy -= 1
                // The process may not have written, or another fault may have ended it first.
                host.disk?.writesUntilPowerLoss = nil
                if let disk = host.disk, disk.isDead, !host.isUp { disk.losePower() }
            case .errors(let operation, _):
                switch operation {
                case .read: host.disk?.faults.readErrors = 0
                case .write: host.disk?.faults.writeErrors = 0
                case .sync: host.disk?.faults.syncErrors = 0
                }
            case .full:
                host.disk?.faults.capacity = nil
                if host.lacksSpaceForSchema, let change = host.schemaChange { changeSchema(of: host, to: change) }
            case .slow: host.syncTime = nil
            }
            start(host)
        }
    }

    /// Returns false if the disk has stayed as it was, or if the source of a clone had no database.
    @discardableResult
    func replace(_ disk: SimulatedDisk, of host: SimulatedHost, by fault: DiskFault, backup: DiskCopy? = nil, renewsActor: Bool = false)
        -> Bool
    {
        agents?.history.diskChanges(at: host, by: fault)
        agents?.services?.databaseReplaced(at: host, by: fault)
        switch fault {
        case .wipe:
            wipe(disk, of: host)
        case .restoreBackup(let reservation): restore(host, disk, from: backup, reservation, renewsActor: renewsActor)
        case .clone(let source): return HostCloning(simulation: self).clone(hosts[source], onto: host, disk)
        case .powerLoss, .tornWrite, .bitFlip, .errors, .full, .slow: return false
        }
        return true
    }

    /// True if other running nodes durably have every version that this one has.
    func othersHaveAll(of host: SimulatedHost, _ ledger: VersionLedger?) -> Bool {
        guard let ledger else { return false }
        // A clone uses the same version numbers for different changes.
        guard !hosts.contains(where: { $0 !== host && $0.identity == host.identity }) else { return false }
        let departing = agents == nil ? [] : faults.occurrences.flatMap(\.departingNodes)
        return ledger.actors.allSatisfy { actor in
            var rest = ledger[actor]?.complete ?? IntervalSet()
            for other in hosts where other !== host && !rest.isEmpty && !departing.contains(other.index) {
                // A node that dropped a column has these versions without that column's cells.
                if let store = other.process?.store, losses.isCovered(host.index, by: other.index) {
                    rest.remove(store.durableVersions(of: actor))
                }
            }
            return rest.isEmpty
        }
    }

    /// True if the host is out of contact with one whose bootstrap hosts are gone for good, and no other host lists that one as a member.
    /// Its address may then be on this disk alone.
    private func mayHaveLastAddress(_ host: SimulatedHost) -> Bool {
        let gone = faults.occurrences.filter { $0.start <= now }.flatMap(\.departingNodes).map { hosts[$0].address }
        let reached = host.members.filter(\.state.isPresent).map(\.record.address)
        let others = hosts.filter { $0 !== host && !gone.contains($0.address) }
        return others.contains { lost in
            !lost.isFirst && !reached.contains(lost.address) && lost.bootstrap.allSatisfy(gone.contains)
                && !others.contains { $0 !== lost && $0.members.contains { $0.record.address == lost.address } }
        }
    }

    private func losePower(_ host: SimulatedHost, _ disk: SimulatedDisk) {
        crash(host)
        disk.losePower()
        host.powerLosses += 1
        agents?.history.diskChanges(at: host, by: .powerLoss(takesReservation: false))
        guard host.settings.machine.synchronous == .normal else { return }
        host.hasLostData = true
        host.isDamaged = true
        host.writer += hosts.count
    }

    private func wipe(_ disk: SimulatedDisk, of host: SimulatedHost) {
        disk.wipe()
        host.identityFile.text = nil
        replaceIdentity(of: host)
    }

    func replaceIdentity(of host: SimulatedHost) {
        host.writer += hosts.count
        (host.hasLostData, host.clonedAt) = (true, nil)
        host.clusterIdentity = nil
        var identities = host.nodeRandom.fork("identity", UInt64(host.writer))
        host.identity = ActorID.random(using: &identities)
        hostOf[host.identity] = host.index
    }

    private func restore(
        _ host: SimulatedHost, _ disk: SimulatedDisk, from copy: DiskCopy?, _ reservation: DiskFault.Reservation, renewsActor: Bool
    ) {
        guard let backup = copy?.files, backup[DiskFault.File.database.path]?.isEmpty == false else {
            // The disk was empty at the time of the backup, or too full to create a database, so the new one gets a new actor ID.
            return wipe(disk, of: host)
        }
        host.writer += hosts.count
        host.hasLostData = true
        losses.databases[host.index] = copy?.schema
        if reservation == .old { (host.identityFile.text, host.rollbacks) = (copy?.identities, host.rollbacks + 1) }
        if reservation == .old, let snapshot = copy?.credentials { trust?.rollBack(host, to: snapshot) }
        if reservation == .old {
            host.logAnchor?.close()
            host.logAnchor = copy?.subscriptionLog.flatMap { try? MemoryAnchor(name: host.logName, content: $0[...]) }
            // A client that returns late finds that the new history has passed its position.
            var delays = host.nodeRandom.fork("clients", UInt64(host.writer))
            for client in host.clients { client.returnsAt = clock.now + .seconds(delays.below(25)) }
        }
        if reservation == .lost { host.identityFile.text = nil }
        if renewsActor { replaceIdentity(of: host) }
        if agents != nil || renewsActor, reservation != .old {
            let actor = renewsActor ? Backup.Identity.fresh : .actor(host.identity)
            return host.restoreBackup(of: backup, to: disk, as: actor, keepsFiles: reservation == .kept, in: self)
        }
        var contents: NamedFiles<[UInt8]?> = [:]
        for file in [DiskFault.File.database, .log] { contents[file.path] = .some(backup[file.path]) }
        switch reservation {
        case .kept: break
        case .lost: contents[DiskFault.File.reservation.path] = .some(nil)
        case .old: contents[DiskFault.File.reservation.path] = .some(backup[DiskFault.File.reservation.path])
        }
        disk.replace(contents)
    }

    // MARK: Store errors

    /// Handles a store error. Returns true if an injected disk fault explains it.
    ///
    /// A full disk fails only the one operation. Any other storage error ends the process, as it does in the agent. The supervisor then
    /// restarts it, unless the database is corrupt, which needs an operator.
    ///
    /// - Parameter failure: the fatal error, if the store is no longer usable.
    package func storeFailed(at host: SimulatedHost, _ reason: String, failure: StoreError? = nil) -> Bool {
        referee.occurred(.storeFailed, at: host, in: self, ": \(reason)")
        for firing in host.diskFaults { faultEffects.mark(firing) }
        guard let disk = host.disk, disk.isDead || disk.faults != SimulatedDisk.Faults() || host.isDamaged else { return false }
        guard let failure = failure ?? host.process?.store?.failure else { return true }
        if disk.isDead {
            losePower(host, disk)
            // A paused process notices it only after the fault has ended.
            if host.heldDownBy == 0 { restartLater(host) }
            return true
        }
        crash(host)
        if case .corrupt = failure { return true }
        restartLater(host)
        return true
    }

    /// Handles a failure to open a host's database. Returns true if an injected disk fault explains it.
    func openingFailed(at host: SimulatedHost, _ error: StoreError) -> Bool {
        referee.occurred(.storeFailed, at: host, in: self, ": \(error)")
        for firing in host.diskFaults { faultEffects.mark(firing) }
        guard let disk = host.disk else { return false }
        let isBroken = disk.faults != SimulatedDisk.Faults()
        disk.endProcess()
        if case .corrupt = error { return isBroken || host.isDamaged }
        if isBroken { restartLater(host) }
        return isBroken
    }

    func restartLater(_ host: SimulatedHost) {
        timeline.heap.push(.hostStarts(host.index), at: (clock.now + Self.restartDelay).nanoseconds)
    }

    /// Delays the next write by the time that the latest syncs take on a slow disk.
    func chargeSyncs(to host: SimulatedHost) {
        guard let disk = host.disk else { return }
        let count = disk.takeSyncs()
        guard count > 0, let time = host.syncTime else { return }
        for firing in host.diskFaults { faultEffects.mark(firing) }
        for _ in 0..<count { host.diskFree = max(clock.now, host.diskFree) + host.diskRandom.duration(in: time) }
    }
}

extension SimulatedHost {
    /// Does what `patina backup` would have done when the files were copied, and then what `patina restore` does.
    fileprivate func restoreBackup(
        of files: NamedFiles<[UInt8]>, to disk: SimulatedDisk, as actor: Backup.Identity, keepsFiles: Bool, in simulation: Simulation
    ) {
        let (earlier, faults) = (SimulatedDisk(random: nodeRandom.fork("backup"), wallClock: disk.wallClock), disk.faults)
        earlier.replace(files.mapValues(Optional.init))
        // An operator repeats the command until it succeeds.
        let writesUntilPowerLoss = disk.writesUntilPowerLoss.take()
        disk.faults = SimulatedDisk.Faults()
        defer { (disk.faults, disk.writesUntilPowerLoss) = (faults, writesUntilPowerLoss) }
        do throws(BackupError) {
            try Backup.copy(earlier.location(Self.databasePath), to: earlier.location("backup.db"))
            if !keepsFiles || disk.isDead {
                // Where there is no database, a restore moves its copy of the backup into place.
                disk.wipe()
                disk.replace([Self.databasePath: earlier.copy()["backup.db"]])
            }
            try Backup.restore(
                consuming: earlier.location("backup.db"), to: disk.location(Self.databasePath), as: actor)
        } catch {
            if !isDamaged { simulation.stores.failures.append("node:\(index) at \(simulation.now): a backup cannot be restored: \(error)") }
        }
        withExtendedLifetime(earlier) { disk.endProcess() }
    }
}

extension FaultPlan.Occurrence {
    /// The nodes that it takes out of the cluster for good, so that they keep no data for the others.
    fileprivate var departingNodes: [Int] {
        if let removal = action as? RemovalAction, case .remove = removal.manner { return removal.nodes }
        return end == nil ? (action as? CrashAction)?.nodes ?? [] : []
    }
}

/// A backup of a simulated disk, for the fault `restore-backup`.
struct DiskCopy {
    let files: NamedFiles<[UInt8]>
    /// The tables and columns of its database at that time.
    let schema: SchemaLosses.Database?
    let identities: String?
    let credentials: TrustCluster.Snapshot?
    let subscriptionLog: [UInt8]?
}

extension DiskFault.File {
    /// The file's path on a simulated disk.
    package var path: String { SimulatedHost.databasePath + suffix }
}
