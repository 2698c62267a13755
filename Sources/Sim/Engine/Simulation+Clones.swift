import PatinaProtocol
import PatinaSimDisk
import PatinaStore

/// Cloned hosts. Two processes with one actor ID meet, and resolve the conflict as agents do.
extension Simulation {
    /// Replaces the disk of a stopped host with a copy of another host's disk.
    func clone(_ source: SimulatedHost, onto host: SimulatedHost, _ disk: SimulatedDisk) {
        guard let files = source.disk?.copy() else { return }
        disk.wipe()
        disk.replace(files.mapValues(Optional.init))
        host.writer += hosts.count
        (host.hasLostData, host.clonedAt) = (true, clock.now)
        host.identityFile.text = source.identityFile.text
        host.identity = source.identity
        // The schema files are copied too.
        host.schemaChange = source.schemaChange
        sharedIdentities.insert(source.identity)
        losses.databases[host.index] = losses.databases[source.index]
    }

    /// Adopts the actor ID of the host's database, which may have changed with the disk.
    func adopt(_ actor: ActorID, at host: SimulatedHost) {
        guard host.identity != actor else { return }
        agents?.availability.inherits(actor, from: host.identity)
        host.identity = actor
        if hostOf[actor] == nil { hostOf[actor] = host.index }
    }

    /// Queues clone resolution for the writer.
    func schedule(_ resolution: CloneResolution, at host: SimulatedHost) {
        guard mutant != .twinOverlooked, mutant != .twinUnheardOf || resolution.address != nil else { return }
        timeline.heap.push(.resolvesClone(host: host.index, processID: host.processID, resolution), at: write(at: host).nanoseconds)
    }

    func carryOut(_ resolution: CloneResolution, at host: SimulatedHost, processID: Int) {
        guard host.processID == processID, let store = host.process?.store else { return }
        timeline.trace.record(.schemaWork, host: host.index, at: clock.now)
        var resolution = resolution
        let floor = resolution.floor
        if mutant == .twinStays { resolution.step = .renumber }
        if mutant == .twinForgets, resolution.step == .giveUpIdentity { resolution.floor = .max }
        if resolution.step == .giveUpIdentity { stores.origins.note(host.identity, store.ledger.head(of: host.identity)) }
        do throws(StoreError) {
            switch try store.resolveClone(resolution) {
            case .identityGivenUp:
                referee.acknowledged.renumbered(host: host.writer, above: floor)
                crash(host)
                referee.renumbered(host.identity, above: floor, in: self)
                replaceIdentity(of: host)
                agents?.availability.inherits(host.identity, from: store.actor)
                restartLater(host)
            case .renumbered(let changes):
                guard !changes.isEmpty else { return }
                oracle.noteSurvivors(of: host)
                chargeSyncs(to: host)
                deliver(.storeChanged(changes), to: host)
            }
        } catch {
            noteFailure(of: error, at: host, "clone resolution")
            timeline.heap.push(
                .resolvesClone(host: host.index, processID: processID, resolution), at: (clock.now + Store.partingPause).nanoseconds)
        }
    }
}
