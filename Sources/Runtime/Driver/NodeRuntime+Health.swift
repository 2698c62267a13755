import PatinaAccess
import PatinaFeeds
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import Synchronization

/// Thread-safe access to a runtime's `HealthMonitor`. It also adds the symptoms that the node's loop does not know of.
final class SharedHealthMonitor: Sendable {
    struct Check { let symptoms: @Sendable () -> [Symptom] }

    let monitor: Mutex<HealthMonitor>
    /// The health checks that the agent has added.
    let others = Mutex<[Check]>([])
    let schemaFailure = Mutex<SchemaFailure?>(nil)
    private let watchdog: Watchdog
    private let path: String?

    init(_ configuration: RuntimeConfiguration, watchdog: Watchdog, logger: Logger) {
        monitor = Mutex(HealthMonitor(configuration.healthSettings, now: .now) { logger.log(host: $0, $1, $2) })
        self.watchdog = watchdog
        path = if case .file(let path) = configuration.location { path } else { nil }
    }

    @discardableResult
    func take(_ sample: HealthMonitor.Sample) -> (problems: [String], freeBytes: UInt64?) {
        var sample = sample
        // Only the number of seconds changes, so the text without digits identifies the problem.
        sample.symptoms += watchdog.overdue.map { Symptom(.other, $0, about: $0.filter { !$0.isNumber }) }
        sample.symptoms += others.withLock { $0 }.flatMap { $0.symptoms() }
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
        healthMonitor.others.withLock { $0.append(SharedHealthMonitor.Check(symptoms: symptoms)) }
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
        guard let monitor, let observation, let writer = running?.writer else { return nil }
        let now = Instant.now
        var others = writer.derivedDataProblems.map { Symptom(.other, $0) } + (configuration.quarantine?.symptoms ?? [])
        if let blocked = writer.blockage(at: now) { others.append(blocked) }
        others += monitor.symptoms(among: members, isAlone: isAlone)
        var sample = controllers?.sampleHealth(observation, others: others, hasLeft: left.current != nil, now: now)
        sample?.clocks = ClockJumpDetector.read(configuration.store.wallClock, against: bootTime)
        return sample
    }
}
