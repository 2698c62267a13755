import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Applies schema changes to simulated hosts, and runs the background work that follows.
extension Simulation {
    /// How often a store that is resuming a table is polled. An agent's writer polls once a second.
    private static let resumptionPollInterval = Duration.milliseconds(500)

    func changeSchema(of host: SimulatedHost, to change: SchemaChange) {
        host.schemaChange = change
        host.lacksSpaceForSchema = false
        whenRunning(host) { $0.reloadSchema(at: $1) }
    }

    private func reloadSchema(at host: SimulatedHost) {
        SimulatedWriter(self, host).evict()
        guard let store = host.process?.store, let change = host.schemaChange else { return }
        defer { if mutant == .backfillSent { backfill(host) } }
        do throws(StoreError) {
            _ = try store.applySchema(change.files, allowDestructive: change.allowDestructive)
            noteSchema(of: store, at: host)
        } catch {
            // The operator sees the error, frees disk space, and retries.
            host.lacksSpaceForSchema = error.isOutOfSpace && host.disk?.faults.capacity != nil
            if host.lacksSpaceForSchema { return }
            // If the disk fault ended the process, the schema is applied at its next start.
            if storeFailed(at: host, "\(error)", failure: error.isFatal ? error : nil) { return }
            stores.failures.append("node:\(host.index) at \(clock.now): the schema cannot be changed: \(error)")
        }
        scheduleSchemaWork(of: host)
        scheduleTurn(at: host)
    }

    /// Applies the host's schema to a newly opened store, and finishes schema work left by the previous process.
    func applySchema(to store: Store, of host: SimulatedHost) throws(StoreError) {
        // The template already has the initial schema. A restored backup may have a newer schema than its host.
        if scenario.hasDisks, host.processID == 0 || host.schemaChange == nil {
            _ = try store.applySchema(scenario.agentFiles, allowDestructive: changesSchemas)
        }
        if let change = host.schemaChange { _ = try store.applySchema(change.files, allowDestructive: change.allowDestructive) }
        noteSchema(of: store, at: host)
        // Work on a shared schema can write versions, so it waits until the node can announce them.
        while sharedSchema == nil, store.needsUpkeep { _ = try store.upkeep() }
        host.isSchemaWorkScheduled = false
    }

    private func noteSchema(of store: Store, at host: SimulatedHost) {
        guard changesSchemas, sharedSchema == nil else { return }
        losses.note(
            store.tableAndColumnNames, forgone: store.droppedNames, at: host.index, isNew: store.ledger.actors.isEmpty)
    }

    /// Schedules one step of the store's background schema work.
    ///
    /// - Parameter hasFailed: the last step found the disk full. A retry without a pause would be a busy loop.
    func scheduleSchemaWork(of host: SimulatedHost, hasFailed: Bool = false) {
        guard let store = host.process?.store, store.needsUpkeep || store.isResuming, !host.isSchemaWorkScheduled else { return }
        host.isSchemaWorkScheduled = true
        var turn = store.needsUpkeep && !hasFailed ? write(at: host) : clock.now + Self.resumptionPollInterval
        // The few rows of `random-history` stand for large tables, whose rebuild lasts until the next migrations.
        if store.migrations.isRebuilding, clock.now < .zero + (scenario.duration - scenario.drain),
            scenario.faults.contains(where: { $0.kind == "random-history" })
        {
            turn = turn + .milliseconds(150)
        }
        timeline.heap.push(.schemaWork(host: host.index, processID: host.processID), at: turn.nanoseconds)
    }

    package func schemaWork(at host: SimulatedHost, processID: Int) {
        guard host.processID == processID, let process = host.process, let store = process.store else { return }
        guard mutant != .waitingForgotten, host.settings.machine.mutant != .declarationsIgnored else { return }
        host.isSchemaWorkScheduled = false
        do throws(StoreError) {
            let done = if let agents { try agents.drops.upkeep(store, at: host) } else { try store.upkeep() }
            timeline.trace.record(.schemaWork, host: host.index, at: clock.now)
            timeline.trace.record(number: UInt64(done.changes.count))
            committed(done.written, process, at: host)
            if agents != nil { mirror(at: host) }
            if !done.update.isEmpty, mutant != .waitingNotTold { deliver(input: .storeUpdated(done.update), to: host) }
            if !done.update.changes.isEmpty { agents?.read(at: host, losses: losses) }
            scheduleTurn(at: host)
        } catch {
            noteFailure(of: error, at: host, "upkeep")
            if host.processID == processID, host.isUp, error.isOutOfSpace { scheduleSchemaWork(of: host, hasFailed: true) }
            return
        }
        scheduleSchemaWork(of: host)
    }
}

extension StoreError {
    /// True if SQLite reports a missing table or column, or if the table is being migrated. An agent would retry the latter.
    var isRefusedForSchema: Bool {
        guard case .sqlite(_, let message, _) = self else { return self == .heldByMigration }
        return message.hasPrefix("no such table") || message.hasPrefix("no such column") || message.contains("has no column named")
    }
}

extension SimulatedHost {
    /// Seeds the schema on a node that runs no `SchemaController`, so that it has the tables from its start as with schema files.
    func seedSchema(in simulation: Simulation) {
        guard let process, let store = process.store, !store.isSchemaShared else { return }
        do throws(StoreError) {
            simulation.committed(try store.seedSharedSchema(simulation.scenario.schema).adoption?.chunks ?? [], process, at: self)
        } catch {
            simulation.noteFailure(of: error, at: self, "seeding")
        }
    }
}
