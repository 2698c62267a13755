import PatinaAccess
import PatinaLogging
import PatinaProtocol

/// All that finds troubles over time, and the book of them. It has no loop, no lock and no clock.
struct HealthMonitor {
    /// What is seen at one moment.
    struct Look: Sendable {
        var at: Instant
        /// Milliseconds since 1970.
        var wall: Int64
        /// Those that need no memory.
        var symptoms: [Symptom] = []
        var clocks: ClockJumps.Reading?
        var disk: (path: String, free: UInt64)?
        var hasCaughtUp = true
        var behind = Duration.zero
        var missingVersions: UInt64 = 0
        /// Rows that audits have mended here since the start.
        var mended: UInt64 = 0
        /// The node has said goodbye: that it hears nobody is no news.
        var hasLeft = false
    }

    /// A look that is so late shows that the process stood still.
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
    /// What the last readings showed.
    private var growing: [Symptom] = []
    private var slow: [Symptom] = []
    /// What the last look showed that needs memory.
    private var remembered: [Symptom] = []
    private var hasCaughtUp = false
    private var tablesRead: Instant
    private var looked: Instant
    /// When the process was started, or went on.
    private var woke: Instant

    init(_ settings: HealthSettings, now: Instant, logger: Logger) {
        self.settings = settings
        self.logger = logger
        book = HealthProblemTracker(calm: settings.period)
        (looked, woke, tablesRead) = (now, now, now)
    }

    var healthProblems: [HealthProblem] { book.healthProblems }

    /// - Returns: `problems`: the sentences of this moment, with today's figures and without any patience.
    mutating func take(_ look: Look) -> [String] {
        // Many ask at once, and one may be overtaken: what it saw is past.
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
        // Who has just come to has not met the others yet.
        book.enter(all, doubting: awake < NodeWatch.patienceForOthers ? .cutOff : nil, now: now, wall: look.wall, logger)
        return all.map(\.text)
    }

    /// Seldom, because they may have to be counted for it; but whoever has purged one that is named must not wait for that.
    func wantsTables(now: Instant) -> Bool { !growing.isEmpty || now - tablesRead >= settings.tablePeriod }

    /// The next look has what this shows.
    mutating func take(tables: [DatabaseStatistics.Table], now: Instant) {
        tablesRead = now
        growing = growth.look(at: tables, hasCaughtUp: hasCaughtUp, settings, now: now)
    }

    /// The same.
    mutating func take(subscriptions: [DatabaseStatistics.Subscription], now: Instant) {
        let awake = awake(at: now)
        slow = subscribers.look(at: subscriptions, awake: awake, settings, now: now)
    }

    private mutating func awake(at now: Instant) -> Duration {
        if now - looked > settings.period + Self.lateness { woke = now }
        return now - woke
    }

    private mutating func mending(_ rows: UInt64, now: Instant) -> Symptom? {
        // The count begins anew with a node that takes the place of another.
        mended = (rows, rows > mended.rows ? now : mended.at)
        guard let at = mended.at, now - at < settings.memory else { return nil }
        return Symptom(
            .differingRows,
            "rows here differed from those of most other nodes, and were mended: find who writes the database past the agent, or check "
                + "its disk (`patina db check`)")
    }
}
