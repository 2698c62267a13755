import PatinaProtocol
import PatinaStore

/// Runs store operations and background work. Hosts with disks use the same machinery as agents: a separate read connection, a checkpoint
/// connection and periodic maintenance. `docs/guides/live-runs.md` lists the differences.
extension Simulation {
    /// Schedules a store operation. Writes are serialised, and reads run concurrently.
    func startStore(_ task: StoreTask, _ token: StoreToken, at host: SimulatedHost) {
        referee.progress?.submitted(task, at: host.index, now: clock.now)
        let done: Instant
        switch task {
        case .apply, .saveMembers: done = write(at: host)
        case .snapshot where task.needsWriter: done = write(at: host)
        case .read, .audit, .snapshot: done = clock.now + host.diskRandom.duration(in: host.settings.machine.diskRead)
        }
        timeline.heap.push(.storeFinishes(host: host.index, processID: host.processID, task, token), at: done.nanoseconds)
    }

    /// Updates the members table. No node behaviour depends on it, so it takes no time and affects the trace only if the disk fails.
    func showMembers(_ changes: MemberChanges, at host: SimulatedHost) {
        if host.isLeased { return host.whenWriterIsFree { [unowned self] in showMembers(changes, at: host) } }
        guard let store = host.process?.store, store.failure == nil else { return }
        do throws(StoreError) {
            try store.show(changes)
        } catch {
            // Let the node's other effects run first, and end the process afterwards.
            if store.failure != nil {
                timeline.heap.push(.storeBreaks(host: host.index, processID: host.processID, reason: "\(error)"), at: clock.now.nanoseconds)
            }
        }
    }

    /// Reserves the writer for one operation, and returns the time at which it finishes.
    package func write(at host: SimulatedHost) -> Instant {
        host.diskFree = max(clock.now, host.diskFree) + host.diskRandom.duration(in: host.settings.machine.diskWrite)
        return host.diskFree
    }

    /// Performs an operation at its finish time, so that an earlier crash leaves no trace of it.
    package func storeFinishes(_ task: StoreTask, _ token: StoreToken, at host: SimulatedHost, processID: Int) {
        guard host.processID == processID, host.isUp else { return }
        let reply: StoreReply
        if let mutant {
            let asked = injector.mutated(task, by: mutant)
            let answer = asked.map { host.perform($0) } ?? injector.pretended(task)
            guard let delivered = injector.mutated(answer, at: host, by: mutant) else { return }
            reply = delivered
        } else {
            reply = host.perform(removals == nil ? sharedSchema?.mutated(task, at: host) ?? task : host.mutated(task))
        }
        chargeSyncs(to: host)
        timeline.trace.record(.stored, host: host.index, at: clock.now)
        timeline.trace.record(number: token.number)
        switch reply {
        case .applied(let changes, let refused): timeline.trace.record(number: UInt64(changes.count) << 32 | UInt64(refused.count))
        case .read(let chunks, let empties, _): timeline.trace.record(number: UInt64(chunks.count) << 32 | UInt64(empties.count))
        // The trace counts the chunks of a reply's public form.
        case .audit, .snapshot: timeline.trace.record(number: 1 << 32)
        case .unsupported: timeline.trace.record(number: 0)
        case .savedMembers: break
        case .failed(let reason):
            timeline.trace.record(number: .max)
            if case .apply(let chunks, _) = task { host.trust?.denials.take(unmerged: chunks) }
            if task.kind == .apply || task.kind == .saveMembers { host.process?.core.handle(.writeFailed(reason), now: clock.now) }
            if !storeFailed(at: host, reason) { stores.failures.append("node:\(host.index) at \(clock.now): \(reason)") }
        }
        // The failure may have ended the process.
        guard host.processID == processID, host.isUp else { return }
        // An agent's host has the records of a version before its node learns of that version.
        if agents != nil { mirror(at: host) }
        deliver(input: .storeReplied(token, reply), to: host)
        agents?.stored(task, reply, at: host, losses: losses)
        scheduleSchemaWork(of: host)
        checkpointIfLong(at: host)
        scheduleTurn(at: host)
    }

    func storeBreaks(at host: SimulatedHost, processID: Int, _ reason: String) {
        guard host.processID == processID, host.process != nil else { return }
        if !storeFailed(at: host, reason) { stores.failures.append("node:\(host.index) at \(clock.now): \(reason)") }
    }

    // MARK: Background work

