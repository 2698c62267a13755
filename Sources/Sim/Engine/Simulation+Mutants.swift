import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// The parts of mutants (injected bugs) that need the whole simulation, and support for finding the first event that a mutant affected.
extension Simulation {
    /// Applies wire translation and the mutant to an event before a node handles it. Returns nil to drop the event.
    func crossing(_ event: Event, into host: SimulatedHost) -> Event? {
        guard let mutant else { return wires.translated(event, for: host) }
        switch injector.reading(event, at: host, by: mutant) {
        case .wrong(let misread): return misread
        case .right: return wires.translated(injector.mutated(event, at: host, by: mutant), for: host)
        }
    }

    /// For the mutant `backfill-sent`: writes to every column that no workload knows.
    func backfill(_ host: SimulatedHost) {
        guard let store = host.process?.store else { return }
        for table in workloads.tables {
            do throws(StoreError) {
                let reader = try store.makeReader()
                defer { reader.close() }
                let known = (table.keys + table.values).map(\.name)
                let cursor = try reader.prepare(Statement("SELECT * FROM \(WorkloadTable.quote(table.name)) LIMIT 0"))
                let added = cursor.columns.filter { !known.contains($0) }
                for name in added {
                    let sql = "UPDATE \(WorkloadTable.quote(table.name)) SET \(WorkloadTable.quote(name)) = ''"
                    let outcome = try store.transact([Statement(sql)])
                    if outcome.version != nil { deliver(.transactionCommitted(outcome.chunks), to: host) }
                }
            } catch {
                stores.failures.append("node:\(host.index) at \(clock.now): the backfill failed: \(error)")
            }
        }
    }

    /// Disables the mutant from now on, unless it is built into the node or store configuration.
    package func cure() {
        mutant = mutant?.inertMutant
        transport.retriesAtOnce = false
        for host in hosts { host.process?.queries?.subscriptions.mutant = nil }
    }

    /// A digest of the past events, the pending events, and the state of all nodes and stores. It is equal for two runs in the same state.
    package var stateDigest: Fingerprint {
        var hasher = Fingerprint.Hasher()
        func add(_ value: some Any) { hasher.combine(Array("\(value)".utf8)) }
        add(timeline.trace.digest)
        add(referee.metrics.transactionsAcknowledged)
        var coming = timeline.heap
        while let entry = coming.pop() { add(entry) }
        for host in hosts {
            add((host.identity, host.members, host.status, host.ledger?.fingerprint, host.heldBack.count, host.waiting.count))
            add(try? contentDigest(at: host))
            _ = host.disk?.copy().mapValues { add($0.count) }
        }
        add(referee.checks.settled)
        return hasher.finish()
    }
}
