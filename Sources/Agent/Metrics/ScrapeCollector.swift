import Glibc
import PatinaAccess
import PatinaProtocol
import PatinaRuntime
import Synchronization

/// Collects the data for a Prometheus scrape. It never waits for the database's writer.
final class ScrapeCollector: Sendable {
    private let node: any Telemetry
    private let exportsTables: Bool
    private let certificates: @Sendable () -> [CertificateExpiry]
    private let memoryLimits: [(budget: String, bytes: Int)]
    private let labels = Mutex(ScrapeLabels())
    private let conflicts = Mutex(MonotonicSum())

    init(
        _ node: any Telemetry, _ configuration: AgentConfiguration,
        certificates: @escaping @Sendable () -> [CertificateExpiry]
    ) {
        self.node = node
        self.certificates = certificates
        exportsTables = configuration.exportsTableMetrics
        let memory = MemoryBudget(configuration)
        let limits = memory.bounding(Limits())
        memoryLimits = [
            ("statements", memory.queryBytes), ("results", memory.resultBytes), ("merge", limits.pendingBytes),
            ("broadcast", limits.cachedBytes), ("offered", limits.offeredBytes), ("all", memory.available.bytes),
        ]
    }

    /// Nil once the node was shut down.
    func facts() async -> Scrape? {
        guard let status = await node.snapshot(including: [.members, .metrics, .database, .hosts]) else { return nil }
        var facts = Scrape(status: status, memoryLimits: memoryLimits, process: ProcessMetrics.read())
        let tables = facts.database.tables
        facts.conflicts = conflicts.withLock { $0.total(tables.map { ($0.name, $0.conflicts) }) }
        if exportsTables { facts.tables = labels.withLock { $0.bounded(tables) } }
        if let own = facts.ownHost { (facts.lagTotals, facts.lags) = labels.withLock { ($0.bounded(own.lagTotals), $0.bounded(own.lags)) } }
        let now = time(nil)
        let inUse = certificates()
        facts.certificates = inUse.map { (Self.use(of: $0.key), Int($0.end) - now) }
        facts.certificateCAs = inUse.compactMap { each in each.caEnd.map { (Self.use(of: each.key), Int($0) - now) } }
        return facts
    }

    /// Turns a key such as `gossip.tls.client.cert_file` into `gossip_client`.
    private static func use(of key: String) -> String {
        key.split(separator: ".").filter { $0 != "tls" && $0 != "cert_file" }.joined(separator: "_")
    }
}
