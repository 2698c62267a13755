import PatinaAccess
import PatinaProtocol

/// Patina's own Prometheus metrics, as opposed to those that Corrosion also exports.
extension PrometheusMetric {
    static let ours = Array([ofHost, ofStatus, ofData, ofResources, ofPostgres, ofContainers, ofTracing].joined())

    private static let ofHost: [PrometheusMetric] = [
        PrometheusMetric("patina_build_info", by: ["version"], "always 1") { facts in
            facts.condition.map { [Series($0.build, is: 1)] } ?? []
        },
        PrometheusMetric("patina_trouble", by: ["kind"], "current health problems of this host; every kind is always exported") { facts in
            HealthProblem.Kind.allCases.map { kind in Series(kind.rawValue, is: facts.status.healthProblems.count { $0.kind == kind }) }
        },
        PrometheusMetric(
            "patina_members", by: ["state"],
            "known members, including this node: `alive`, `suspect`, `down`, `left`. Replaced and ephemeral hosts count as `left`"
        ) { facts in
            let states = facts.status.hosts.map(\.fate.state)
            return Member.State.allCases.map { state in Series(state.label, is: states.count { $0 == state }) }
        },
        PrometheusMetric(
            "patina_behind_seconds", .gauge, "how long this node has been missing versions that it knows of; 0 if less than two seconds",
            value: { $0.condition?.behind.inSeconds }),
        PrometheusMetric(
            "patina_missing_versions", .gauge, "versions that are known to exist but have not been received",
            count: { $0.missingVersions }),
        PrometheusMetric(
            "patina_quarantined", .gauge,
            "versions, rows and templates that are [quarantined](../guides/quarantine.md) because they crashed the agent",
            count: { UInt64($0.status.quarantined) }),
        PrometheusMetric(
            "patina_refused_certificates_total", .counter, by: ["reason"],
            "gossip handshakes and open connections refused because of the peer's certificate: `revoked`, `invalid`"
        ) { facts in
            let (all, revoked) = (facts.status.transport.certificatesRefused, facts.status.transport.revokedRefused)
            return [Series("revoked", is: revoked), Series("invalid", is: all - revoked)]
        },
        PrometheusMetric(
            "patina_enrollment_requests_total", .counter, by: ["outcome"],
            "requests on the [enrollment channel](../../Sources/Runtime/transport.md#enrollment): `answered`, or `refused` "
                + "before they were read"
        ) { facts in
            let counters = facts.status.transport
            return [Series("answered", is: counters.enrollmentsServed), Series("refused", is: counters.enrollmentsRefused)]
        },
        PrometheusMetric(
            "patina_write_lag_seconds", .summary, by: ["region", "quantile"],
            "replication lag by region of origin. The quantiles 0.5 and 0.99 cover the last two minutes and are absent without "
                + "writes; `_sum` and `_count` cover the time since startup. Hosts without a region count as `none`",
            series: writeLags),
        PrometheusMetric(
            "patina_waiting", by: ["for"],
            "queue lengths: `merge` (remote chunks), `writer` (transactions), `reader` (queries), `chunks` (partly received "
                + "versions), `schema` (versions that need a table or column), `fit` (values and rows that the local schema rejects)"
        ) { facts in
            let status = facts.status
            return [
                Series("merge", is: status.queueLength), Series("writer", is: status.waitingTransactions),
                Series("reader", is: facts.metrics.readers.waiting),
                Series("chunks", is: status.progress.reduce(0) { $0 + $1.partials.count }), Series("schema", is: status.waitingVersions),
                Series("fit", is: status.heldValues),
            ]
        },
    ]

    /// Status metrics whose Prometheus name differs from the derived one; nil for those that a metric above already covers.
    private static let otherNames: [String: String?] = [
        "members": nil, "partial": nil, "queue_size": nil, "unapplied": nil, "waiting_for_schema": nil, "gaps": nil,
        "p99_lag": "lag_p99_seconds",
    ]

    private static let ofStatus = StatusMetric.all.compactMap { measure -> PrometheusMetric? in
        guard let name = otherNames[measure.name] ?? measure.name.replacing(".", with: "_") else { return nil }
        let isCounter = measure.kind == .counter
        return PrometheusMetric(
            "patina_\(name)\(isCounter ? "_total" : "")", isCounter ? .counter : .gauge,
            measure.prometheusHelp ?? measure.meaning,
            value: { facts in
                switch measure.value(facts.status) {
                case .boolean(let truth): truth ? 1 : 0
                case .real(let number): number
                case let other: Double(String(decoding: other.json(), as: UTF8.self))
                }
            })
    }

