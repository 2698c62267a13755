import Glibc
import PatinaAccess
import PatinaFeeds
import PatinaProtocol
import PatinaStore

/// Collects the node's state for health checks, status pages and metrics.
extension NodeRuntime: Telemetry {
    package func snapshot(including sections: TelemetrySections) async -> TelemetrySnapshot? {
        guard var snapshot = await status() else { return nil }
        // If the node stops meanwhile there is no snapshot: Prometheus would take counters that fall to zero for a restart.
        if sections.contains(.metrics) {
            guard let metrics = await metrics() else { return nil }
            snapshot.metrics = metrics
        }
        if sections.contains(.database) {
            guard let database = await databaseStatistics() else { return nil }
            snapshot.database = database
        }
        if sections.contains(.members) { snapshot.members = await members() }
        if sections.contains(.hosts) { snapshot.hosts = await hosts(withLags: sections.contains(.peerLags)) }
        if sections.contains(.register), let register = await ask({ $0.hostRegister() }) { snapshot.register = register }
        return snapshot
    }

    private func databaseStatistics() async -> DatabaseStatistics? {
        guard await ask({ $0.running != nil }) == true else { return nil }
        var reading = DatabaseStatistics()
        reading.tables = await census.tables()
        let load = await subscriptions.loads()
        reading.subscriptions = load.queries.sorted { $0.cost > $1.cost }.map { DatabaseStatistics.Subscription($0) }
        (reading.subscriptionCost, reading.resultBytes) = (load.cost, UInt64(clamping: load.resultBytes))
        reading.subscriptionRepairs = load.repairs
        (reading.tableSubscribers, reading.changeSubscribers) = (load.tableSubscribers, load.changeSubscribers)
        if case .file(let path) = census.location {
            (reading.databaseBytes, reading.logBytes) = (Self.size(of: path), Self.size(of: path + "-wal"))
        }
        return reading
    }

    private static func size(of path: String) -> UInt64 {
        var status = stat()
        return stat(path, &status) == 0 ? UInt64(clamping: status.st_size) : 0
    }
}

extension DatabaseStatistics.Subscription {
    init(_ load: SubscriptionLoad.Query) {
        self.init(id: load.id.description, sql: load.sql)
        tables = load.tables
        (listeners, rows, cost, backlog, stalled) = (load.listeners, UInt64(load.rows), load.cost, load.backlog, load.stalled)
    }
}

extension NodeRuntime {
    private func metrics() async -> NodeMetrics? {
        guard var result = await ask({ $0.collectMetrics() }) ?? nil else { return nil }
        result.refusedWrites = refusedWrites.withLock { $0 }
        result.queryBytes = QueryMemory.usedBytes
        return result
    }
}

extension NodeDriver {
    fileprivate func collectMetrics() -> NodeMetrics? {
        guard let (ledger, core, waiting, pool) = running?.metricSources else { return nil }
        var result = counted
        (result.waitingChanges, result.waitingChunks) = (waiting.changes, waiting.chunks)
        (result.pendingBytes, result.cachedBytes) = (core.pendingBytes, core.cachedBytes)
        result.offeredBytes = running?.node.offeredBytes ?? 0
        for actor in ledger.actors {
            guard let partials = ledger[actor]?.partials, !partials.isEmpty else { continue }
            result.bufferedChanges[actor] = partials.values.reduce(0) { $0 &+ $1.received.count }
        }
        result.readers = pool.state.withLock { state in
            NodeMetrics.Readers(
                connections: state.connections, idle: state.idle.count, running: state.open.count, waiting: state.queries.count,
                begun: state.begun)
        }
        return result
    }
}

extension NodeDriver.Running {
    fileprivate var metricSources: (VersionLedger, NodeStatus, (chunks: Int, changes: UInt64), ReaderPool) {
        (node.ledger, node.status, node.waitingForStore, readers)
    }
}
