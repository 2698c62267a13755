import PatinaProtocol

/// The numbers and distributions of a report, in the order in which it lists them. What nodes count by themselves is declared with
/// `NodeCounters`.
package enum ReportMetrics {
    package static let all: [MetricDefinition<RunMetrics>] =
        latencies + (NodeCounters.broadcastMetrics + NodeCounters.trafficMetrics + NodeCounters.syncMetrics).map { $0.of(\.nodes) }
        + copies + audit + network + NodeCounters.limitMetrics.map { $0.of(\.nodes) } + workload

    package static let names = all.map(\.name)

    /// Those that never fall while a run goes on, by name.
    package static let counts = Dictionary(uniqueKeysWithValues: all.filter { [.number, .bytes].contains($0.unit) }.map { ($0.name, $0) })

    /// What the simulator alone counts: connections and queues are the kernel's and QUIC's in a live run.
    package static let onlySimulated = Set((lightBound.metrics + subscription.metrics + copies).map(\.name)).union([
        "audit.rows", "audit.mended", "audit.open", "network.inbox_drops", "network.messages_lost", "network.connections_lost",
        "network.sessions", "transactions.waiting", "tables.merged_while_paused",
    ])

    package static let distributions = [
        propagation, undisturbed, coverage, lightBound, subscription, confirmation, catchUp, detection, knownDown,
    ]

    private static let propagation = DistributionDefinition<RunMetrics>(
        "propagation", "a write is acknowledged … it is visible at another node; once for each that was up then",
        [.count, .p50, .p99, .max]
    ) { $0.propagation }
    private static let undisturbed = DistributionDefinition<RunMetrics>(
        "propagation.undisturbed", "the same, for writes after the end of the last fault and before the next", [.count, .p50, .p99, .max]
    ) { $0.undisturbed }
    private static let coverage = DistributionDefinition<RunMetrics>(
        "coverage", "a write is acknowledged … it is visible at the last node that was up then", [.count, .p50, .p99]
    ) { $0.coverage }
    private static let lightBound = DistributionDefinition<RunMetrics>(
        "light_bound", "a write is acknowledged … it could be at the farthest node, sent there at once over a link of typical latency",
        [.count, .p50, .p99]
    ) { $0.lightBound }
    private static let subscription = DistributionDefinition<RunMetrics>(
        "subscription",
        "a write is acknowledged … a client that follows a query has the events up to it; once for each whose result has changed meanwhile",
        [.count, .p50, .p99, .max]
    ) { $0.subscription }
    private static let confirmation = DistributionDefinition<RunMetrics>(
        "confirmation", "a write is acknowledged … its writer knows that as many others have it as its client asked for",
        [.count, .p50, .p99]
    ) { $0.confirmation }
    private static let catchUp = DistributionDefinition<RunMetrics>(
        "catch_up", "a heal, a restart or a later start … every live node knows what any knew then", [.count, .p50, .max]
    ) { $0.catchUp }
    private static let detection = DistributionDefinition<RunMetrics>(
        "membership.detection",
        "a crash … another node declares the crashed one down; once for each that has run since, and heard it in the 10 s before",
        [.count, .p50, .p99]
    ) { $0.detection }
    private static let knownDown = DistributionDefinition<RunMetrics>(
        "membership.known_down", "a crash … 99 in 100 of the nodes that have run since have declared it; once for each crash",
        [.count, .p50, .p99]
    ) { $0.witnesses.times }

    private static let latencies: [MetricDefinition<RunMetrics>] =
        [propagation, undisturbed, coverage, lightBound, subscription, confirmation, catchUp].flatMap(\.metrics) + [
            MetricDefinition("catch_up.unfinished", "heals and restarts that the cluster had not recovered from at the end") {
                Double($0.catchUpsUnfinished)
            }
        ] + [detection, knownDown].flatMap(\.metrics) + [
            MetricDefinition("membership.down_declarations", "times that a node declared another one down, rightly or not") {
                Double($0.downDeclarations)
            }
        ]

    private static let copies: [MetricDefinition<RunMetrics>] = [
        MetricDefinition("copies.made", "copies of the database that a node began to make for others") { Double($0.copies.made) },
        MetricDefinition("copies.installed", "copies that a node took in place of versions") { Double($0.copies.installed) },
        MetricDefinition("copies.resumed", "times that a transfer went on where it had broken off") { Double($0.copies.resumed) },
        MetricDefinition("copies.declined", "times that a node thought of a copy, and none was begun") { Double($0.copies.declined) },
        MetricDefinition("copies.abandoned", "copies that were begun, and given up for versions") { Double($0.copies.abandoned) },
    ]

    private static let audit: [MetricDefinition<RunMetrics>] = [
        MetricDefinition("audit.rows", "rows that a node compared with those of another one") { Double($0.auditedRows) },
        MetricDefinition("audit.mended", "rows that were as at most other nodes only after an audit") { Double($0.mendedRows) },
        MetricDefinition("audit.open", "rows that differ, and about which an audit could not decide") { Double($0.openRows) },
        MetricDefinition("tables.merged_while_paused", "times that a node merged what another had written during a `table-pause`") {
            Double($0.mergedWhilePaused)
        },
    ]

    private static let network: [MetricDefinition<RunMetrics>] = [
        MetricDefinition("network.datagrams_lost", "datagrams that a link lost") { Double($0.datagramsLost) },
        MetricDefinition("network.datagrams_doubled", "datagrams that arrived twice") { Double($0.datagramsDoubled) },
        MetricDefinition("network.datagrams_queue_full", "datagrams that found the queue of a link full") { Double($0.datagramsQueueFull) },
        MetricDefinition("network.datagrams_cut", "datagrams that a partition stopped") { Double($0.datagramsCut) },
        MetricDefinition("network.datagrams_corrupted", "datagrams that were damaged on their way") { Double($0.datagramsCorrupted) },
        MetricDefinition("network.inbox_drops", "datagrams that found the inbox of a slow machine full") { Double($0.inboxDrops) },
        MetricDefinition("network.messages_lost", "messages that their sender gave up") { Double($0.messagesLost) },
        MetricDefinition("network.connections_lost", "connections that broke") { Double($0.connectionsLost) },
        MetricDefinition("network.handshakes_refused", "attempts to connect that a peer refused") { Double($0.handshakesRefused) },
        MetricDefinition("network.sessions", "sync sessions that were opened") { Double($0.sessions) },
        MetricDefinition("network.unroutable", "what was sent to an address that no node has") { Double($0.unroutable) },
    ]

    private static let workload: [MetricDefinition<RunMetrics>] = [
        MetricDefinition("transactions.acknowledged", "transactions that a client was told are committed") {
            Double($0.transactionsAcknowledged)
        },
        MetricDefinition("transactions.refused", "transactions for which nobody was there, or that failed") {
            Double($0.transactionsRefused)
        },
        MetricDefinition("transactions.waiting", "transactions that still waited for the writer at the end") {
            Double($0.transactionsWaiting)
        },
        MetricDefinition("faults", "times that a fault struck") { Double($0.faults) },
    ]
}

extension SimulationReport.Metric {
    /// Nil when there is nothing to say.
    package init?<Source>(_ definition: MetricDefinition<Source>, of source: Source) {
        guard let value = definition.value(source) else { return nil }
        self.init(name: definition.name, value: value)
    }
}
