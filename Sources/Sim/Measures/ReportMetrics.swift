import PatinaProtocol

/// The definitions of all metrics and distributions of a report, in report order. `NodeCounters` defines those that nodes count themselves.
package enum ReportMetrics {
    package static let all: [MetricDefinition<RunMetrics>] =
        latencies + (NodeCounters.broadcastMetrics + NodeCounters.trafficMetrics + NodeCounters.syncMetrics).map { $0.of(\.nodes) }
        + stalls + copies + audit + outcomes + network + NodeCounters.limitMetrics.map { $0.of(\.nodes) } + workload

    private static let outcomes = RemovalOutcome.metrics + HostOutcome.metrics

    /// A metric of simulated hosts that real agents also report, if their schema is shared.
    package static let unseenWrites = "host.unseen_writes"

    package static let names = all.map(\.name)

    /// The metrics that never decrease during a run, by name.
    package static let counts = Dictionary(uniqueKeysWithValues: all.filter { [.number, .bytes].contains($0.unit) }.map { ($0.name, $0) })

    /// The metrics that only the simulator has. In a live run, connections and queues belong to QUIC and the kernel.
    package static let onlySimulated = Set(
        ([readyCoverage, unready, lightBound, subscription].flatMap(\.metrics) + copies + outcomes).map(\.name)
    ).union(
        [
            "audit.rows", "audit.mended", "audit.open", "network.inbox_drops", "network.messages_lost", "network.connections_lost",
            "network.sessions", "transactions.waiting", "tables.merged_while_paused",
        ])

    package static let distributions = [
        propagation, undisturbed, unready, coverage, readyCoverage, lightBound, subscription, confirmation, catchUp, detection, knownDown,
    ]

    private static let propagation = DistributionDefinition<RunMetrics>(
        "propagation", "a write is acknowledged … it is visible on another node; one sample per node that was up at the time",
        [.count, .p50, .p99, .max]
    ) { $0.propagation }
    private static let undisturbed = DistributionDefinition<RunMetrics>(
        "propagation.undisturbed", "the same, for writes made while no fault is active and delivered before the next one",
        [.count, .p50, .p99, .max]
    ) { $0.undisturbed }
    private static let unready = DistributionDefinition<RunMetrics>(
        "propagation.unready", "a write is acknowledged … it is visible on another node, if that node or the writer was not ready yet",
        [.count, .p50, .p99, .max]
    ) { $0.unready }
    private static let coverage = DistributionDefinition<RunMetrics>(
        "coverage", "a write is acknowledged … it is visible on every node that was up at the time", [.count, .p50, .p99]
    ) { $0.coverage }
    private static let readyCoverage = DistributionDefinition<RunMetrics>(
        "coverage.ready", "a ready node acknowledges a write … it is visible on every node that was ready at the time",
        [.count, .p50, .p99]
    ) { $0.readyCoverage }
    private static let lightBound = DistributionDefinition<RunMetrics>(
        "light_bound", "a write is acknowledged … it could reach the farthest node, if sent directly at the link's median latency",
        [.count, .p50, .p99]
    ) { $0.lightBound }
    private static let subscription = DistributionDefinition<RunMetrics>(
        "subscription",
        "a write is acknowledged … a subscriber has received the events up to it; one sample per subscriber whose result changed",
        [.count, .p50, .p99, .max]
    ) { $0.subscription }
    private static let confirmation = DistributionDefinition<RunMetrics>(
        "confirmation", "a write is acknowledged … its writer has received the requested number of confirmations",
        [.count, .p50, .p99]
    ) { $0.confirmation }
    private static let catchUp = DistributionDefinition<RunMetrics>(
        "catch_up", "a heal, a restart or a late start … every live node has all versions that any had at that time", [.count, .p50, .max]
    ) { $0.catchUp }
    private static let detection = DistributionDefinition<RunMetrics>(
        "membership.detection",
        "a crash … another node declares the crashed node down; one sample per node that stayed up and could reach it in the 10 s before",
        [.count, .p50, .p99]
    ) { $0.detection }
    private static let knownDown = DistributionDefinition<RunMetrics>(
        "membership.known_down", "a crash … 99% of the nodes that stayed up have declared it down; one sample per crash",
        [.count, .p50, .p99]
    ) { $0.witnesses.times }

    private static let latencies: [MetricDefinition<RunMetrics>] =
        [propagation, undisturbed, unready, coverage, readyCoverage, lightBound, subscription, confirmation, catchUp].flatMap(\.metrics) + [
            MetricDefinition("catch_up.unfinished", "heals and restarts from which the cluster had not recovered at the end") {
                Double($0.catchUpsUnfinished)
            }
        ] + [detection, knownDown].flatMap(\.metrics) + [
            MetricDefinition("membership.down_declarations", "times that a node declared another node down, correctly or not") {
                Double($0.downDeclarations)
            }
        ]

    package static let stalls: [MetricDefinition<RunMetrics>] = [
        MetricDefinition(
            "sync.stalled_bytes", "the most sync data that a node received without lasting progress; reported only if checked", unit: .bytes
        ) { $0.stall.map { Double($0.bytes) } },
        MetricDefinition(
            "sync.stalled_ms", "the longest time that a node received sync data without lasting progress; reported only if checked",
            unit: .milliseconds
        ) { $0.stall.map { Double($0.duration.nanoseconds / 1_000_000) } },
    ]

    private static let copies: [MetricDefinition<RunMetrics>] = [
        MetricDefinition("copies.made", "snapshots that nodes began to create for peers") { Double($0.copies.made) },
        MetricDefinition("copies.installed", "snapshots that nodes installed") { Double($0.copies.installed) },
        MetricDefinition("copies.resumed", "times that an interrupted snapshot transfer resumed") { Double($0.copies.resumed) },
        MetricDefinition("copies.declined", "times that a node considered a snapshot transfer and none was started") {
            Double($0.copies.declined)
        },
        MetricDefinition("copies.abandoned", "snapshot transfers that were abandoned in favour of sync") { Double($0.copies.abandoned) },
    ]

    private static let audit: [MetricDefinition<RunMetrics>] = [
        MetricDefinition("audit.rows", "rows that audits compared between nodes") { Double($0.auditedRows) },
        MetricDefinition("audit.mended", "rows that audits repaired to match the majority of nodes") { Double($0.repairedRows) },
        MetricDefinition("audit.open", "rows that differ and that audits could not resolve") { Double($0.openRows) },
        MetricDefinition("tables.merged_while_paused", "times that a node merged a remote write made during a `table-pause`") {
            Double($0.mergedWhilePaused)
        },
    ]

    private static let network: [MetricDefinition<RunMetrics>] = [
        MetricDefinition("network.datagrams_lost", "datagrams that a link lost") { Double($0.datagramsLost) },
        MetricDefinition("network.datagrams_doubled", "datagrams that arrived twice") { Double($0.datagramsDoubled) },
        MetricDefinition("network.datagrams_queue_full", "datagrams dropped because a link's queue was full") {
            Double($0.datagramsQueueFull)
        },
        MetricDefinition("network.datagrams_cut", "datagrams dropped by a partition") { Double($0.datagramsCut) },
        MetricDefinition("network.datagrams_corrupted", "datagrams corrupted in transit") { Double($0.datagramsCorrupted) },
        MetricDefinition("network.inbox_drops", "datagrams dropped because the inbox of a paused or slow node was full") {
            Double($0.inboxDrops)
        },
        MetricDefinition("network.messages_lost", "reliable messages lost with their connection or receiver") { Double($0.messagesLost) },
        MetricDefinition("network.connections_lost", "connections that were lost") { Double($0.connectionsLost) },
        MetricDefinition("network.handshakes_refused", "handshakes that a peer refused") { Double($0.handshakesRefused) },
        MetricDefinition("network.sessions", "sync sessions that were opened") { Double($0.sessions) },
        MetricDefinition("network.unroutable", "datagrams, messages and sessions addressed to no known node") { Double($0.unroutable) },
    ]

    private static let workload: [MetricDefinition<RunMetrics>] = [
        MetricDefinition("transactions.acknowledged", "transactions acknowledged to a client as committed") {
            Double($0.transactionsAcknowledged)
        },
        MetricDefinition("transactions.refused", "transactions that failed or that no node accepted") {
            Double($0.transactionsRefused)
        },
        MetricDefinition("transactions.waiting", "transactions still waiting for the writer at the end") {
            Double($0.transactionsWaiting)
        },
        MetricDefinition("faults", "times that a fault fired") { Double($0.faults) },
    ]
}

extension SimulationReport.Metric {
    /// Returns nil if the metric has no value.
    package init?<Source>(_ definition: MetricDefinition<Source>, of source: Source) {
        guard let value = definition.value(source) else { return nil }
        self.init(name: definition.name, value: value)
    }
}
