import PatinaHost
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Performs the I/O that the hosts' controllers ask for.
extension Simulation {
    private static let schemaReadingPause = Duration.milliseconds(500)

    func performOutputs(of process: Process, at host: SimulatedHost) {
        while host.process === process, let output = process.core.nextOutput() {
            switch output {
            case .deliver(let input): deliver(input: input, to: host)
            case .perform(let job):
                if case .write(.urgent, _) = job.work { process.agent?.urgentWrites += 1 }
                if case .write = job.work { schedule(.job(job), at: host, write(at: host)) } else { schedule(.job(job), at: host) }
            case .wake(let instant): schedule(.wake, at: host, max(instant, clock.now))
            case .prepare: if let services = host.services { services.controller.prepare() } else { schedule(.preparation, at: host) }
            case .publish(let view):
                let wasDelaying = process.delaysWrites()
                process.agent?.view = view
                agents?.availability.published(view, by: host)
                host.services?.catalogue.availability.publish(view)
                // A stopping agent refuses the transactions that it has delayed.
                if wasDelaying, !process.isStopping { scheduleCommit(at: host) }
            case .publishHosts(let changes): host.services?.catalogue.availability.publish(changes)
            case .migration(.send(let bytes, let address)): transport.sendMessage(bytes, from: host, to: address)
            case .migration(.decided(let decision, _)): host.whenWriterIsFree { process.agent?.migration.resume.take()?(decision) }
            case .report: sendHealthReport(at: host)
            case .log(_, let text, let metadata):
                referee.recorder?.note(host.index, .sync, metadata["reason"].map { "\(text): \($0)" } ?? text, at: clock.now)
            }
        }
    }

    /// An agent opens its listeners while its node is already syncing.
    func scheduleListeners(at host: SimulatedHost) {
        schedule(.listeners, at: host, clock.now + host.diskRandom.duration(in: .milliseconds(1) ... .milliseconds(300)))
    }

    /// - Parameter time: by default, the work takes as long as a read.
    func schedule(_ work: ControllerWork, at host: SimulatedHost, _ time: Instant? = nil) {
        let time = time ?? clock.now + host.diskRandom.duration(in: host.settings.machine.diskRead)
        timeline.heap.push(.controllerWork(host: host.index, processID: host.processID, work), at: time.nanoseconds)
    }

    func finish(_ work: ControllerWork, at host: SimulatedHost, processID: Int) {
        guard host.processID == processID, let process = host.process else { return }
        timeline.trace.record(.timer, host: host.index, at: clock.now)
        switch work {
        case .wake: process.core.wake(now: clock.now)
        case .preparation: process.core.handle(.prepared, now: clock.now)
        case .listeners where host.listenerFailures > 0: break
        case .listeners:
            for controller in process.agent?.controllers ?? [] { process.core.controllers?.add(controller, now: clock.now) }
            if let controller = host.trust?.controller { process.core.controllers?.add(controller, now: clock.now) }
            host.services?.listen()
        case .migrationRetry: process.agent?.migration.resume.take()?(nil)
        case .schemaReading:
            process.agent?.pausesReading = false
            mirror(at: host)
        case .job(let job):
            run(job.work, of: process, at: host)
            guard host.process === process else { return }
            process.core.finished(job: job.number, now: clock.now)
        }
        performOutputs(of: process, at: host)
    }

    private func run(_ work: HostJob.Work, of process: Process, at host: SimulatedHost) {
        guard let store = process.store else { return }
        switch work {
        case .blocking(let body): body()
        case .query(let query, let answer): answer(Result { () throws(StoreError) in try !process.rows(of: query).isEmpty })
        case .write(let turn, let body):
            if turn == .urgent { process.agent?.urgentWrites -= 1 }
            if turn == .schema { process.agent?.pausesReading = false }
            let versions = body(.success(store))
            chargeSyncs(to: host)
            if let failure = store.failure { return noteFailure(of: failure, at: host, "a controller's write") }
            if let adoption = versions.adoption { adopted(adoption, process, at: host) }
            agents?.keys.controllerWrote(versions.chunks, at: host)
            committed(versions.chunks, process, at: host)
            scheduleSchemaWork(of: host)
            checkpointIfLong(at: host)
            scheduleTurn(at: host)
        }
    }

    private func adopted(_ rows: AdoptedRows, _ process: Process, at host: SimulatedHost) {
        let announced: [UInt64] = Set(rows.chunks.map(\.id.version)).sorted()
        for version in announced { committed(rows.chunks.filter { $0.id.version == version }, process, at: host) }
        guard let last = announced.last, last < rows.versions.upperBound else { return }
        deliver(.storeChanged([.completed(host.identity, versions: (last + 1)...rows.versions.upperBound)]), to: host)
    }

    /// Passes changes of the cluster records and of the schema to a host, as an agent's writer does after each turn.
    ///
    /// - Parameter isStarting: the process is new, and its node has not started.
    func mirror(at host: SimulatedHost, isStarting: Bool = false) {
        guard removals != nil || agents != nil, !host.isLeased, let process = host.process, let store = process.store else { return }
        // The next call retries a failed read.
        let changed =
            if let trust { trust.nextRecords(at: host, in: store, isStarting: isStarting) } else { try? process.records.next(in: store) }
        if var records = changed ?? (isStarting ? [] : nil) {
            removals?.review(&records, at: host, isStarting: isStarting, in: self)
            process.core.take(records, now: clock.now)
        }
        if !isStarting, let agent = process.agent {
            let revision = store.schemaRevision &+ store.clusterRecordRevision
            let isDue = agent.schema?.revision != revision || agent.schema?.summary.pending.isEmpty == false
            if isDue, !agent.pausesReading, let summary = try? agent.schemaReader.read(store) {
                agent.pausesReading = true
                schedule(.schemaReading, at: host, clock.now + Self.schemaReadingPause)
                if summary != agent.schema?.summary { process.core.handle(.schemaChanged(summary), now: clock.now) }
                agent.schema = (summary, revision)
            }
        }
        performOutputs(of: process, at: host)
    }
}
