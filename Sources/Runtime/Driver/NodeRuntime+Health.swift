import PatinaAccess
import PatinaFeeds
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import Synchronization

/// Holds the `HealthMonitor` of a runtime for any thread, and adds to a look what the node's loop does not know.
final class SharedHealthMonitor: Sendable {
    struct Others { var symptoms: @Sendable () -> [Symptom] = { [] } }

    let watch: Mutex<HealthMonitor>
    /// What the doors have to say.
    let others = Mutex(Others())
    let schemaFailure = Mutex<SchemaFailure?>(nil)
    private let watchdog: Watchdog
    private let path: String?

    init(_ configuration: RuntimeConfiguration, watchdog: Watchdog, logger: Logger) {
        watch = Mutex(HealthMonitor(configuration.healthSettings, now: .now, logger: logger))
        self.watchdog = watchdog
        path = if case .file(let path) = configuration.location { path } else { nil }
    }

    @discardableResult
    func take(_ look: HealthMonitor.Look) -> (problems: [String], freeBytes: UInt64?) {
        var look = look
        // Its seconds change, and nothing else.
        look.symptoms += watchdog.overdue.map { Symptom(.other, $0, about: $0.filter { !$0.isNumber }) }
        look.symptoms += others.withLock { $0 }.symptoms()
        if let failure = schemaFailure.withLock({ $0 }) { look.symptoms.append(failure.symptom) }
        if let path, let free = Files.freeBytes(at: path) { look.disk = (path, free) }
        return (watch.withLock { [look] in $0.take(look) }, look.disk?.free)
    }
}

extension NodeRuntime {
    package func healthProblems() async -> [HealthProblem] {
        guard let look = await ask({ $0.sampleHealth() }) ?? nil else { return [] }
        healthMonitor.take(look)
        return healthMonitor.watch.withLock { $0.healthProblems }
    }

    /// From now on these count among the troubles of this host. `symptoms` is called often, on any thread, and must not block.
    package func addHealthCheck(_ symptoms: @escaping @Sendable () -> [Symptom]) {
        healthMonitor.others.withLock { $0.symptoms = symptoms }
    }

    /// Looks at subscriptions, and seldom at tables, which may have to be counted for it. Ends with the node.
    ///
    /// All else is looked at for what the other members are told, so the log hears of a trouble also when nobody asks.
    func startHealthSampling() {
        let settings = driver.configuration.healthSettings
        Task { [weak self] in
            while (try? await Task.sleep(for: settings.readingPeriod)) != nil, let self, await ask({ $0.running != nil }) == true {
                let followed = await subscriptions.loads().queries.map { DatabaseStatistics.Subscription($0) }
                healthMonitor.watch.withLock { $0.take(subscriptions: followed, now: .now) }
                guard healthMonitor.watch.withLock({ $0.wantsTables(now: .now) }) else { continue }
                let tables = await census.tables()
                healthMonitor.watch.withLock { $0.take(tables: tables, now: .now) }
            }
        }
    }
}

extension NodeDriver {
    /// Nil when the driver does not run.
    func sampleHealth() -> HealthMonitor.Look? {
        lookAtCertificates()
        guard let watch else { return nil }
        let (sight, now, wallClock) = (self.sight, Instant.now, configuration.store.wallClock)
        var look = HealthMonitor.Look(at: now, wall: wallClock() / 1_000_000, clocks: ClockJumps.read(wallClock))
        // These begin with "the table NAME".
        look.symptoms = (running?.writer.pauseProblems ?? []).map { text in
            Symptom(.other, text, about: text.split(separator: " ").prefix(3).joined(separator: " "))
        }
        let isWaitingNamed = !look.symptoms.isEmpty || sight.unfitting != nil
        look.symptoms += (running?.writer.derivedDataProblems ?? []).map { Symptom(.other, $0) }
        look.symptoms += configuration.quarantine?.symptoms ?? []
        look.symptoms += watch.symptoms(sight)
        look.symptoms += Symptom.refusals(running?.node.refusedWrites ?? [], among: sight.members, isWaitingNamed: isWaitingNamed, now: now)
        look.symptoms += (history?.problems(among: sight.members) ?? []).enumerated().map { number, text in
            guard number < MemberHistory.namedDownLimit else { return Symptom(.cutOff, text, about: Symptom.rest) }
            return Symptom(.cutOff, "\(text); start its agent, or look at the network between the two")
        }
        if let apart = leads.symptom(among: sight.members, now: now) { look.symptoms.append(apart) }
        look.hasCaughtUp = watch.company == .caughtUp
        (look.behind, look.missingVersions) = (ownCondition.arrears.behind, ownCondition.missingVersions)
        look.mended = sight.audit.repaired
        look.hasLeft = left.current != nil
        return look
    }
}
