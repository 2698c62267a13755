import Glibc
import PatinaAccess
import PatinaProtocol
import PatinaRuntime
import Synchronization

/// Asks a node for all that a scrape tells. Nothing of it waits for the database.
final class ScrapeCollector: Sendable {
    private let node: any AgentBackend
    private let tellsTables: Bool
    private let certificates: @Sendable () -> [ClusterOverview.Certificate]
    private let memoryLimits: [(budget: String, bytes: Int)]
    private let labels = Mutex(ScrapeLabels())
    private let conflicts = Mutex(LastingSum())

    init(
        _ node: any AgentBackend, _ configuration: AgentConfiguration,
        certificates: @escaping @Sendable () -> [ClusterOverview.Certificate]
    ) {
        self.node = node
        self.certificates = certificates
        tellsTables = configuration.metricsTellTables
        let memory = MemoryBudget(configuration)
        let limits = memory.bounding(Limits())
        memoryLimits = [
            ("statements", memory.queryBytes), ("results", memory.resultBytes), ("merge", limits.pendingBytes),
            ("broadcast", limits.cachedBytes), ("all", memory.available.bytes),
        ]
    }

    /// Nil once the node was shut down.
    func facts() async -> ScrapeFacts? {
        guard let status = await node.status() else { return nil }
        var facts = ScrapeFacts(status: status, memoryLimits: memoryLimits, process: ProcessFigures.read())
        // Counters that fell to zero would be taken for those of a new process.
        if let source = node as? any FigureSource {
            guard let figures = await source.figures() else { return nil }
            facts.figures = figures
        }
        if let source = node as? any ReadingSource {
            guard let reading = await source.reading() else { return nil }
            facts.reading = reading
            facts.conflicts = conflicts.withLock { $0.total(reading.tables.map { ($0.name, $0.conflicts) }) }
        }
        if tellsTables { facts.tables = labels.withLock { [tables = facts.reading.tables] in $0.bounded(tables) } }
        facts.members = await node.members()
        facts.healthProblems = await (node as? any HealthProblemSource)?.healthProblems() ?? []
        if let own = await (node as? any HostSource)?.hosts(withLags: false).first(where: \.isSelf) {
            facts.condition = own.condition
            (facts.lagTotals, facts.lags) = labels.withLock { ($0.bounded(own.lagTotals), $0.bounded(own.lags)) }
        }
        let now = time(nil)
        facts.certificates = certificates().map { (Self.use(of: $0.key), Int($0.end) - now) }
        return facts
    }

    /// `gossip.tls.client.cert_file` is `gossip_client`.
    private static func use(of key: String) -> String {
        key.split(separator: ".").filter { $0 != "tls" && $0 != "cert_file" }.joined(separator: "_")
    }
}
