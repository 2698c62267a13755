import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// The parts of mutants that need the whole simulation, and the means to tell whether a mutant affected one event.
extension Simulation {
    /// What a node is given for an event, in a run with other wire versions or with a mutant. Nil: nothing.
    func crossing(_ event: Event, into host: Host) -> Event? {
        guard let mutant else { return wires.translated(event, for: host) }
        switch injector.reading(event, at: host, by: mutant) {
        case .wrong(let misread): return misread
        case .right: return wires.translated(injector.mutated(event, at: host, by: mutant), for: host)
        }
    }

    /// Writes something into the columns that a table has and no workload knows.
    func backfill(_ host: Host) {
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

    /// From now on the cluster is without its mistake, unless that is built in.
    package func cure() {
        mutant = mutant?.bystander
        transport.retriesAtOnce = false
        for host in hosts { host.process?.followed?.subscriptions.mutant = nil }
    }

    /// Equal for two runs that have come to the same point: what has happened, what will, and what nodes believe and stores hold.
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
