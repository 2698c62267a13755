import PatinaHost
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Local transactions: queueing, group commit, and notifying the checks and the node.
extension Simulation {
    /// How long clients wait for confirmations.
    private static let confirmationTimeout: Duration = .seconds(10)

    func scheduleTransaction(source: Int) {
        guard let next = workloads.sources[source].next else { return }
        timeline.heap.push(.transactionArrives(source: source), at: next.nanoseconds)
    }

    package func transactionArrives(source: Int) {
        let transaction = workloads.take(source: source)
        scheduleTransaction(source: source)
        if let step = transaction.schema {
            for node in step.nodes { changeSchema(of: hosts[node], to: step.change) }
            return
        }
        referee.workloads.sent(transaction)
        if transaction.own != nil || transaction.request != nil { WorkloadClient(self, transaction).arrive() } else { submit(transaction) }
    }

    func submit(_ transaction: PlannedTransaction) { SimulatedWriter(self, hosts[transaction.node]).submit(transaction) }

    func refuse(at host: SimulatedHost) {
        timeline.trace.record(.refused, host: host.index, at: clock.now)
        referee.metrics.transactionsRefused += 1
    }

    /// Schedules one commit for all waiting transactions.
    func scheduleCommit(at host: SimulatedHost) {
        guard !host.isAwaited, !host.waiting.isEmpty, host.process?.delaysWrites() != true else { return }
        host.isAwaited = true
        if let dialogue = host.waiting[0].dialogue { host.diskFree = max(clock.now, host.diskFree) + dialogue.remainingThink }
        timeline.heap.push(.transactionFinishes(host: host.index, processID: host.processID), at: write(at: host).nanoseconds)
    }

    /// Commits the waiting transactions as a group.
    package func transactionFinishes(at host: SimulatedHost, processID: Int) {
        guard host.processID == processID, let process = host.process, !SimulatedWriter(self, host).advance() else { return }
        host.isAwaited = false
        guard !host.waiting.isEmpty else { return }
        defer { if host.processID == processID, host.isUp { scheduleCommit(at: host) } }
        let limit = mutant == nil || mutant == .sharedCommitHalf ? CommitSchedule.Limits().transactions : 1
        let group = Array(host.waiting.prefix(limit).prefix { !$0.isInteractive })
        let (count, syncs) = (group.count, host.logSyncs)
        host.waiting.removeFirst(count)
        if let mutant, injector.pretendsToCommit(group[0], at: host, by: mutant) { return }
        agents?.availability.beginsWriting(at: host)
        let results = commit(group, process, at: host)
        // Read this first, because a failure may end the process and change it.
        let writer = host.writer
        for (index, (transaction, result)) in zip(group, results).enumerated() {
            if host.light == nil { agents?.commits.published(result, afterSyncs: host.logSyncs - syncs, at: host) }
            switch result {
            case .success where mutant == .sharedCommitHalf && index > 0: continue
            case .success(let outcome): committed(transaction, outcome, process, at: host)
            case .failure(let error): failed(transaction, error, writer, at: host)
            }
        }
        // The store did not attempt the rest of the group.
        if results.count < count { host.waiting.insert(contentsOf: group[results.count...], at: 0) }
        guard host.processID == processID, host.isUp else { return }
        checkpointIfLong(at: host)
        scheduleTurn(at: host)
    }

    private func commit(_ group: [PlannedTransaction], _ process: Process, at host: SimulatedHost) -> [Result<
        TransactionOutcome, StoreError
    >] {
        guard let store = process.store else {
            guard let light = host.light else { preconditionFailure("a process has a real or a light store") }
            let chunkBytes = host.settings.limits.chunkBytes
            return group.map { .success(light.transact($0, as: host.identity, wall: host.wall.nanoseconds, chunkBytes: chunkBytes)) }
        }
        if let dialogue = group[0].dialogue { return [WorkloadClient(self, group[0]).commit(dialogue)] }
        var next = 0
        let results = store.transactTogether {
            defer { next += 1 }
            guard next < group.count, group[next].dialogue == nil else { return nil }
            return sqlRunner == nil ? SharedTransaction(group[next].statements) : WorkloadClient(self, group[next]).bounded(in: store)
        }
        if let versionLog { for case .success(let outcome) in results where outcome.version != nil { versionLog.add(outcome.chunks) } }
        chargeSyncs(to: host)
        for point in store.chaos.takeFired() { referee.metrics.struck(point) }
        return results
    }

