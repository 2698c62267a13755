import PatinaHost
import PatinaProtocol
import PatinaSimDisk
import PatinaStore

/// Cloned hosts. Two processes with one actor ID meet, and resolve the conflict as agents do.
struct HostCloning {
    let simulation: Simulation

    private var mutant: Mutant? { simulation.mutant }

    /// Replaces the disk of a stopped host with a copy of another host's disk. Returns false if the source has never started.
    func clone(_ source: SimulatedHost, onto host: SimulatedHost, _ disk: SimulatedDisk) -> Bool {
        guard let files = source.disk?.copy() else { return false }
        disk.wipe()
        disk.replace(files.mapValues(Optional.init))
        host.writer += simulation.hosts.count
        (host.hasLostData, host.clonedAt) = (true, simulation.clock.now)
        host.identityFile.text = source.identityFile.text
        host.identity = source.identity
        // The schema files are copied too.
        host.schemaChange = source.schemaChange
        simulation.sharedIdentities.insert(source.identity)
        simulation.losses.databases[host.index] = simulation.losses.databases[source.index]
        return files[SimulatedHost.databasePath] != nil
    }

    /// Gives an empty disk the database of the machine image, in which an agent has run once, and then does what `patina init` causes.
    func instantiateImage(at host: SimulatedHost, _ location: StoreLocation, _ options: StoreOptions) throws(StoreError) {
        var (options, identities) = (options, Random(seed: 0).fork("image"))
        (options.identity, options.feed) = (ActorID.random(using: &identities), nil)
        try Store(location, options: options).close()
        let store = try Store(location, options: options)
        defer { store.close() }
        if host.settings.machine.mutant != .imageIdentityKept { try store.leaveImage(host.isFirst ? .founding : .joining) }
    }

    /// Adopts the actor ID of the host's database, which may have changed with the disk.
    func adopt(_ actor: ActorID, at host: SimulatedHost) {
        guard host.identity != actor else { return }
        simulation.agents?.availability.inherits(actor, from: host.identity)
        host.identity = actor
        if simulation.hostOf[actor] == nil { simulation.hostOf[actor] = host.index }
    }

    /// Queues clone resolution for the writer.
    func schedule(_ resolution: CloneResolution, at host: SimulatedHost) {
        guard mutant != .twinOverlooked, mutant != .twinUnheardOf || resolution.address != nil else { return }
        simulation.timeline.heap.push(
            .resolvesClone(host: host.index, processID: host.processID, resolution), at: simulation.write(at: host).nanoseconds)
    }

    func carryOut(_ resolution: CloneResolution, at host: SimulatedHost, processID: Int) {
        guard host.processID == processID, let store = host.process?.store else { return }
        simulation.timeline.trace.record(.schemaWork, host: host.index, at: simulation.clock.now)
        var resolution = resolution
        let floor = resolution.floor
        if mutant == .twinStays { resolution.step = .renumber }
        if mutant == .twinForgets, resolution.step == .giveUpIdentity { resolution.floor = .max }
        if resolution.step == .giveUpIdentity { simulation.stores.origins.note(host.identity, store.ledger.head(of: host.identity)) }
        let (actor, head) = (host.identity, store.ledger.head(of: host.identity))
        func noteReissue() { if floor < head { simulation.agents?.history.reissues((floor + 1)...head, of: actor) } }
        do throws(StoreError) {
            switch try store.resolveClone(resolution) {
            case .identityGivenUp:
                noteReissue()
                simulation.referee.acknowledged.renumbered(host: host.writer, above: floor)
                simulation.crash(host)
                simulation.referee.renumbered(host.identity, above: floor, in: simulation)
                simulation.replaceIdentity(of: host)
                simulation.agents?.availability.inherits(host.identity, from: store.actor)
                simulation.restartLater(host)
            case .renumbered(let changes):
                guard !changes.isEmpty else { return }
                noteReissue()
                simulation.oracle.noteSurvivors(of: host)
                simulation.chargeSyncs(to: host)
                simulation.deliver(.storeChanged(changes), to: host)
            }
        } catch {
            simulation.noteFailure(of: error, at: host, "clone resolution")
            simulation.timeline.heap.push(
                .resolvesClone(host: host.index, processID: processID, resolution),
                at: (simulation.clock.now + Store.partingPause).nanoseconds)
        }
    }
}
