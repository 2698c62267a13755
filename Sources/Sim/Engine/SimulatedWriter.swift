import PatinaHost
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Runs a host's interactive transactions in virtual time, with the `LeaseTurn` of an agent's writer.
///
/// The SQLite transaction stays open between events. Readers, subscribers and faults go on meanwhile, and all other writes wait.
struct SimulatedWriter {
    private typealias Turn = LeaseTurn<ProcessLeases.Driver>

    /// The length of the writer's queue, as in an agent.
    private static let waitingLimit = 1_024

    private let simulation: Simulation
    private let host: SimulatedHost

    init(_ simulation: Simulation, _ host: SimulatedHost) { (self.simulation, self.host) = (simulation, host) }

    private var now: Instant { simulation.clock.now }
    private var machine: NodeSettings.Machine { host.settings.machine }

    // MARK: The queue

    /// Queues a workload's transaction. `node.interactive` decides whether its statements are sent one by one.
    func submit(_ transaction: PlannedTransaction) {
        guard machine.interactiveShare > 0, host.light == nil, let row = transaction.rows.first,
            host.clientRandom.chance(partsPerMillion: machine.interactiveShare)
        else { return enqueue(transaction, of: nil) }
        let table = simulation.workloads.tables[row.table]
        submit(WorkloadLeaseClient(transaction, table: table, think: machine.thinkTime, using: &host.clientRandom))
    }

    /// The host must have a simulated disk, because readers of an in-memory database would have to wait for the lease.
    func submit(_ client: any LeaseClient) {
        var transaction = client.transaction
        transaction.isInteractive = true
        enqueue(transaction, of: client)
    }

    private func enqueue(_ transaction: PlannedTransaction, of client: (any LeaseClient)?) {
        // An interactive client may give up by itself.
        if client == nil { simulation.agents?.recovery.sent(.write, to: host) }
        guard let process = host.process, !process.isStopping, process.writeRefusal == nil, host.waiting.count < Self.waitingLimit else {
            client?.ended(.failure(.closed))
            return simulation.refuse(at: host)
        }
        host.waiting.append(transaction)
        if let client { process.leases.waiting.append(client) }
        simulation.scheduleCommit(at: host)
    }

    /// Keeps an event that needs a leased writer until the turn ends. Returns true if it did.
    static func defers(_ event: SimulatorEvent, in simulation: Simulation) -> Bool {
        guard event.needsWriter, let index = simulation.receiver(of: event), simulation.hosts[index].isLeased else { return false }
        let isMerge = if case .storeFinishes(_, _, .apply, _) = event { true } else { false }
        simulation.hosts[index].whenWriterIsFree(isMerge: isMerge) { [unowned simulation] in simulation.handle(event) }
        return true
    }

    // MARK: A turn

    /// Starts or continues a turn of leases. Returns false if the writer's next work is not a lease.
    func advance() -> Bool {
        guard host.isLeased || host.waiting.first?.isInteractive == true, let process = host.process, let store = process.store else {
            return false
        }
        let leases = process.leases
        let turn = leases.turn ?? startTurn(store, leases)
        host.isAwaited = true
        if let lease = leases.open { serve(lease, turn, store, leases) }
        while leases.open == nil, turn.admitsLease, host.waiting.first?.isInteractive == true { begin(turn, leases) }
        if let lease = leases.open {
            let check = now + LeaseBudget.checkInterval
            let due = max(now, min(lease.next.at, check, turn.schedule.deadline ?? check))
            simulation.timeline.heap.push(.transactionFinishes(host: host.index, processID: host.processID), at: due.nanoseconds)
        } else {
            host.isAwaited = false
        }
        settle(turn, process)
        return true
    }

    /// Rolls the open lease back and ends the turn, for an operator's command that needs the writer at once.
    func evict() {
        guard let process = host.process, let turn = process.leases.turn, let lease = process.leases.open else { return }
        giveUp(lease, .closed, turn, process.leases)
        settle(turn, process)
    }

    private func startTurn(_ store: Store, _ leases: ProcessLeases) -> Turn {
        simulation.hasLeases = true
        simulation.agents?.availability.beginsWriting(at: host)
        let driver = ProcessLeases.Driver(leases: leases, host: host, store: store, clock: simulation.clock)
        let schedule = CommitSchedule(syncTime: (host.syncTime ?? machine.diskWrite).upperBound, now: now)
        let turn = Turn(store, schedule, driver: driver, mutant: machine.mutant?.ofHost)
        (leases.turn, leases.syncedLedger) = (turn, store.ledger)
        return turn
    }

    private func begin(_ turn: Turn, _ leases: ProcessLeases) {
        host.waiting.removeFirst()
        let lease = SimulatedLease(leases.waiting.removeFirst(), timeout: machine.leaseTimeout, now: now)
        do throws(StoreError) { try turn.begin(by: nil) } catch { return turn.fail(lease, error) }
        leases.open = lease
        ask(lease, after: [])
    }