    func failed(_ transaction: PlannedTransaction, _ error: StoreError, _ writer: Int, at host: SimulatedHost) {
        if transaction.own != nil, !error.isOfStorage { return WorkloadClient(self, transaction).refused(error) }
        let failure = SQLFailure(error, limit: scenario.stepLimit, opening: "node:\(host.index) refused it: ")
        referee.workloads.refused(transaction, at: clock.now, failure)
        // A migration may add a constraint that the generated rows violate.
        if changesSchemas, error.isRefusedForSchema || scenario.origin != nil && error.isRefusedMigration { return refuse(at: host) }
        if !injector.pretendsSuccess(transaction, of: writer, at: host, by: mutant) {
            referee.metrics.transactionsRefused += 1
            referee.acknowledged.recordUncertain(host: writer, rows: transaction.rows)
        }
        if error.isOutOfSpace { host.process?.core.handle(.writeFailed("\(error)"), now: clock.now) }
        // An earlier failure in the group may already have ended the process.
        if host.isUp, !storeFailed(at: host, "\(error)") {
            stores.failures.append("node:\(host.index) at \(clock.now): a transaction failed: \(error)")
        }
    }

    func committed(_ transaction: PlannedTransaction, _ outcome: TransactionOutcome, _ process: Process, at host: SimulatedHost) {
        timeline.trace.record(.transaction, host: host.index, at: clock.now)
        referee.metrics.transactionsAcknowledged += 1
        referee.workloads.done(transaction, changed: outcome.version != nil)
        if !transaction.statements.isEmpty { agents?.recovery.accepted(.write, by: host) }
        if let position = outcome.position, let positions = agents?.positions,
            let request = positions.answered(with: position, wanting: transaction.confirmations, at: host)
        {
            deliver(.commanded(.confirm(request)), to: host)
        }
        guard let version = outcome.version else { return }
        timeline.trace.record(number: version)
        for chunk in outcome.chunks { timeline.trace.record(bytes: chunk.body) }
        var rows: [RowWrite] = []
        rows.reserveCapacity(transaction.rows.count)
        for (row, result) in zip(transaction.rows, outcome.results) where result.rowsAffected > 0 { rows.append(row) }
        oracle.record(outcome.chunks, version: version, by: host)
        agents?.committed(outcome, version: version, rows: rows, isClients: !transaction.statements.isEmpty, at: host)
        PauseOperator(simulation: self).noteCommit(rows, transaction.own, outcome, version: version, by: host)
        if host.disk != nil, let actor = process.store?.actor {
            let reuse = versions.record(actor, version, by: host.index, isShared: isShared(actor), at: clock.now)
            if let reuse { referee.occurred(.versionReused, at: host, in: self, ": \(reuse)") }
        }
        referee.acknowledged.record(host: host.writer, actor: host.identity, version: version, rows: rows)
        referee.committed(ActorVersion(host.identity, version), by: host.index, at: clock.now)
        referee.metrics.lightBound.record(transport.network.latencyToFarthest(from: host.index))
        subscribers.awaitEvents(ActorVersion(host.identity, version), writtenBy: hostOf[host.identity], at: host)
        if let mutant {
            guard let chunks = injector.mutated(committed: outcome.chunks, by: mutant) else { return }
            deliver(.transactionCommitted(chunks), to: host)
        } else {
            deliver(.transactionCommitted(outcome.chunks), to: host)
        }
        guard transaction.confirmations > 0 else { return }
        let request = ConfirmationRequest(
            number: version, version: version, wanted: .atLeast(transaction.confirmations), patience: Self.confirmationTimeout)
        referee.metrics.wants(transaction.confirmations, of: ActorVersion(host.identity, version), by: host.index)
        deliver(.commanded(.confirm(request)), to: host)
    }
}