    private static let ofData: [PrometheusMetric] = [
        PrometheusMetric("patina_table_rows", by: ["table"], "rows in the table; absent until they have been counted", series: rows),
        PrometheusMetric("patina_table_bytes", by: ["table"], "size of the table on disk, including its indexes and clocks") { facts in
            facts.tables.compactMap { table in table.bytes.map { Series(table.name, is: $0) } }
        },
        PrometheusMetric(
            "patina_table_changes_total", .counter, by: ["table"], "rows inserted, updated or deleted by this or other nodes"
        ) { facts in facts.tables.map { Series($0.name, is: $0.changes) } },
        PrometheusMetric(
            "patina_conflicts_total", .counter, "remote rows that conflicted with a concurrent write, whichever side won",
            count: { $0.conflicts }),
        PrometheusMetric(
            "patina_transactions_total", .counter, "local transactions that changed data",
            count: { $0.status.counters.versionsCommitted }),
        PrometheusMetric(
            "patina_merged_versions_total", .counter, "remote transactions that were fully received",
            count: { $0.status.counters.versionsApplied }),
        PrometheusMetric(
            "patina_refused_writes_total", .counter, by: ["reason"],
            "transactions that were not committed: " + NodeMetrics.Refusal.allCases.map { "`\($0.rawValue)`" }.joined(separator: ", ")
                + "; `peer` counts rejected remote chunks"
        ) { facts in
            NodeMetrics.Refusal.allCases.map { Series($0.rawValue, is: facts.metrics.refusedWrites[$0] ?? 0) }
                + [Series("peer", is: facts.status.counters.chunksRefused)]
        },
        PrometheusMetric(
            "patina_subscriptions", .gauge, "distinct subscribed queries, including those kept for a client that may resume",
            count: { $0.database.subscriptions.count }),
        PrometheusMetric("patina_subscription_listeners", .gauge, "clients connected to subscriptions", count: listeners),
        PrometheusMetric(
            "patina_subscription_cost_seconds_total", .counter, "CPU time spent on subscription queries",
            value: { $0.database.subscriptionCost.inSeconds }),
        PrometheusMetric(
            "patina_subscription_repairs_total", .counter, "subscription results that differed from a full run and were repaired",
            count: { $0.database.subscriptionRepairs }),
        PrometheusMetric(
            "patina_subscription_backlog", .gauge, "changes queued for the slowest subscriber",
            count: { $0.database.subscriptions.map(\.backlog).max() ?? 0 }),
        PrometheusMetric(
            "patina_subscription_stalled_seconds", .gauge, "the longest time that a subscriber with queued changes has read nothing",
            value: { ($0.database.subscriptions.map(\.stalled).max() ?? .zero).inSeconds }),
    ]

    private static let ofResources: [PrometheusMetric] = [
        PrometheusMetric(
            "patina_certificate_days_left", by: ["use"],
            "days until a certificate or a CA of its chain expires, negative once it has: `gossip`, `gossip_client`, `api`, `api_pg`"
        ) { facts in facts.certificates.map { Series($0.use, is: (Double($0.seconds) / 0.864).rounded() / 100_000) } },
        PrometheusMetric(
            "patina_ca_days_left", by: ["use"], "days until the root or an intermediate CA of that certificate expires"
        ) { facts in facts.certificateCAs.map { Series($0.use, is: (Double($0.seconds) / 0.864).rounded() / 100_000) } },
        PrometheusMetric(
            "patina_memory_bytes", by: ["budget"],
            "memory used by clients' `statements`, subscription `results`, the `merge` queue, the `broadcast` cache, and `offered` chunks"
        ) { facts in
            [
                Series("statements", is: facts.metrics.queryBytes), Series("results", is: facts.database.resultBytes),
                Series("merge", is: facts.metrics.pendingBytes), Series("broadcast", is: facts.metrics.cachedBytes),
                Series("offered", is: facts.metrics.offeredBytes),
            ]
        },
        PrometheusMetric("patina_memory_limit_bytes", by: ["budget"], "the limit of each memory budget; `all` is the agent's total") {
            $0.memoryLimits.map { Series($0.budget, is: $0.bytes) }
        },
    ]

    /// The standard process metrics of Prometheus's client libraries.
    static let ofProcess: [PrometheusMetric] = [
        PrometheusMetric("process_cpu_seconds_total", .counter, "CPU time", value: { $0.process?.processorSeconds }),
        PrometheusMetric(
            "process_resident_memory_bytes", .gauge, "resident memory, including mapped database pages",
            value: { $0.process.map { Double($0.residentBytes) } }),
        PrometheusMetric(
            "process_virtual_memory_bytes", .gauge, "virtual memory size", value: { $0.process.map { Double($0.virtualBytes) } }),
        PrometheusMetric("process_threads", .gauge, "threads", value: { $0.process.map { Double($0.threads) } }),
        PrometheusMetric("process_open_fds", .gauge, "open file descriptors", value: { $0.process?.descriptors.map { Double($0) } }),
        PrometheusMetric(
            "process_max_fds", .gauge, "limit on open file descriptors", value: { $0.process.map { Double($0.descriptorLimit) } }),
        PrometheusMetric(
            "process_start_time_seconds", .gauge, "start time of the agent, in seconds since 1970", value: { $0.process?.started }),
    ]

    private static func writeLags(_ facts: Scrape) -> [Series] {
        facts.lagTotals.flatMap { region, total -> [Series] in
            let quantiles = facts.lags.filter { $0.region == region }.flatMap {
                [Series(region, "0.5", is: $0.median.inSeconds), Series(region, "0.99", is: $0.percentile99.inSeconds)]
            }
            // The sum may exceed what 64 bits hold in nanoseconds.
            return quantiles + [Series(region, is: total.sum / .seconds(1)).named("_sum"), Series(region, is: total.count).named("_count")]
        }
    }

    static func rows(_ facts: Scrape) -> [Series] {
        facts.tables.compactMap { table in table.rows.map { Series(table.name, is: $0) } }
    }

    static func listeners(_ facts: Scrape) -> Int { facts.database.subscriptions.reduce(0) { $0 + $1.listeners } }
}

extension Duration {
    fileprivate var inSeconds: Double { Double(nanoseconds) / 1e9 }
}

extension Member.State {
    fileprivate var label: String {
        switch self {
        case .alive: "alive"
        case .suspect: "suspect"
        case .down: "down"
        case .left: "left"
        }
    }
}