    func beginMaintenance(at host: SimulatedHost) {
        guard host.disk != nil else { return }
        host.plan = MaintenancePlan(host.settings.machine.maintenance, now: clock.now)
        reportProgress(at: host)
        scheduleMaintenance(at: host)
    }

    /// Tells a store with a tombstone retention whether its node has caught up, unless a controller does.
    private func reportProgress(at host: SimulatedHost) {
        guard let process = host.process, agents == nil, process.core.settings.store.forgetsDeletions else { return }
        // The next report retries a failed write, and the store's next operation finds a broken disk.
        try? process.store?.noteProgress(hasFullHistory: process.node.hasFullHistory, isAudited: false)
    }

    private func scheduleMaintenance(at host: SimulatedHost) {
        let turn = max(host.plan.earliest, write(at: host))
        timeline.heap.push(.storeMaintains(host: host.index, processID: host.processID), at: turn.nanoseconds)
    }

    func storeMaintains(at host: SimulatedHost, processID: Int) {
        guard host.processID == processID, let store = host.process?.store else { return }
        reportProgress(at: host)
        if agents != nil { scheduleSchemaWork(of: host) }
        if let step = host.plan.next(now: clock.now), case .task(let task) = step {
            do throws(StoreError) {
                let hasMore = try store.maintain(task)
                host.plan.done(step, hasMore: hasMore, now: clock.now)
                timeline.trace.record(.schemaWork, host: host.index, at: clock.now)
            } catch {
                host.plan.failed(step, now: clock.now)
                noteFailure(of: error, at: host, "maintenance")
            }
            chargeSyncs(to: host)
        }
        guard host.processID == processID, host.isUp else { return }
        checkpointIfLong(at: host)
        scheduleMaintenance(at: host)
    }

    /// Schedules a checkpoint if the WAL is long, as an agent's writer does.
    func checkpointIfLong(at host: SimulatedHost) {
        guard let process = host.process, process.isLogLong() else { return }
        let turn = clock.now + host.diskRandom.duration(in: host.settings.machine.diskWrite)
        timeline.heap.push(.checkpoint(host: host.index, processID: host.processID), at: turn.nanoseconds)
    }

    func checkpoint(at host: SimulatedHost, processID: Int) {
        guard host.processID == processID, let process = host.process else { return }
        do throws(StoreError) {
            try process.runCheckpoint()
        } catch {
            noteFailure(of: error, at: host, "a checkpoint")
        }
        chargeSyncs(to: host)
    }

    /// Handles a failure of background work. The work is retried, unless the error is fatal, which ends the process as it would an agent.
    func noteFailure(of error: StoreError, at host: SimulatedHost, _ what: String) {
        let reason = "\(what) failed: \(error)"
        if !storeFailed(at: host, reason, failure: error.isFatal ? error : nil) {
            stores.failures.append("node:\(host.index) at \(clock.now): \(reason)")
        }
    }
}

extension SimulatedHost {
    fileprivate func perform(_ task: StoreTask) -> StoreReply {
        if let light { return light.perform(task, wall: wall.nanoseconds) }
        guard let process, let store = process.store else { preconditionFailure("a running host has a real or a light store") }
        if settings.machine.mutant == .deferredTakenAsApplied, case .apply(let chunks, let empties) = task {
            return process.perform(StoreTask(VersionGroup(chunks: chunks, empties: empties).operation), on: store)
        }
        return process.perform(task, on: store)
    }
}

extension Process {
    /// On a host with a disk, reads use a persistent connection separate from the writer's.
    fileprivate func perform(_ task: StoreTask, on store: Store) -> StoreReply {
        guard store.leavesCheckpoints, !task.needsWriter, task.kind != .snapshot else {
            return store.execute(task)
        }
        do throws(StoreError) {
            if reader == nil { reader = try store.makeReader() }
            return reader?.execute(task) ?? store.execute(task)
        } catch {
            return .failed(reason: "\(error)")
        }
    }

    fileprivate func isLogLong() -> Bool {
        guard let store else { return false }
        return store.leavesCheckpoints && log.needsCheckpoint(pages: store.logPages)
    }

    fileprivate func runCheckpoint() throws(StoreError) {
        guard let store else { return }
        if checkpointer == nil { checkpointer = try store.makeCheckpointer() }
        guard let outcome = try checkpointer?.run(), outcome.waitingPages > 0, outcome.isLeftToWriter else { return }
        _ = try store.finishCheckpoint()
    }

    /// Closes all connections. Committed data remains.
    func closeStorage() {
        reader?.close()
        checkpointer?.close()
        store?.close()
    }
}
