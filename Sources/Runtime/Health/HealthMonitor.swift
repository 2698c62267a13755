import PatinaAccess
import PatinaLogging
import PatinaProtocol

/// Turns periodic samples of a node into its list of health problems, using the detectors in this folder. It is a plain value without a
/// loop, lock or clock.
struct HealthMonitor {
    /// The state of the node at one moment.
    struct Look: Sendable {
        var at: Instant
        /// Milliseconds since 1970.
        var wall: Int64
        /// The symptoms that are evident without history.
        var symptoms: [Symptom] = []
        var clocks: ClockJumps.Reading?
        var disk: (path: String, free: UInt64)?
        var hasCaughtUp = true
        var behind = Duration.zero
        var missingVersions: UInt64 = 0
        /// The rows that audits have repaired here since startup.
        var mended: UInt64 = 0
        /// The node has left the cluster, so having no peers is expected.
        var hasLeft = false
    }

    /// A sample that is this late shows that the process stalled.
    static let lateness = Duration.seconds(5)

    private let settings: HealthSettings
    private let logger: Logger
    private var book: HealthProblemTracker
    private var disk = DiskWatch()
    private var jumps = ClockJumps()
    private var behind = BehindWatch()
    private var growth = GrowthWatch()
    private var subscribers = SubscriberWatch()
    private var mended: (rows: UInt64, at: Instant?) = (0, nil)
    /// The symptoms from the last samples of tables and subscriptions.
    private var growing: [Symptom] = []
    private var slow: [Symptom] = []
    /// The symptoms that the detectors found in the last sample.
    private var remembered: [Symptom] = []
    private var hasCaughtUp = false
    private var tablesRead: Instant
    private var looked: Instant
    /// When the process started, or resumed after a stall.
    private var woke: Instant

    init(_ settings: HealthSettings, now: Instant, logger: Logger) {
        self.settings = settings
        self.logger = logger
        book = HealthProblemTracker(calm: settings.period)
        (looked, woke, tablesRead) = (now, now, now)
    }

    var healthProblems: [HealthProblem] { book.healthProblems }

    /// - Returns: the texts for the status field `problems`, with current numbers and without debouncing.
    mutating func take(_ look: Look) -> [String] {
        // Concurrent requests can deliver samples out of order. A stale one must not update the state.
        guard look.at >= looked, !look.hasLeft else { return (look.symptoms + remembered + growing + slow).map(\.text) }
        let (now, awake) = (look.at, awake(at: look.at))
        looked = now
        hasCaughtUp = look.hasCaughtUp
        remembered = look.disk.map { disk.look(free: $0.free, of: $0.path, settings, now: now) } ?? []
        let others = [
            jumps.look(at: look.clocks, settings, now: now), mending(look.mended, now: now),
            behind.look(behind: look.behind, missing: look.missingVersions, hasCaughtUp: hasCaughtUp, awake: awake, settings, now: now),
        ]
        remembered += others.compactMap(\.self)
        let all = look.symptoms + remembered + growing + slow
        // A node that has just started or resumed has not had time to reach its peers.
        book.enter(all, doubting: awake < NodeWatch.patienceForOthers ? .cutOff : nil, now: now, wall: look.wall, logger)
        return all.map(\.text)
    }

    /// Whether a sample of the tables is due. That is rare, since it may need a scan, but frequent while a table is reported, so that a
    /// cleanup shows quickly.
    func wantsTables(now: Instant) -> Bool { !growing.isEmpty || now - tablesRead >= settings.tablePeriod }

    /// Takes table statistics. Their symptoms appear with the next sample.
    mutating func take(tables: [DatabaseStatistics.Table], now: Instant) {
        tablesRead = now
        growing = growth.look(at: tables, hasCaughtUp: hasCaughtUp, settings, now: now)
    }

    /// Takes subscription statistics. Their symptoms appear with the next sample.
    mutating func take(subscriptions: [DatabaseStatistics.Subscription], now: Instant) {
        let awake = awake(at: now)
        slow = subscribers.look(at: subscriptions, awake: awake, settings, now: now)
    }

    private mutating func awake(at now: Instant) -> Duration {
        if now - looked > settings.period + Self.lateness { woke = now }
        return now - woke
    }

    private mutating func mending(_ rows: UInt64, now: Instant) -> Symptom? {
        // The count restarts when the node is replaced.
        mended = (rows, rows > mended.rows ? now : mended.at)
        guard let at = mended.at, now - at < settings.memory else { return nil }
        return Symptom(
            .differingRows,
            "rows on this host differed from those of most other nodes and were repaired: check for programs that write to the "
                + "database directly, and for disk faults (`patina db check`)")
    }
}
