import PatinaAccess
import PatinaFeeds
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import Synchronization

/// Thread-safe access to a runtime's `HealthMonitor`. It also adds the symptoms that the node's loop does not know of.
final class SharedHealthMonitor: Sendable {
    struct Others { var symptoms: @Sendable () -> [Symptom] = { [] } }

    let monitor: Mutex<HealthMonitor>
    /// The health checks that the agent has added.
    let others = Mutex(Others())
    let schemaFailure = Mutex<SchemaFailure?>(nil)
    private let watchdog: Watchdog
    private let path: String?

    init(_ configuration: RuntimeConfiguration, watchdog: Watchdog, logger: Logger) {
        monitor = Mutex(HealthMonitor(configuration.healthSettings, now: .now, logger: logger))
        self.watchdog = watchdog
        path = if case .file(let path) = configuration.location { path } else { nil }
    }

    @discardableResult
    func take(_ sample: HealthMonitor.Sample) -> (problems: [String], freeBytes: UInt64?) {
        var sample = sample
        // Only the number of seconds changes, so the text without digits identifies the problem.
        sample.symptoms += watchdog.overdue.map { Symptom(.other, $0, about: $0.filter { !$0.isNumber }) }
        sample.symptoms += others.withLock { $0 }.symptoms()
        if let failure = schemaFailure.withLock({ $0 }) { sample.symptoms.append(failure.symptom) }
        if let path, let free = Files.freeBytes(at: path) { sample.disk = (path, free) }
        return (monitor.withLock { [sample] in $0.take(sample) }, sample.disk?.free)
    }
}

extension NodeRuntime {
    package func healthProblems() async -> [HealthProblem] {
        guard let sample = await ask({ $0.sampleHealth() }) ?? nil else { return [] }
        healthMonitor.take(sample)
        return healthMonitor.monitor.withLock { $0.healthProblems }
    }

    /// Adds a source of health problems. `symptoms` is called often, on any thread, and must not block.
    package func addHealthCheck(_ symptoms: @escaping @Sendable () -> [Symptom]) {
        healthMonitor.others.withLock { $0.symptoms = symptoms }
    }

    /// Samples subscriptions periodically until the node stops, and tables less often, because they may need a scan.
    ///
    /// Everything else is sampled for the gossiped health report, so problems are logged even if no client asks.
    func startHealthSampling() {
        let settings = driver.configuration.healthSettings
        Task { [weak self] in
            while (try? await Task.sleep(for: settings.readingPeriod)) != nil, let self, await ask({ $0.running != nil }) == true {
                let load = await subscriptions.loads().queries.map { DatabaseStatistics.Subscription($0) }
                healthMonitor.monitor.withLock { $0.take(subscriptions: load, now: .now) }
                guard healthMonitor.monitor.withLock({ $0.wantsTables(now: .now) }) else { continue }
                let tables = await census.tables()
                healthMonitor.monitor.withLock { $0.take(tables: tables, now: .now) }
            }
        }
    }
}

extension NodeDriver {
    /// Nil unless the driver is running.
    func sampleHealth() -> HealthMonitor.Sample? {
        checkCertificates()
        guard let monitor else { return nil }
        let (observation, now, wallClock) = (self.observation, Instant.now, configuration.store.wallClock)
        var sample = HealthMonitor.Sample(at: now, wall: wallClock() / 1_000_000, clocks: ClockJumpDetector.read(wallClock))
        sample.symptoms = running?.writer.pauseProblems ?? []
        let isWaitingNamed = !sample.symptoms.isEmpty || observation.deferredVersionsProblem != nil
        sample.symptoms += (running?.writer.derivedDataProblems ?? []).map { Symptom(.other, $0) }
        sample.symptoms += configuration.quarantine?.symptoms ?? []
        if let blocked = running?.writer.blockage(at: now) { sample.symptoms.append(blocked) }
        sample.symptoms += monitor.symptoms(observation)
        sample.symptoms += Symptom.refusals(
            running?.node.refusedWrites ?? [], among: observation.members, isWaitingNamed: isWaitingNamed, now: now)
        if let withheld = Symptom.withholding(running?.node.withheldWrites(at: now), now: now) { sample.symptoms.append(withheld) }
        let mayHaveFailures =
            observation.members.contains { $0.state == .down } || controllers?.availability.roster.hasRemembered == true
            || running?.node.memberHealth.contains { $0.departure?.state == .down } == true
        if mayHaveFailures { sample.symptoms += Symptom.down(among: controllers?.hostStates(now: now) ?? [], wall: sample.wall) }
        if let apart = leads.symptom(among: observation.members, now: now) { sample.symptoms.append(apart) }
        sample.symptoms += controllers?.symptoms ?? []
        sample.hasCaughtUp = controllers?.readiness.hasReceivedAll == true
        (sample.behind, sample.missingVersions) = (ownHealth.lagMeter.behind, ownHealth.missingVersions)
        sample.repaired = observation.audit.repaired
        sample.hasLeft = left.current != nil
        if let removalProblem {
            sample.symptoms = [Symptom(.cutOff, removalProblem, about: "removed")] + sample.symptoms.filter { $0.kind != .cutOff }
            (sample.isRemoved, sample.hasLeft) = (true, false)
        }
        return sample
    }
}
