import PatinaProtocol
import PatinaSimScenario
import PatinaStore

extension Simulation {
    func changeSchema(of host: Host, to change: SchemaChange) {
        host.schemaChange = change
        host.lacksRoomForSchema = false
        guard let store = host.process?.store else { return }
        defer { if mutant == .backfillSent { backfill(host) } }
        do throws(StoreError) {
            _ = try store.applySchema(change.files, allowDestructive: change.allowDestructive)
            noteSchema(of: store, at: host)
        } catch {
            // Whoever rolls the schema out is told, makes room, and does it again.
            host.lacksRoomForSchema = error.isOutOfSpace && host.disk?.faults.capacity != nil
            if host.lacksRoomForSchema { return }
            // A process that ends with its disk gets the schema at its next start.
            if storeFailed(at: host, "\(error)", failure: error.isFatal ? error : nil) { return }
            stores.failures.append("node:\(host.index) at \(clock.now): the schema cannot be changed: \(error)")
        }
        scheduleUpkeep(of: host)
        scheduleTurn(at: host)
    }

    /// Gives a store that was just opened the schema of its machine, and lets it finish what an earlier process left.
    func applySchema(to store: Store, of host: Host) throws(StoreError) {
        // A copy of the template has the first one. A backup may have a later one than the machine that it is put back to.
        if scenario.hasDisks, host.life == 0 || host.schemaChange == nil {
            _ = try store.applySchema(scenario.schema, allowDestructive: changesSchemas)
        }
        if let change = host.schemaChange { _ = try store.applySchema(change.files, allowDestructive: change.allowDestructive) }
        noteSchema(of: store, at: host)
        while store.needsUpkeep { _ = try store.upkeep() }
        host.isUpkeepScheduled = false
    }

    private func noteSchema(of store: Store, at host: Host) {
        guard changesSchemas else { return }
        losses.note(
            store.tableAndColumnNames, forgone: store.forgoneNames, at: host.index, isNew: store.ledger.actors.isEmpty)
    }

    /// Lets the store do a step of what it does by itself, once it is its turn.
    func scheduleUpkeep(of host: Host) {
        guard let store = host.process?.store, store.needsUpkeep || store.isResuming, !host.isUpkeepScheduled else { return }
        host.isUpkeepScheduled = true
        let turn = store.needsUpkeep ? write(at: host) : clock.now + Self.resumptionLook
        timeline.heap.push(.storeUpkeep(host: host.index, life: host.life), at: turn.nanoseconds)
    }

    package func storeUpkeep(at host: Host, life: Int) {
        guard host.life == life, let store = host.process?.store, mutant != .waitingForgotten else { return }
        host.isUpkeepScheduled = false
        do throws(StoreError) {
            let done = try store.upkeep()
            timeline.trace.record(.upkeep, host: host.index, at: clock.now)
            timeline.trace.record(number: UInt64(done.changes.count))
            if !done.update.isEmpty, mutant != .waitingNotTold { deliver(input: .storeUpdated(done.update), to: host) }
            scheduleTurn(at: host)
        } catch {
            noteFailure(of: error, at: host, "upkeep")
            guard host.life == life, host.isUp, error.isOutOfSpace else { return }
        }
        scheduleUpkeep(of: host)
    }

    /// True for a transaction that names a table or column which this node does not have, in a scenario where nodes differ.
    func isRefusedForSchema(_ error: StoreError) -> Bool {
        guard changesSchemas, case .sqlite(_, let message, _) = error else { return false }
        return message.hasPrefix("no such table") || message.hasPrefix("no such column") || message.contains("has no column named")
    }
}
