import PatinaProtocol
import PatinaSimDisk
import PatinaSimScenario
import PatinaStore

/// Disks that break. Only scenarios that ask for it have them; in all others the databases are in memory and lose nothing.
extension Simulation {
    /// How long a supervisor waits before it starts a process again that ended by itself.
    static let restartDelay: Duration = .seconds(1)

    /// Where the store of a machine lives. The disk is made with the first process.
    func storeLocation(of host: Host) throws(StoreError) -> StoreLocation {
        guard scenario.hasDisks else {
            if host.anchor == nil {
                let (name, template) = (host.storeName, try storeTemplate())
                // How large a database is counts where copies are given.
                let isAlone = !sharesMemory(of: host) && !host.settings.machine.copies
                host.anchor = try isAlone ? MemoryAnchor(name: name, sharing: template) : MemoryAnchor(name: name, template: template)
            }
            return .memory(name: host.storeName)
        }
        if let disk = host.disk { return disk.location(Host.databasePath) }
        let wall = host.wall
        let disk = SimulatedDisk(random: host.nodeRandom.fork("disk")) { wall.nanoseconds }
        host.disk = disk
        return disk.location(Host.databasePath)
    }

    /// Others than its store open the machine's database in memory.
    func sharesMemory(of host: Host) -> Bool { mutant == .foreignHand || !host.clients.isEmpty || ownSQL != nil }

    /// The empty database that those in memory begin as.
    func storeTemplate() throws(StoreError) -> StoreTemplate {
        if let template { return template }
        if let probe = scenario.probe, probe.schema == scenario.schema { return probe.template }
        let made = try StoreTemplate(scenario.schema)
        template = made
        return made
    }

    /// The files of the process end with it, before its store is closed: closing must not save what a kill would lose.
    func endDisk(of host: Host) { host.disk?.endProcess() }

    // MARK: Faults

