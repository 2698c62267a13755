import PatinaProtocol
import PatinaSimScenario
import PatinaStore

extension RemovalAction: SimulatedFault {
    package func begin(in simulation: Simulation, firing: Int) {
        // A host removes itself only if the scenario leaves no other choice.
        let candidates = (authors == nodes ? authors : authors.filter { !nodes.contains($0) }).map { simulation.hosts[$0] }
        for host in candidates where host.pausedBy == 0 { SimulatedWriter(simulation, host).evict() }
        guard let author = candidates.first(where: { $0.isUp && $0.pausedBy == 0 && $0.process?.node.ownRemoval == nil }),
            let process = author.process, let store = process.store
        else { return }
        if simulation.trust != nil, case .remove = manner {
            for node in nodes { SimulatedOperator(in: simulation, authors: [author.index], firing: firing)?.remove(simulation.hosts[node]) }
            return
        }
        let removals = nodes.compactMap { removal(of: simulation.hosts[$0], by: author) }
        guard !removals.isEmpty else { return }
        do throws(StoreError) {
            let outcome = try store.changeClusterRecords(removals.map { .put($0.record) })
            simulation.faultEffects.mark(firing)
            for host in simulation.hosts where removals.contains(where: { $0.actor == host.identity }) {
                simulation.agents?.history.forgotten(host)
            }
            simulation.chargeSyncs(to: author)
            simulation.committed(PlannedTransaction(node: author.index), outcome, process, at: author)
            simulation.scheduleSchemaWork(of: author)
            simulation.scheduleTurn(at: author)
        } catch {
            simulation.noteFailure(of: error, at: author, "a removal")
        }
    }

    private func removal(of host: SimulatedHost, by author: SimulatedHost) -> HostRemoval? {
        var removal = HostRemoval(
            actor: host.identity, name: host.name, scope: .permanent, author: author.identity, authorName: author.name)
        switch manner {
        case .remove(let revokesKeys): removal.keys = revokesKeys ? [host.keyID] : []
        case .forget:
            guard let member = author.process?.node.member(host.identity), !member.state.isPresent else { return nil }
            removal.scope = .forgotten(throughGeneration: member.record.generation)
        }
        return removal
    }
}

extension RemovalChecker {
    /// Applies changed cluster records to a host's transport, as the runtime does, and the scenario's mutant to the records.
    ///
    /// - Parameter isStarting: the process is new, and its node has not started.
    func review(_ records: inout [ClusterRecord], at host: SimulatedHost, isStarting: Bool, in simulation: Simulation) {
        var removals = records.compactMap { HostRemoval($0) }
        stored(removals, at: host, in: simulation)
        if host.settings.machine.mutant == .keysNotRevoked {
            for index in removals.indices { removals[index].keys = [] }
            records = removals.map(\.record)
        }
        if host.settings.machine.mutant == .removalsForgotten, isStarting { (removals, records) = ([], []) }
        simulation.transport.revoke(removals.flatMap(\.keys), at: host)
    }
}

extension SimulatedHost {
    /// The task that the store gets instead of discarding pieces, if the scenario has a mutant for that.
    func mutated(_ task: StoreTask) -> StoreTask {
        guard let mutant = settings.machine.mutant, case .apply(_, let empties) = task, let first = empties.first, first.discardsPieces
        else {
            return task
        }
        let versions = ledger?[first.actor]?.unfinished.ranges ?? []
        switch mutant {
        case .piecesKept: return .apply(chunks: [], empties: [])
        case .piecesBecomeEmpty: return .apply(chunks: [], empties: versions.map { EmptyVersions(actor: first.actor, versions: $0) })
        default: return task
        }
    }
}
