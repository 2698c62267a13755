import PatinaAccess
import PatinaCore
@_exported import PatinaDiscovery
import PatinaFeeds
import PatinaHost
import PatinaIO
import PatinaLogging
import PatinaStore

/// Runs the service registry and the catalog's feed in an agent, on Swift's cooperative threads.
package struct NodeDiscoveryHost: DiscoveryHost {
    private static let timeouts = (write: Duration.seconds(30), query: Duration.seconds(60))

    package var clock: @Sendable () -> Instant = { .now }
    package var wallClock: @Sendable () -> Int64 = { unixMilliseconds() }
    private let node: any NodeAccess
    private let logger: Logger
    private let prober: CheckProbe
    private let files = FileWorker()
    private let reporter: @Sendable (OwnChecks) -> Void

    /// - Parameters:
    ///   - host: the name of this host in the tables.
    ///   - catalogue: for alias checks.
    ///   - report: passes the state of the checks to the node's controllers.
    package init(
        _ node: any NodeAccess, host: String, catalogue: ServiceCatalogue? = nil, logger: Logger,
        report: @escaping @Sendable (OwnChecks) -> Void
    ) {
        (self.node, self.logger, reporter) = (node, logger, report)
        prober = CheckProbe(node, host: host, catalogue: catalogue)
    }

    package var actor: ActorID { node.actor }
    package var availability: AvailabilityBoard { node.availability }
    package var mutant: HostMutant? { nil }

    // MARK: Time and tasks

    package var executor: (any SerialExecutor)? { nil }
    package var now: Instant { clock() }
    package var wall: Int64 { wallClock() }
    package func seed() -> UInt64 { .random(in: 0...UInt64.max) }

    package func start(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        ServiceCaller.leavingBehind { Task(operation: body) }
    }

    package func sleep(for duration: Duration) async -> Bool { (try? await Task.sleep(for: duration)) != nil }

    package func runBlocking<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
        await files.run(body)
    }

    package func log(_ level: HostOutput.Level, _ text: String, _ metadata: [String: String]) {
        switch level {
        case .info: logger.info("\(text)", metadata: metadata)
        case .notice: logger.notice("\(text)", metadata: metadata)
        case .warning: logger.warning("\(text)", metadata: metadata)
        case .error: logger.error("\(text)", metadata: metadata)
        }
    }

    // MARK: The database

    /// The listener has already authorized the caller and the statements are the registry's own, so only the caller's name is passed on.
    package func transact(_ statements: [Statement]) async throws(StoreError) -> UInt64? {
        let sql = node.sql(for: ServiceCaller.writer.map { .unrestricted(name: $0) } ?? .anonymous)
        return try await sql.writing(.services).transact(statements, timeout: Self.timeouts.write).version
    }

    package func query(_ statement: Statement) async throws(StoreError) -> RowStream {
        let batches = try await node.sql(for: .anonymous).query(statement, timeout: Self.timeouts.query)
        return RowStream(columns: batches.columns) { () async throws(StoreError) in try await batches.next() }
    }

    package func createTables(_ files: [SchemaFile]) async throws(StoreError) -> [String] {
        try await node.reloadSchema(files, allowDestructive: false).createdTables
    }

    package func subscribe(toTable table: String, into sink: any RowTableSink) -> @Sendable () -> Void {
        node.sql(for: .anonymous).subscribe(toTable: table, into: sink)
    }

    // MARK: The cluster

    package func hosts() async -> [HostReport]? { await node.snapshot(including: .hosts)?.hosts }

    package func hasKnownHost(named name: String) async -> Bool {
        await node.snapshot(including: .register)?.register.hosts.contains { $0.name == name } == true
    }

    package func removals() async throws(StoreError) -> [HostRemoval] {
        try await node.clusterRecords(of: .removal).compactMap { HostRemoval($0) }
    }

    package func record(_ removals: [HostRemoval]) async throws(StoreError) {
        try await ClusterChange.requireClusterRecords(at: node)
        _ = try await node.changeClusterRecords(HostRemoval.changes(recording: removals, besides: node.clusterRecords(of: .removal)))
    }

    // MARK: Health checks

    package func validateTarget(of check: CheckDefinition, isStrict: Bool) throws(RegistryError) {
        try check.validateTarget(isStrict: isStrict)
    }
    package func probe(_ check: CheckDefinition) async -> CheckResult? { await prober.run(check) }
    package func report(_ checks: OwnChecks) { reporter(checks) }
}

extension ServiceTables {
    /// Creates the missing tables, and returns their names.
    package static func provide(_ node: any NodeAccess) async throws(StoreError) -> [String] {
        try await provide(NodeDiscoveryHost(node, host: "", logger: .silent) { _ in })
    }
}
