import PatinaAccess
import PatinaProtocol

/// The metrics that Corrosion exports, with its types and labels. No other name may start with `corro_agent_changes_in_queue`, because
/// scripts match that line by prefix.
extension PrometheusMetric {
    static let ofCorrosion = ofChanges + ofDatabase + ofGossip + ofClients + ofTransport

    private static let ofChanges: [PrometheusMetric] = [
        PrometheusMetric("corro_build_info", by: ["version"], "always 1; the label has Patina's version") { facts in
            facts.condition.map { [Series($0.build, is: 1)] } ?? []
        },
        PrometheusMetric(
            "corro_agent_changes_in_queue", .gauge, "remote cell changes queued for merging", count: { $0.metrics.waitingChanges }),
        PrometheusMetric(
            "corro_agent_changesets_in_queue", .gauge, "remote chunks queued for merging", count: { $0.metrics.waitingChunks }),
        PrometheusMetric(
            "corro_agent_changes_dropped", .counter, "chunks dropped because the merge queue was full; sync fetches them later",
            count: { $0.status.counters.dropped(.pendingChunks) + $0.status.counters.dropped(.pendingBytes) }),
        PrometheusMetric(
            "corro_agent_changes_commit_lag_seconds", .histogram, by: ["le"],
            "time from a transaction's commit at its origin to its commit here, including while catching up"
        ) { series(of: $0.metrics.commitLag) },
        PrometheusMetric(
            "corro_changes_committed", .counter, by: ["table", "source"],
            "cells written on this node (`local`) or merged from others (`remote`)"
        ) { facts in facts.tables.flatMap { [Series($0.name, "local", is: $0.localCells), Series($0.name, "remote", is: $0.remoteCells)] }
        },
        PrometheusMetric("corro_broadcast_recv_count", .counter, by: ["kind"], "chunks received by broadcast") {
            [Series("change", is: $0.status.counters.delivered + $0.status.counters.duplicates)]
        },
        PrometheusMetric("corro_broadcast_duplicate_count", .counter, by: ["from"], "duplicate chunks received by broadcast") {
            [Series("cache", is: $0.status.counters.duplicates)]
        },
        PrometheusMetric(
            "corro_sync_client_needed_v2", or: ["corro_sync_client_needed"], by: ["traffic"], "ranges of missing versions"
        ) { [Series("sync", is: $0.status.progress.reduce(0) { $0 + $1.needs.ranges.count })] },
        PrometheusMetric("corro_sync_chunk_recv_bytes", .counter, "bytes received by sync", count: { $0.status.counters.syncBytes }),
    ]

    private static let ofDatabase: [PrometheusMetric] = [
        PrometheusMetric(
            "corro_db_gaps_sum", by: ["peer_state"],
            "missing versions, by the state of their writer: `Alive`, `Suspect`, `Down`, or `orphan` if it is not a member"
        ) { facts in byPeerState(facts.status.progress.map { ($0.actor, $0.needs.count) }, facts) },
        PrometheusMetric(
            "corro_db_buffered_changes_v2_total", or: ["corro_db_buffered_changes_total", "corro_db_buffered_changes_rows_total"],
            by: ["peer_state"], "cells of partly received or deferred versions"
        ) { facts in byPeerState(facts.metrics.bufferedChanges.map { ($0.key, $0.value) }, facts) },
        PrometheusMetric("corro_db_table_rows_total", by: ["table"], "as `patina_table_rows`", series: rows),
        PrometheusMetric("corro_db_size", .gauge, "size of the database file in bytes", count: { $0.database.databaseBytes }),
        PrometheusMetric("corro_db_wal_size", .gauge, "size of the WAL file in bytes", count: { $0.database.logBytes }),
    ]

    private static let ofGossip: [PrometheusMetric] = [
        PrometheusMetric(
            "corro_gossip_members", .gauge, "other members that are alive or suspected", count: { max(0, $0.status.aliveMembers - 1) }),
        PrometheusMetric(
            "corro_gossip_cluster_size", .gauge, "other members that are alive or suspected, but at least 1",
            count: { max(1, $0.status.aliveMembers - 1) }),
        PrometheusMetric("corro_gossip_member_states", .gauge, "other known members in any state", count: { $0.others.count }),
        PrometheusMetric("corro_gossip_member_added", .counter, by: ["traffic"], "members that joined or came back") {
            [Series("foca", is: $0.metrics.membersAdded)]
        },
        PrometheusMetric("corro_gossip_member_removed", .counter, by: ["traffic", "kind"], "members that went down or left") {
            [Series("foca", "member_down", is: $0.metrics.membersRemoved)]
        },
    ]

