import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// The parts of a host's availability that other threads use.
struct AvailabilityLink: Sendable {
    let board = AvailabilityBoard()
    /// The work of a preparation, if `RuntimeConfiguration.awaitsPreparation` is set.
    let preparation = OneShot<@Sendable () async -> Void>()
    let ready = OneShot<Void>()
}

/// Performs the I/O that the host's controllers ask for.
extension NodeDriver {
    private static let queryTimeout = Duration.seconds(30)

    /// Passes an input to the controllers, and performs their outputs.
    func notify(_ input: ControllerInput) { withHost { $0.handle(input, now: .now) } }

    func withHost(_ body: (Host) -> Void) {
        loop.preconditionCurrent()
        guard let host = running?.host else { return }
        body(host)
        handleBacklog()
    }

    func perform(_ output: HostOutput) {
        switch output {
        case .deliver(let input): take(input)
        case .perform(let job): run(job)
        case .wake(let instant):
            hostAlarm?.cancel()
            hostAlarm = loop.schedule(at: instant) { [weak self] in self?.withHost { $0.wake(now: max(.now, instant)) } }
        case .prepare:
            monitor?.catchUpFilter.beginCounting(at: .now)
            Task { [weak self, link, loop, isAwaited = configuration.awaitsPreparation] in
                if isAwaited { await link.preparation.wait()?() }
                loop.execute { [weak self] in self?.notify(.prepared) }
            }
        case .publish(let view):
            running?.writer.follow(view)
            link.board.publish(view)
            if view.isReady { link.ready.complete(()) }
        case .publishHosts(let changes): link.board.publish(changes)
        case .migration(.send(let bytes, let address)): transmit(bytes, to: address)
        case .migration(.decided(let decision, let stage)):
            running?.writer.migrations.decide(decision, at: stage)
            if stage == .first { running?.writer.updateState { $0.queue.unparkMigrations() } }
        case .report: if ownHealth.findings != nil { report() }
        case .log(let level, let text, let metadata): logger.log(host: level, text, metadata)
        }
    }

    private func run(_ job: HostJob) {
        guard let writer = running?.writer, let readers = running?.readers else { return }
        let finish: @Sendable () -> Void = { [self] in loop.execute { self.withHost { $0.finished(job: job.number, now: .now) } } }
        switch job.work {
        case .write(let turn, let body):
            let work = WriterJob.Work.alone { [self] store in
                let versions = body(.success(store))
                if let adoption = versions.adoption { loop.execute { self.adopted(adoption) } }
                if !versions.chunks.isEmpty { loop.execute { self.transactionCommitted(versions.chunks) } }
                writer.recordObservers.publish(store)
                if turn == .schema { writer.schemaWatch.refresh(store) }
                finish()
            }
            let queued = WriterJob(id: .next(), timeout: nil, work: work) { error in
                _ = body(.failure(error))
                finish()
            }
            writer.submit(queued, to: turn == .ordinary ? .operation : .control)
        case .query(let statement, let answer):
            Task {
                do throws(StoreError) {
                    let batches = RowBatches(try await readers.stream(statement, timeout: Self.queryTimeout))
                    var hasRows = false
                    while let batch = try await batches.next() { hasRows = hasRows || !batch.isEmpty }
                    answer(.success(hasRows))
                } catch {
                    answer(.failure(error))
                }
                finish()
            }
        // Such jobs are rare, and each controller has one at a time.
        case .blocking(let body):
            startThread(named: "patina-host") {
                body()
                finish()
            }
        }
    }
}

extension NodeRuntime {
    /// Adds the controller of an optional component. It is made on the node's loop, and runs until the node stops.
    ///
    /// - Returns: false if the node has stopped.
    package func addController(_ make: @escaping @Sendable () -> any Controller) async -> Bool {
        await ask { driver in
            driver.withHost { $0.controllers?.add(make(), now: .now) }
            return driver.running != nil
        } ?? false
    }

    /// Passes on the state of this host's health checks. Calls from one task stay in order.
    package func report(_ checks: OwnChecks) { driver.loop.execute { [driver] in driver.notify(.ownChecks(checks)) } }

    /// Makes the controllers look at everything again.
    package func reviewControllers() { driver.loop.execute { [driver] in driver.notify(.review) } }
}

extension Logger {
    func log(host level: HostOutput.Level, _ text: String, _ metadata: [String: String]) {
        switch level {
        case .info: info("\(text)", metadata: metadata)
        case .notice: notice("\(text)", metadata: metadata)
        case .warning: warning("\(text)", metadata: metadata)
        case .error: error("\(text)", metadata: metadata)
        }
    }
}
