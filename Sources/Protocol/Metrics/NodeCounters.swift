/// Accumulates the measurements and notices of one node or of a whole cluster. The simulator and the runtime both use it.
public struct NodeCounters: Hashable, Sendable {
    /// The number and total size of the messages and datagrams of one class.
    public struct Traffic: Hashable, Sendable {
        public var messages: UInt64 = 0
        public var bytes: UInt64 = 0

        fileprivate mutating func add(_ size: Int) {
            messages += 1
            bytes += UInt64(size)
        }
    }

    private var sentTraffic = [Traffic](repeating: Traffic(), count: Measurement.MessageClass.allCases.count)
    private var receivedTraffic = [Traffic](repeating: Traffic(), count: Measurement.MessageClass.allCases.count)
    private var drops = [UInt64](repeating: 0, count: Measurement.Bound.allCases.count)
    /// Local transactions that became a version.
    public var versionsCommitted: UInt64 = 0
    /// Versions of other nodes that became complete here.
    public private(set) var versionsApplied: UInt64 = 0
    /// The number of new chunks and of duplicate chunks received.
    public private(set) var delivered: UInt64 = 0
    public private(set) var duplicates: UInt64 = 0
    /// The maximum and the sum of the hop counts of new chunks.
    public private(set) var hopsMaximum: UInt64 = 0
    public private(set) var hopsTotal: UInt64 = 0
    /// The number of chunks announced to peers, requested by graft, and received in response.
    public private(set) var announced: UInt64 = 0
    public private(set) var grafted: UInt64 = 0
    public private(set) var repaired: UInt64 = 0
    /// The number of chunks that broadcast gave up on and left to sync.
    public private(set) var leftToSync: UInt64 = 0
    /// The number of finished sync sessions, and the chunks and bytes that they fetched.
    public private(set) var syncSessions: UInt64 = 0
    public private(set) var syncChunks: UInt64 = 0
    public private(set) var syncBytes: UInt64 = 0
    /// The number of sync sessions that a busy server refused.
    public private(set) var syncRefused: UInt64 = 0
    /// Probes that were acknowledged.
    public private(set) var probes: UInt64 = 0
    /// Fields or kinds of a later wire version that were skipped.
    public private(set) var skipped: UInt64 = 0
    /// The number of messages from other clusters.
    public private(set) var foreignCluster: UInt64 = 0
    /// The number of inputs from peers that could not be decoded.
    public private(set) var malformed: UInt64 = 0
    /// Chunks that the store refused.
    public private(set) var chunksRefused: UInt64 = 0

    public init() {}

    public func sent(_ kind: Measurement.MessageClass) -> Traffic { sentTraffic[Int(kind.rawValue)] }
    public func received(_ kind: Measurement.MessageClass) -> Traffic { receivedTraffic[Int(kind.rawValue)] }
    /// How often something was dropped because a bound of `Limits` was reached.
    public func dropped(_ bound: Measurement.Bound) -> UInt64 { drops[Int(bound.rawValue)] }

    public mutating func add(_ measurement: Measurement) {
        switch measurement {
        case .sent(let kind, let bytes): sentTraffic[Int(kind.rawValue)].add(bytes)
        case .received(let kind, let bytes): receivedTraffic[Int(kind.rawValue)].add(bytes)
        case .duplicate: duplicates += 1
        case .delivered(_, let hops):
            delivered += 1
            hopsMaximum = max(hopsMaximum, hops)
            hopsTotal += hops
        case .dropped(let bound): drops[Int(bound.rawValue)] += 1
        case .probed: probes += 1
        case .synced(_, let chunks, let bytes):
            syncSessions += 1
            syncChunks += UInt64(chunks)
            syncBytes += UInt64(bytes)
        case .skipped: skipped += 1
        case .foreignCluster: foreignCluster += 1
        case .announced(let chunks): announced += UInt64(chunks)
        case .graftSent(let chunks): grafted += UInt64(chunks)
        case .leftToSync(let chunks): leftToSync += UInt64(chunks)
        case .repaired: repaired += 1
        case .syncRefused: syncRefused += 1
        // This occurs only in simulations, which count it per point.
        case .chaos: break
        }
    }

    public mutating func add(_ notice: Notice) {
        switch notice {
        case .versionApplied: versionsApplied += 1
        case .malformed: malformed += 1
        case .chunkRefused: chunksRefused += 1
        case .memberUp, .memberSuspected, .memberDown, .memberLeft, .refuted, .left, .storeFailed, .confirmed: break
        }
    }
}

// MARK: Metric names

extension NodeCounters {
    /// The metrics of broadcast and its repairs.
    public static let broadcastMetrics: [MetricDefinition<NodeCounters>] = [
        MetricDefinition("broadcast.chunks_delivered", "chunks that were new to the node that received them") { Double($0.delivered) },
        MetricDefinition("broadcast.chunks_duplicate", "chunks that the receiving node already had") { Double($0.duplicates) },
        MetricDefinition("broadcast.rmr", "relative message redundancy: duplicate chunks per new chunk", unit: .ratio) {
            perDelivered($0.duplicates, $0)
        },
        MetricDefinition("broadcast.hops_max", "maximum number of hops from a chunk's origin") { Double($0.hopsMaximum) },
        MetricDefinition("broadcast.hops_mean", "mean number of hops from a chunk's origin", unit: .ratio) {
            perDelivered($0.hopsTotal, $0)
        },
        MetricDefinition("broadcast.chunks_announced", "chunks that were announced to peers instead of being pushed") {
            Double($0.announced)
        },
        MetricDefinition("broadcast.chunks_grafted", "chunks that were requested because the tree had not delivered them") {
            Double($0.grafted)
        },
        MetricDefinition("broadcast.chunks_repaired", "new chunks that arrived in response to such a request") { Double($0.repaired) },
    ]

    /// The outgoing traffic by message class.
    public static let trafficMetrics: [MetricDefinition<NodeCounters>] =
        [("membership", Measurement.MessageClass.membership), ("broadcast", .broadcast), ("sync", .sync)].flatMap { name, kind in
            [
                MetricDefinition("\(name).messages_sent", "messages and datagrams of \(name)") { Double($0.sent(kind).messages) },
                MetricDefinition("\(name).bytes_sent", "size of the messages and datagrams of \(name)", unit: .bytes) {
                    Double($0.sent(kind).bytes)
                },
            ]
        }

    public static let syncMetrics: [MetricDefinition<NodeCounters>] = [
        MetricDefinition("sync.sessions", "sync sessions that ended") { Double($0.syncSessions) },
        MetricDefinition("sync.chunks", "chunks fetched by sync sessions") { Double($0.syncChunks) },
        MetricDefinition("sync.bytes", "size of the chunks fetched by sync sessions", unit: .bytes) { Double($0.syncBytes) },
        MetricDefinition("sync.refused", "sync sessions that a busy peer refused") { Double($0.syncRefused) },
    ]

    public static let limitMetrics: [MetricDefinition<NodeCounters>] = [
        MetricDefinition("limits.drops", "times that something was dropped because a limit in `limits` was reached") {
            Double($0.drops.reduce(0, +))
        }
    ]

    /// Rounded to three decimals.
    private static func perDelivered(_ number: UInt64, _ counters: NodeCounters) -> Double {
        guard counters.delivered > 0 else { return 0 }
        return (Double(number) / Double(counters.delivered) * 1_000).rounded() / 1_000
    }
}