    private func ask(_ lease: SimulatedLease, after results: [StatementResult]) {
        let (think, step) = lease.client.next(after: results)
        lease.next = (step, now + think)
        if case .abandon = step { lease.next.at = now + machine.leaseTimeout * 2 }
    }

    private func serve(_ lease: SimulatedLease, _ turn: Turn, _ store: Store, _ leases: ProcessLeases) {
        let step = lease.next.at <= now ? lease.next.step : nil
        if case .commit = step {
            if !leases.unsynced.isEmpty { simulation.agents?.outcome.sharedSyncs += 1 }
            (leases.open, lease.syncsAtCommit) = (nil, host.logSyncs)
            leases.unsynced.append(lease)
            return turn.finish(lease)
        }
        let isUrgent = !host.waiting.isEmpty || leases.deferred.contains { $0.isMerge }
        lease.budget.waited(until: now, isWanted: isUrgent || !leases.deferred.isEmpty, isUrgent: isUrgent, hasRequest: step != nil)
        if let excess = lease.budget.excess {
            simulation.agents?.outcome.evictedLeases += 1
            return giveUp(lease, excess, turn, leases)
        }
        do throws(StoreError) {
            switch step {
            case nil, .commit: try turn.wait()
            case .run(let statements): try run(statements, of: lease, turn, store, leases)
            case .cancel(let statements):
                let result = turn.run(statements) { store.interrupter.setInterrupting(true) }
                store.interrupter.setInterrupting(false)
                if case .failure(let error) = result, error.isFatal { throw error }
                if !turn.group.isOpen, !leases.unsynced.isEmpty { simulation.agents?.outcome.restoredGroups += 1 }
                giveUp(lease, .interrupted, turn, leases)
            case .rollBack, .abandon: giveUp(lease, .interrupted, turn, leases)
            }
        } catch {
            leases.open = nil
            turn.fail(lease, error)
        }
    }

    private func run(
        _ statements: [Statement], of lease: SimulatedLease, _ turn: Turn, _ store: Store, _ leases: ProcessLeases
    ) throws(StoreError) {
        let bound = lease.client.transaction.own.flatMap { simulation.sqlRunner?.workloadBounds[$0.index] }
        let result = turn.run(statements) { bound?.begin(on: store.interrupter) }
        bound?.end(on: store.interrupter)
        let results = try result.get()
        lease.results += results
        simulation.agents?.commits.answered(lease, beside: leases.unsynced, at: host)
        ask(lease, after: results)
    }

    private func giveUp(_ lease: SimulatedLease, _ reason: StoreError, _ turn: Turn, _ leases: ProcessLeases) {
        (leases.open, lease.isGivenUp) = (nil, true)
        turn.fail(lease, reason)
    }

    /// Reports what the turn has published, and ends it if no lease is open.
    private func settle(_ turn: Turn, _ process: Process) {
        let leases = process.leases
        if leases.open == nil {
            turn.close()
            (leases.turn, leases.syncedLedger) = (nil, nil)
        } else {
            guard !leases.published.isEmpty else { return }
            simulation.agents?.outcome.earlySyncs += 1
        }
        simulation.chargeSyncs(to: host)
        report(process)
        if host.process === process, let failure = process.store?.failure { simulation.noteFailure(of: failure, at: host, "a lease") }
        guard host.process === process else { return }
        simulation.checkpointIfLong(at: host)
        simulation.scheduleTurn(at: host)
        while leases.turn == nil, !leases.deferred.isEmpty { leases.deferred.removeFirst().run() }
        if host.process === process { simulation.scheduleCommit(at: host) }
    }

    private func report(_ process: Process) {
        // A failure may end the process, which changes `writer`.
        let (published, writer) = (process.leases.published, host.writer)
        process.leases.published = []
        for point in process.store?.chaos.takeFired() ?? [] { simulation.referee.metrics.struck(point) }
        for (lease, result, logSyncs) in published {
            switch result {
            case .success(var outcome):
                simulation.agents?.commits.published(result, afterSyncs: logSyncs - (lease.syncsAtCommit ?? logSyncs), at: host)
                outcome.results = lease.results
                if outcome.version != nil { simulation.versionLog?.add(outcome.chunks) }
                simulation.committed(lease.client.transaction, outcome, process, at: host)
            case .failure where lease.isGivenUp: simulation.refuse(at: host)
            case .failure(.interrupted) where lease.syncsAtCommit != nil:
                simulation.agents?.commits.undone(at: host)
                simulation.refuse(at: host)
            case .failure(let error): simulation.failed(lease.client.transaction, error, writer, at: host)
            }
            lease.client.ended(result)
        }
    }
}

extension SimulatorEvent {
    /// An agent would do it on the writer's thread.
    fileprivate var needsWriter: Bool {
        switch self {
        case .storeFinishes(_, _, let task, _): task.needsWriter || task.kind == .snapshot
        case .controllerWork(_, _, .job(let job)): if case .write = job.work { true } else { false }
        case .schemaWork, .storeMaintains, .resolvesClone, .checkpoint, .controllerWork(_, _, .migrationRetry): true
        default: false
        }
    }
}
