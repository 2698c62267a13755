import PatinaProtocol

/// Turns periodic samples of a node into its list of health problems, using the detectors in this folder. It is a plain value without a
/// loop, lock or clock.
package struct HealthMonitor {
    package typealias Log = @Sendable (HostOutput.Level, String, _ metadata: [String: String]) -> Void

    /// The state of the node at one moment.
    package struct Sample: Sendable {
        var at: Instant
        /// Milliseconds since 1970.
        var wall: Int64
        /// The symptoms that are evident without history.
        package var symptoms: [Symptom] = []
        package var clocks: ClockJumpDetector.Reading?
        package var disk: (path: String, free: UInt64)?
        var hasCaughtUp = true
        var behind = Duration.zero
        var missingVersions: UInt64 = 0
        /// The rows that audits have repaired here since startup.
        var repaired: UInt64 = 0
        /// The node has left the cluster, so having no peers is expected.
        var hasLeft = false
        /// The node was removed from the cluster, so waiting for peers is pointless.
        var isRemoved = false
    }

    /// A sample that is this late shows that the process stalled.
    static let lateness = Duration.seconds(5)

    private let settings: HealthSettings
    private let log: Log
    private var tracker: HealthProblemTracker
    private var disk = DiskSpaceDetector()
    private var jumps = ClockJumpDetector()
    private var behind = ReplicationLagDetector()
    private var growth = TableGrowthDetector()
    private var subscribers = SlowSubscriberDetector()
    private var repaired: (rows: UInt64, at: Instant?) = (0, nil)
    /// The symptoms from the last samples of tables and subscriptions.
    private var growing: [Symptom] = []
    private var slow: [Symptom] = []
    /// The symptoms that the detectors found in the last sample.
    private var remembered: [Symptom] = []
    private var hasCaughtUp = false
    private var tablesRead: Instant
    private var sampledAt: Instant
    /// When the process started, or resumed after a stall.
    private var woke: Instant

    package init(_ settings: HealthSettings, now: Instant, log: @escaping Log) {
        self.settings = settings
        self.log = log
        tracker = HealthProblemTracker(resolveDelay: settings.period)
        (sampledAt, woke, tablesRead) = (now, now, now)
    }

    package var healthProblems: [HealthProblem] { tracker.healthProblems }
    /// The same problems, with their subjects.
    package var reported: [Symptom] { tracker.symptoms }

    /// - Returns: the texts for the status field `problems`, with current numbers and without debouncing.
    package mutating func take(_ sample: Sample) -> [String] {
        // Concurrent requests can deliver samples out of order. A stale one must not update the state.
        guard sample.at >= sampledAt, !sample.hasLeft else { return (sample.symptoms + remembered + growing + slow).map(\.text) }
        let (now, awake) = (sample.at, awake(at: sample.at))
        sampledAt = now
        hasCaughtUp = sample.hasCaughtUp
        remembered = sample.disk.map { disk.update(free: $0.free, of: $0.path, settings, now: now) } ?? []
        let others = [
            jumps.update(with: sample.clocks, settings, now: now), repairSymptom(sample.repaired, now: now),
            behind.update(
                behind: sample.behind, missing: sample.missingVersions, hasCaughtUp: hasCaughtUp, awake: awake, settings, now: now),
        ]
        remembered += others.compactMap(\.self)
        let all = sample.symptoms + remembered + growing + slow
        // A node that has just started or resumed has not had time to reach its peers.
        let isEarly = awake < AvailabilitySettings.aloneTimeout && !sample.isRemoved
        // A host that was down before that is reported at once, so that its alert survives a rolling restart.
        let isOngoing = all.contains { $0.kind == .cutOff && $0.age > awake }
        let due = isEarly && isOngoing ? all.filter { $0.kind != .cutOff || $0.age > awake } : all
        tracker.update(with: due, ignoring: isEarly && !isOngoing ? .cutOff : nil, now: now, wall: sample.wall, log)
        return all.map(\.text)
    }

    /// Whether a sample of the tables is due. That is rare, since it may need a scan, but frequent while a table is reported, so that a
    /// cleanup shows quickly.
    package func wantsTables(now: Instant) -> Bool { !growing.isEmpty || now - tablesRead >= settings.tablePeriod }

    /// Takes table statistics. Their symptoms appear with the next sample.
    package mutating func take(tables: [DatabaseStatistics.Table], now: Instant) {
        tablesRead = now
        growing = growth.update(with: tables, hasCaughtUp: hasCaughtUp, settings, now: now)
    }

    /// Takes subscription statistics. Their symptoms appear with the next sample.
    package mutating func take(subscriptions: [DatabaseStatistics.Subscription], now: Instant) {
        let awake = awake(at: now)
        slow = subscribers.update(with: subscriptions, awake: awake, settings, now: now)
    }

    private mutating func awake(at now: Instant) -> Duration {
        if now - sampledAt > settings.period + Self.lateness { woke = now }
        return now - woke
    }

    private mutating func repairSymptom(_ rows: UInt64, now: Instant) -> Symptom? {
        // The count restarts when the node is replaced.
        repaired = (rows, rows > repaired.rows ? now : repaired.at)
        guard let at = repaired.at, now - at < settings.memory else { return nil }
        return Symptom(
            .differingRows,
            "rows on this host differed from those of most other nodes and were repaired: check for programs that write to the "
                + "database directly, and for disk faults (`patina debug db check`)", about: "repaired")
    }
}