    func diskFaultStarts(_ action: DiskAction, _ strike: Int) {
        for node in action.nodes {
            let host = hosts[node]
            guard let disk = host.disk else { continue }
            switch action.fault {
            case .powerLoss, .bitFlip, .wipe, .restoreBackup, .clone: hold(host, by: strike)
            // They change something once the disk is used.
            case .tornWrite, .errors, .full, .slow: host.spoilers.append(strike)
            }
            if case .tornWrite = action.fault { host.holders.append(strike) }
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
                for _ in 0..<bits where disk.flipBit(in: file.path) { strikes.mark(strike) }
                host.hasLostData = true
                host.isDamaged = true
            case .errors(let operation, let share):
                switch operation {
                case .read: disk.faults.readErrors = share
                case .write: disk.faults.writeErrors = share
                case .sync: disk.faults.syncErrors = share
                }
            case .full: disk.faults.capacity = 0
            case .slow(let sync): host.syncTime = sync
            case .wipe, .restoreBackup, .clone:
                let isSpared = action.losesNothing && !othersHaveAll(of: host)
                host.heldDownBy += 1
                crash(host)
                if !isSpared {
                    strikes.mark(strike)
                    replace(disk, of: host, action)
                }
            }
        }
    }

    func diskFaultEnds(_ action: DiskAction, _ strike: Int) {
        for node in action.nodes {
            let host = hosts[node]
            guard host.disk != nil else { continue }
            release(host, from: strike)
            host.spoilers.removeAll { $0 == strike }
            switch action.fault {
            case .powerLoss, .bitFlip, .wipe, .restoreBackup, .clone: host.heldDownBy -= 1
            case .tornWrite:
                host.heldDownBy -= 1
                // It did not write meanwhile, or another fault ended its process before it could.
                host.disk?.writesUntilPowerLoss = nil
            case .errors(let operation, _):
                switch operation {
                case .read: host.disk?.faults.readErrors = 0
                case .write: host.disk?.faults.writeErrors = 0
                case .sync: host.disk?.faults.syncErrors = 0
                }
            case .full:
                host.disk?.faults.capacity = nil
                if host.lacksRoomForSchema, let change = host.schemaChange { changeSchema(of: host, to: change) }
            case .slow: host.syncTime = nil
            }
            start(host)
        }
    }

    private func replace(_ disk: SimulatedDisk, of host: Host, _ action: DiskAction) {
        switch action.fault {
        case .wipe:
            disk.wipe()
            replaceIdentity(of: host)
        case .restoreBackup(let reservation): restore(host, disk, from: backups[action.mark]?[host.index], reservation)
        case .clone(let source): clone(hosts[source], onto: host, disk)
        case .powerLoss, .tornWrite, .bitFlip, .errors, .full, .slow: break
        }
    }

    /// Whether other nodes that are up have every version that this one has, and keep them when their processes end.
    private func othersHaveAll(of host: Host) -> Bool {
        guard let ledger = host.process?.store?.ledger else { return false }
        // A copy of it has the same numbers for other changes.
        guard !hosts.contains(where: { $0 !== host && $0.identity == host.identity }) else { return false }
        return ledger.actors.allSatisfy { actor in
            var rest = ledger[actor]?.complete ?? IntervalSet()
            for other in hosts where other !== host && !rest.isEmpty {
                // Who has dropped a column has the versions without it.
                if let store = other.process?.store, losses.isCovered(host.index, by: other.index) {
                    rest.remove(store.lastingVersions(of: actor))
                }
            }
            return rest.isEmpty
        }
    }

    private func losePower(_ host: Host, _ disk: SimulatedDisk) {
        crash(host)
        disk.losePower()
        host.powerLosses += 1
        guard host.settings.machine.synchronous == .normal else { return }
        host.hasLostData = true
        host.isDamaged = true
        host.writer += hosts.count
    }

    func replaceIdentity(of host: Host) {
        host.writer += hosts.count
        host.hasLostData = true
        var identities = host.nodeRandom.fork("identity", UInt64(host.writer))
        host.identity = ActorID.random(using: &identities)
        hostOf[host.identity] = host.index
    }

    private func restore(_ host: Host, _ disk: SimulatedDisk, from copy: DiskCopy?, _ reservation: DiskFault.Reservation) {
        guard let backup = copy?.files, backup[DiskFault.File.database.path] != nil else {
            // The disk was empty then: whoever opens a database there is somebody new.
            disk.wipe()
            return replaceIdentity(of: host)
        }
        host.writer += hosts.count
        host.hasLostData = true
        losses.databases[host.index] = copy?.schema
        var contents: NamedFiles<[UInt8]?> = [:]
        for file in [DiskFault.File.database, .log] { contents[file.path] = .some(backup[file.path]) }
        switch reservation {
        case .kept: break
        case .lost: contents[DiskFault.File.reservation.path] = .some(nil)
        case .old: contents[DiskFault.File.reservation.path] = .some(backup[DiskFault.File.reservation.path])
        }
        disk.replace(contents)
    }

    // MARK: What comes of them

    /// The store of a machine said no. Returns true when the scenario's disk is to blame.
    ///
    /// A full disk refuses the one operation. Any other error of the storage ends the process, as the agent does; its supervisor starts
    /// it again, but not when the database is damaged: that is for an operator.
    ///
    /// - Parameter failure: why the storage is of no more use, when it is.
    package func storeFailed(at host: Host, _ reason: String, failure: StoreError? = nil) -> Bool {
        referee.occurred(.storeFailed, at: host, in: self, ": \(reason)")
        for strike in host.spoilers { strikes.mark(strike) }
        guard let disk = host.disk, disk.isDead || disk.faults != SimulatedDisk.Faults() || host.isDamaged else { return false }
        guard let failure = failure ?? host.process?.store?.failure else { return true }
        if disk.isDead {
            losePower(host, disk)
            return true
        }
        crash(host)
        if case .corrupt = failure { return true }
        restartLater(host)
        return true
    }

    /// The database of a machine could not be opened. Returns true when the scenario's disk is to blame.
    func openingFailed(at host: Host, _ error: StoreError) -> Bool {
        referee.occurred(.storeFailed, at: host, in: self, ": \(error)")
        for strike in host.spoilers { strikes.mark(strike) }
        guard let disk = host.disk else { return false }
        let isBroken = disk.faults != SimulatedDisk.Faults()
        disk.endProcess()
        if case .corrupt = error { return isBroken || host.isDamaged }
        if isBroken { restartLater(host) }
        return isBroken
    }

    func restartLater(_ host: Host) { timeline.heap.push(.hostStarts(host.index), at: (clock.now + Self.restartDelay).nanoseconds) }

    /// The disk is busy with the syncs of what was just done; the next write waits for them.
    func chargeSyncs(to host: Host) {
        guard let disk = host.disk else { return }
        let count = disk.takeSyncs()
        guard count > 0, let time = host.syncTime else { return }
        for strike in host.spoilers { strikes.mark(strike) }
        for _ in 0..<count { host.diskFree = max(clock.now, host.diskFree) + host.diskRandom.duration(in: time) }
    }
}

/// A disk as it was at one moment.
struct DiskCopy {
    let files: NamedFiles<[UInt8]>
    /// What its database had dropped by then.
    let schema: SchemaLosses.Database?
}

extension DiskFault.File {
    /// Where it is on the disk of a simulated machine.
    package var path: String { Host.databasePath + suffix }
}