    private static let ofClients: [PrometheusMetric] = [
        PrometheusMetric(
            "corro_api_active_streams", by: ["source", "protocol"],
            "open response streams, including the agent's own: `queries`, `subscriptions`, `updates`"
        ) { facts in
            [
                Series("queries", "http", is: facts.metrics.readers.running), Series("subscriptions", "http", is: listeners(facts)),
                Series("updates", "http", is: facts.database.tableSubscribers),
            ]
        },
        PrometheusMetric("corro_api_queries_count", .counter, "queries, including the agent's own", count: { $0.metrics.readers.begun }),
        PrometheusMetric(
            "corro_sqlite_pool_read_connections", .gauge, "open read connections", count: { $0.metrics.readers.connections }),
        PrometheusMetric(
            "corro_sqlite_pool_read_connections_available", .gauge, "idle read connections", count: { $0.metrics.readers.idle }),
        PrometheusMetric(
            "corro_sqlite_pool_read_connections_waiting", .gauge, "queries waiting for a read connection",
            count: { $0.metrics.readers.waiting }),
        PrometheusMetric(
            "corro_sqlite_pool_write_connections_waiting", .gauge, "transactions waiting for the write connection",
            count: { $0.status.waitingTransactions }),
    ]

    private static let ofTransport: [PrometheusMetric] = [
        PrometheusMetric("corro_transport_connections", .gauge, "connections to other nodes", count: { $0.status.transport.connections }),
        PrometheusMetric(
            "corro_peer_connection_accept_total", .counter, "incoming connection attempts", count: { $0.status.transport.acceptsStarted }),
        PrometheusMetric(
            "corro_peer_datagram_recv_total", .counter, "membership datagrams received",
            count: { $0.status.transport.datagramsReceived }),
        PrometheusMetric("corro_peer_datagram_sent_total", .counter, by: ["traffic"], "membership datagrams sent") {
            [Series("foca", is: $0.status.transport.datagramsSent)]
        },
        PrometheusMetric(
            "corro_transport_tx_bytes_v2_total", .counter, by: ["traffic"],
            "bytes sent, before compression: `foca` (membership), `broadcast`, `sync`"
        ) { facts in
            let counters = facts.status.counters
            return [
                Series("foca", is: counters.sent(.membership).bytes), Series("broadcast", is: counters.sent(.broadcast).bytes),
                Series("sync", is: counters.sent(.sync).bytes),
            ]
        },
        PrometheusMetric(
            "corro_transport_udp_rx_bytes", .gauge, "UDP bytes received since startup", count: { $0.status.transport.bytesReceived }),
        PrometheusMetric(
            "corro_transport_udp_rx_datagrams", .gauge, "UDP packets received since startup", count: { $0.status.transport.packetsReceived }
        ),
        PrometheusMetric(
            "corro_transport_udp_tx_bytes", .gauge, "UDP bytes sent since startup", count: { $0.status.transport.bytesSent }),
        PrometheusMetric(
            "corro_transport_udp_tx_datagrams", .gauge, "UDP packets sent since startup", count: { $0.status.transport.packetsSent }),
    ]

    /// Corrosion omits series whose sum is zero. Patina exports 0, so that a graph can distinguish that from an agent that is down.
    private static func byPeerState(_ counts: [(actor: ActorID, count: UInt64)], _ facts: Scrape) -> [Series] {
        let states = Dictionary(facts.others.map { ($0.record.actor, $0.state) }) { first, _ in first }
        var sums: [String: Double] = [:]
        for (actor, count) in counts where count > 0 {
            let label =
                switch states[actor] {
                case .alive: "Alive"
                case .suspect: "Suspect"
                case .down, .left: "Down"
                case nil: "orphan"
                }
            sums[label, default: 0] += Double(count)
        }
        return ["Alive", "Suspect", "Down", "orphan"].map { Series($0, is: sums[$0] ?? 0) }
    }
}
