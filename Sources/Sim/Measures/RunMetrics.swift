import PatinaProtocol

/// A period in which a node received sync data without storing it.
package struct SyncStall {
    package var bytes: Int
    /// The time during which the data was arriving.
    package var duration: Duration

    package init(bytes: Int = 0, duration: Duration = .zero) { (self.bytes, self.duration) = (bytes, duration) }
}

/// The counters and histograms that are updated during a run. `ReportMetrics` gives them their names in the report.
package struct RunMetrics {
    // Network.
    package var deliveredMessages: UInt64 = 0
    package var deliveredBytes: UInt64 = 0
    package var datagramsLost: UInt64 = 0
    package var datagramsDoubled: UInt64 = 0
    package var datagramsQueueFull: UInt64 = 0
    package var datagramsCut: UInt64 = 0
    package var datagramsCorrupted: UInt64 = 0
    /// Datagrams dropped because the inbox of a paused or slow host was full.
    package var inboxDrops: UInt64 = 0
    package var messagesLost: UInt64 = 0
    package var connectionsLost: UInt64 = 0
    /// Handshakes that a peer refused.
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
    /// Rows that audits compared, repaired, and left different.
    package var auditedRows: UInt64 = 0
    package var repairedRows: UInt64 = 0
    package var openRows: UInt64 = 0
    /// Repairs that an audit decided and a store refused.
    package var refusedRepairs: UInt64 = 0
    /// Times that a node merged a version of a paused table.
    package var mergedWhilePaused: UInt64 = 0
    /// Nil unless the scenario removes hosts or checks these metrics.
    package var removal: RemovalOutcome?
    package var hosts: HostOutcome?
    /// The counts of snapshot transfers, by outcome.
    package var copies = (made: 0, installed: 0, resumed: 0, declined: 0, abandoned: 0)
    /// The largest and the longest stall of any node; nil if the scenario does not check them.
    package var stall: SyncStall?
    /// The sum of all nodes' measurements.
    package private(set) var nodes = NodeCounters()
    /// How often each chaos point fired.
    private var chaos = [UInt64](repeating: 0, count: ChaosPoint.allCases.count)
    package var downDeclarations: UInt64 = 0
    // Latencies.
    package private(set) var propagation = Histogram()
    package private(set) var undisturbed = Histogram()
    package private(set) var coverage = Histogram()
    package private(set) var readyCoverage = Histogram()
    package private(set) var unready = Histogram()
    package var lightBound = Histogram()
    package var subscription = Histogram()
    package var catchUp = Histogram()
    package var catchUpsUnfinished: UInt64 = 0
    package private(set) var detection = Histogram()
    package var witnesses = CrashDetection()
    package var confirmation = Histogram()

    /// The acknowledged versions of each node. A dictionary, because version numbers may jump. Iterated only in sorted order.
    private var acknowledgements: [[Key: Acknowledged]]
    private var crashedAt: [Instant?]
    /// For each node that is ready, `versionsAcknowledged` when it became so. Unlike a time, this orders simultaneous events.
    private var readyFrom: [UInt64?]
    private var readyNodes = 0

    /// A write that a node still lacked when its process or the run ended.
    package struct Undelivered {
        package let name: ActorVersion
        package let origin: Int
        package let node: Int
        package let start: Instant
        package var end: Instant
        fileprivate let quietSince: Instant?
        fileprivate let readyFrom: UInt64?
    }

    /// A write that has not reached every node that was up at its time.
    package typealias OpenWrite = (name: ActorVersion, origin: Int, at: Instant)

    /// A node that loses its disk numbers its versions from 1 again, under a new actor ID. That is rare, so the hash leaves the ID out.
    private struct Key: Hashable, Comparable {
        let name: ActorVersion

        init(_ name: ActorVersion) { self.name = name }

        func hash(into hasher: inout Hasher) { hasher.combine(name.version) }
        static func < (left: Key, right: Key) -> Bool { (left.name.version, left.name.actor) < (right.name.version, right.name.actor) }
    }

    private struct Acknowledged {
        let at: Instant
        /// The number of other nodes that were up at that time and do not have the version yet.
        var awaited: Int
        /// The same for the nodes that were ready; nil if the writer was not.
        var awaitedReady: Int?
        /// The number of versions that were acknowledged before.
        let serial: UInt64
        /// The number of confirmations that its client requested.
        var wanted = 1
        /// True from that request until it is met.
        var isUnconfirmed = false
    }

    package init(nodes: Int) {
        acknowledgements = Array(repeating: [:], count: nodes)
        crashedAt = Array(repeating: nil, count: nodes)
        readyFrom = Array(repeating: nil, count: nodes)
    }

    /// Discards what was measured before time 0, and keeps the state of the nodes.
    package mutating func restart() {
        var fresh = RunMetrics(nodes: crashedAt.count)
        (fresh.removal, fresh.hosts, fresh.stall, fresh.witnesses) = (removal, hosts, stall, witnesses)
        (fresh.readyFrom, fresh.readyNodes) = (readyFrom.map { $0 == nil ? nil : 0 }, readyNodes)
        self = fresh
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

    /// Records that a node has caught up with a peer. It counts as ready until its process ends.
    package mutating func caughtUp(_ node: Int) {
        guard readyFrom[node] == nil else { return }
        readyFrom[node] = versionsAcknowledged
        readyNodes += 1
    }

    /// - Parameter others: the number of running nodes besides the writer.
    package mutating func acknowledged(_ name: ActorVersion, by node: Int, at now: Instant, others: Int) {
        acknowledgements[node][Key(name)] = Acknowledged(
            at: now, awaited: others, awaitedReady: readyFrom[node] == nil ? nil : readyNodes - 1,
            serial: versionsAcknowledged)
        versionsAcknowledged += 1
    }

    /// Records that a version of `origin` became visible on another node.
    ///
    /// - Parameters:
    ///   - upSince: when that node's process started. Earlier writes count as catch-up, not as propagation.
    ///   - quietSince: when the last fault ended; nil while one is active.
    /// - Returns: the latency, or nil if the version does not count or was never acknowledged.
    package mutating func applied(
        _ name: ActorVersion, of origin: Int, on node: Int, at now: Instant, upSince: Instant, quietSince: Instant?
    ) -> Duration? {
        guard let place = acknowledgements[origin].index(forKey: Key(name)) else { return nil }
        let start = acknowledgements[origin].values[place].at
        guard upSince <= start else { return nil }
        let latency = now - start
        propagation.record(latency)
        if let quietSince, quietSince < start { undisturbed.record(latency) }
        acknowledgements[origin].values[place].awaited -= 1
        if acknowledgements[origin].values[place].awaited == 0 { coverage.record(latency) }
        let write = acknowledgements[origin].values[place]
        if let awaited = write.awaitedReady, let first = readyFrom[node], first <= write.serial {
            acknowledgements[origin].values[place].awaitedReady = awaited - 1
            if awaited == 1 { readyCoverage.record(latency) }
        } else if readyNodes > 0 {
            unready.record(latency)
        }
        return latency
    }

    package var openWrites: [OpenWrite] { writes { $0.awaited > 0 } }

    /// The writes that have fewer confirmations than their clients requested.
    package var unconfirmedWrites: [OpenWrite] { writes(where: \.isUnconfirmed) }

    private func writes(where isWanted: (Acknowledged) -> Bool) -> [OpenWrite] {
        acknowledgements.enumerated().flatMap { origin, writes in
            writes.keys.sorted().compactMap { key -> OpenWrite? in
                guard let write = writes[key], isWanted(write) else { return nil }
                return (key.name, origin, write.at)
            }
        }
    }

    package func undelivered(_ write: OpenWrite, to node: Int, at now: Instant, quietSince: Instant?) -> Undelivered {
        Undelivered(
            name: write.name, origin: write.origin, node: node, start: write.at, end: now, quietSince: quietSince,
            readyFrom: readyFrom[node])
    }

    /// Records a write as if it had arrived when the wait for it ended. This is only for a copy of the metrics, after the run.
    package mutating func assumeApplied(_ write: Undelivered) {
        readyFrom[write.node] = write.readyFrom
        _ = applied(write.name, of: write.origin, on: write.node, at: write.end, upSince: write.start, quietSince: write.quietSince)
    }

    /// When a version was acknowledged; nil when it never was.
    package func acknowledgement(of name: ActorVersion, by node: Int) -> Instant? { acknowledgements[node][Key(name)]?.at }

    /// Records how many confirmations a client requested for a version.
    package mutating func wants(_ holders: Int, of name: ActorVersion, by node: Int) {
        acknowledgements[node][Key(name)]?.wanted = holders
        acknowledgements[node][Key(name)]?.isUnconfirmed = true
    }

    /// Records the end of a wait for confirmations. It counts only if the requested number of nodes confirmed.
    package mutating func confirmed(_ name: ActorVersion, by node: Int, holders: Int, at now: Instant) {
        guard let known = acknowledgements[node][Key(name)], holders >= known.wanted else { return }
        acknowledgements[node][Key(name)]?.isUnconfirmed = false
        confirmation.record(now - known.at)
    }

    /// - Parameter now: nil if the process was already unreachable, so that peers suspected it before the crash.
    package mutating func crashed(_ node: Int, at now: Instant?) {
        crashedAt[node] = now
        if readyFrom[node].take() != nil { readyNodes -= 1 }
    }

    /// When a node crashed, or nil if that crash does not count towards detection time.
    package func crash(of node: Int) -> Instant? { crashedAt[node] }

    /// Records that a crashed node was declared down.
    ///
    /// - Parameter watching: since when the observer has run without a pause. Observers that started after the crash do not count.
    package mutating func detected(_ node: Int, at now: Instant, watching: Instant) {
        if let start = crashedAt[node], watching <= start { detection.record(now - start) }
    }
}
