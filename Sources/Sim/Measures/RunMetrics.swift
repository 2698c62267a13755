import PatinaProtocol

/// Everything that is counted during a run. `ReportMetrics.swift` says what each number is called.
package struct RunMetrics {
    // Network.
    package var deliveredMessages: UInt64 = 0
    package var deliveredBytes: UInt64 = 0
    package var datagramsLost: UInt64 = 0
    package var datagramsDoubled: UInt64 = 0
    package var datagramsQueueFull: UInt64 = 0
    package var datagramsCut: UInt64 = 0
    package var datagramsCorrupted: UInt64 = 0
    /// Datagrams that found the inbox of a machine that stands still, or is slow, full.
    package var inboxDrops: UInt64 = 0
    package var messagesLost: UInt64 = 0
    package var connectionsLost: UInt64 = 0
    /// Attempts to connect that a peer answered with a refusal.
    package var handshakesRefused: UInt64 = 0
    package var sessions: UInt64 = 0
    package var unroutable: UInt64 = 0
    // Workload and faults.
    package var transactionsAcknowledged: UInt64 = 0
    package var transactionsRefused: UInt64 = 0
    package var transactionsWaiting: UInt64 = 0
    /// Versions whose commit was acknowledged.
    package private(set) var versionsAcknowledged: UInt64 = 0
    package var faults: UInt64 = 0
    /// Rows that audits compared, that they mended, and that they left as they are although others have them otherwise.
    package var auditedRows: UInt64 = 0
    package var mendedRows: UInt64 = 0
    package var openRows: UInt64 = 0
    /// Times that a node merged a version which had to wait for a pause.
    package var mergedWhilePaused: UInt64 = 0
    /// Copies of the database.
    package var copies = (made: 0, installed: 0, resumed: 0, declined: 0, abandoned: 0)
    /// What all nodes together have measured.
    package private(set) var nodes = NodeCounters()
    /// How often chaos struck, by point.
    private var chaos = [UInt64](repeating: 0, count: ChaosPoint.allCases.count)
    package var downDeclarations: UInt64 = 0
    // Latencies.
    package private(set) var propagation = Histogram()
    package private(set) var undisturbed = Histogram()
    package private(set) var coverage = Histogram()
    package var lightBound = Histogram()
    package var subscription = Histogram()
    package var catchUp = Histogram()
    package var catchUpsUnfinished: UInt64 = 0
    package private(set) var detection = Histogram()
    package var witnesses = CrashWitnesses()
    package private(set) var confirmation = Histogram()

    /// For each node, by version, when it was acknowledged, and how many others have applied it. Looked up by key only: numbers may jump.
    private var acknowledgements: [[UInt64: Acknowledged]]
    private var crashedAt: [Instant?]

    private struct Acknowledged {
        let at: Instant
        /// Other nodes that were up at that moment, and do not have it yet.
        var awaited: Int
        /// How many others its client wants to have it.
        var wanted = 1
    }

    package init(nodes: Int) {
        acknowledgements = Array(repeating: [:], count: nodes)
        crashedAt = Array(repeating: nil, count: nodes)
    }

    package mutating func delivered(bytes: Int) {
        deliveredMessages += 1
        deliveredBytes += UInt64(bytes)
    }

    package mutating func record(_ measurement: Measurement) {
        nodes.add(measurement)
        if case .chaos(let number) = measurement, let point = ChaosPoint(rawValue: number) { struck(point) }
    }

    package mutating func struck(_ point: ChaosPoint) { chaos[Int(point.rawValue)] += 1 }
    package func strikes(of point: ChaosPoint) -> UInt64 { chaos[Int(point.rawValue)] }

    /// - Parameter others: nodes that are up besides the writer.
    package mutating func acknowledged(version: UInt64, by node: Int, at now: Instant, others: Int) {
        acknowledgements[node][version] = Acknowledged(at: now, awaited: others)
        versionsAcknowledged += 1
    }

    /// A version of `origin` became visible at another node.
    ///
    /// - Parameters:
    ///   - upSince: when the process of that node was started. What was written before is caught up with; that is no latency.
    ///   - quietSince: since when no fault has been active; nil while one is.
    /// - Returns: how long that took; nil for what does not count, also when nobody was told that the version is committed.
    package mutating func applied(
        version: UInt64, of origin: Int, at now: Instant, upSince: Instant, quietSince: Instant?
    ) -> Duration? {
        guard let place = acknowledgements[origin].index(forKey: version) else { return nil }
        let start = acknowledgements[origin].values[place].at
        guard upSince <= start else { return nil }
        let latency = now - start
        propagation.record(latency)
        if let quietSince, quietSince < start { undisturbed.record(latency) }
        acknowledgements[origin].values[place].awaited -= 1
        if acknowledgements[origin].values[place].awaited == 0 { coverage.record(latency) }
        return latency
    }

    /// When a version was acknowledged; nil when it never was.
    package func acknowledgement(of version: UInt64, by node: Int) -> Instant? { acknowledgements[node][version]?.at }

    /// A client waits until so many others have a version.
    package mutating func wants(_ holders: Int, of version: UInt64, by node: Int) { acknowledgements[node][version]?.wanted = holders }

    /// The wait for others is over, and so many have told the writer that they have its version. Fewer than were asked for are no
    /// confirmation.
    package mutating func confirmed(version: UInt64, by node: Int, holders: Int, at now: Instant) {
        guard let known = acknowledgements[node][version], holders >= known.wanted else { return }
        confirmation.record(now - known.at)
    }

    /// - Parameter now: nil for a process that had been out of reach: others began to miss it before.
    package mutating func crashed(_ node: Int, at now: Instant?) { crashedAt[node] = now }

    /// When a node crashed that is down; nil when that says nothing about how fast it is noticed.
    package func crash(of node: Int) -> Instant? { crashedAt[node] }

    /// Some node declared a node down that is down indeed.
    ///
    /// - Parameter watching: since when the observer has run without a pause. Whoever began after the crash did not have all that time.
    package mutating func detected(_ node: Int, at now: Instant, watching: Instant) {
        if let start = crashedAt[node], watching <= start { detection.record(now - start) }
    }
}
