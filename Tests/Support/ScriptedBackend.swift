import PatinaAccess
import PatinaFeeds
import PatinaProtocol
import PatinaStore
import Synchronization

/// A node of closures: small, in memory, and answering what a test wants.
///
/// By default it accepts every transaction, and answers a query with one row: the values of its parameters.
public struct ScriptedBackend: NodeAccess, SQLAccess {
    public var actor = ActorID(high: 0x1122_3344_5566_7788, low: 0x99AA_BBCC_DDEE_FF00)
    public var gossipAddress = Address(ipv4: 0x7F00_0001, port: 4_001)
    public var reportedStatus: TelemetrySnapshot?
    public var knownMembers: [Member] = []
    /// Further hosts of a snapshot, which may change during a test.
    public var onHosts: @Sendable () -> [Member] = { [] }
    public var cluster: UInt16 = 0
    public let record = Record()
    package let availability = AvailabilityBoard()

    public var onTransact: @Sendable ([Statement], Duration?) async throws(StoreError) -> TransactionOutcome = {
        (statements, _) async throws(StoreError) in ScriptedBackend.outcome(statements.count)
    }
    public var onQuery: @Sendable (Statement, Duration?) async throws(StoreError) -> RowBatches = {
        (statement, _) async throws(StoreError) in
        ScriptedBackend.echo(statement)
    }
    public var onReload: @Sendable ([SchemaFile]) async throws(StoreError) -> SchemaReport = { (_) async throws(StoreError) in
        SchemaReport()
    }
    /// Gives what is called when the client is gone.
    public var onSubscribe: @Sendable (SubscriptionRequest, any SubscriptionSink) -> @Sendable () -> Void = { _, sink in
        sink.refuse(.unavailable("nothing is followed here"))
        return {}
    }
    public var onFollow: @Sendable (String, any TableSink) -> @Sendable () -> Void = { _, sink in
        sink.refuse(.unavailable("nothing is followed here"))
        return {}
    }
    public var onFollowChanges: @Sendable (UInt64?, any ChangeFeedSink) -> Void = { _, sink in
        sink.refuse(.unavailable("nothing is followed here"))
    }
    /// Who has each version that a client waits for.
    public var confirmation = ConfirmedVersion(version: 12, holders: [], missing: [])
    public var hasSeen = true
    public var isCaughtUp = true
    public var doubtsClock = false
    public var onShutdown: @Sendable () async -> Void = {}
    public var onFatal: @Sendable () async -> StoreError? = {
        try? await Task.sleep(for: .seconds(86_400))
        return nil
    }

    public init() { reportedStatus = TelemetrySnapshot(actor: actor, aliveMembers: 3) }

    /// What was asked of the backend.
    public final class Record: Sendable {
        public let transactions = Mutex<[(statements: [Statement], timeout: Duration?)]>([])
        public let queries = Mutex<[(statement: Statement, timeout: Duration?)]>([])
        package let clusterRecords = Mutex<[ClusterRecord]>([])
        public let rejoins = Mutex(0)
        public let reconnects = Mutex(0)
        public let shutdowns = Mutex(0)
        public let schemas = Mutex<[[SchemaFile]]>([])
        public let destructiveReloads = Mutex<[Bool]>([])
    }

    public static func outcome(_ count: Int, version: UInt64? = 12) -> TransactionOutcome {
        let results = (0..<count).map { StatementResult(rowsAffected: $0 + 1, duration: .microseconds(271)) }
        return TransactionOutcome(results: results, version: version, timestamp: HybridTimestamp(ntp64: 1), chunks: [])
    }

    public static func echo(_ statement: Statement) -> RowBatches {
        switch statement.parameters {
        case .none: rows(columns: ["sql"], [[.text(statement.sql)]])
        case .positional(let values): rows(columns: values.indices.map { "?\($0 + 1)" }, [values])
        case .named(let values): rows(columns: values.map(\.name), [values.map(\.value)])
        }
    }

    public static func rows(columns: [String], _ batches: [[Value]]...) -> RowBatches {
        let rest = Box(Mutex(batches[...]))
        return RowBatches(columns: columns) { () async throws(StoreError) -> [[Value]]? in rest.mutex.withLock { $0.popFirst() } }
    }

    /// Mutexes cannot be captured; what holds one can.
    public final class Box<Value: Sendable>: Sendable {
        public let mutex: Mutex<Value>
        public init(_ mutex: consuming sending Mutex<Value>) { self.mutex = mutex }
    }

    package func sql(for principal: Principal) -> any SQLAccess { self }

    public func transact(_ statements: [Statement], timeout: Duration?) async throws(StoreError) -> TransactionOutcome {
        record.transactions.withLock { $0.append((statements, timeout)) }
        return try await onTransact(statements, timeout)
    }

    public func query(_ statement: Statement, timeout: Duration?) async throws(StoreError) -> RowBatches {
        record.queries.withLock { $0.append((statement, timeout)) }
        return try await onQuery(statement, timeout)
    }

    public func subscribe(_ request: SubscriptionRequest, into sink: any SubscriptionSink) -> @Sendable () -> Void {
        onSubscribe(request, sink)
    }

    public func subscribe(toTable table: String, into sink: any TableSink) -> @Sendable () -> Void { onFollow(table, sink) }

    public func deliverCommits(then done: @escaping @Sendable (Bool) -> Void) { done(true) }

    public func subscribeToChanges(after last: UInt64?, into sink: any ChangeFeedSink) async throws(StoreError) -> @Sendable () -> Void {
        onFollowChanges(last, sink)
        return {}
    }

    public func confirm(
        _ version: UInt64, by wanted: ConfirmationRequest.Wanted, isRegional: Bool, timeout: Duration
    ) async -> ConfirmedVersion { confirmation }
    package func waitUntilSeen(_ position: ReadPosition, timeout: Duration) async -> Bool { hasSeen }
    public func hasCaughtUp() async -> Bool { isCaughtUp }
    public func longestTrustedLifetime(among lifetimes: [Duration]) async -> Duration? { doubtsClock ? nil : lifetimes.max() }

    package func snapshot(including sections: TelemetrySections) async -> TelemetrySnapshot? {
        guard var snapshot = reportedStatus else { return nil }
        if sections.contains(.members) { snapshot.members = knownMembers }
        if sections.contains(.hosts) {
            snapshot.hosts = (knownMembers + onHosts()).map { member in
                var host = HostReport(MemberReport(member))
                host.isSelf = member.record.actor == actor
                return host
            }
        }
        return snapshot
    }

    package func memberReports() async -> [MemberReport] { knownMembers.map { MemberReport($0) } }

    public func reloadSchema(_ files: [SchemaFile], allowDestructive: Bool) async throws(StoreError) -> SchemaReport {
        record.schemas.withLock { $0.append(files) }
        record.destructiveReloads.withLock { $0.append(allowDestructive) }
        return try await onReload(files)
    }

    public func rejoin() async { record.rejoins.withLock { $0 += 1 } }
    public func closeConnections() async { record.reconnects.withLock { $0 += 1 } }
    public func untilFatal() async -> StoreError? { await onFatal() }
    public func shutdown() async {
        record.shutdowns.withLock { $0 += 1 }
        await onShutdown()
    }

    // MARK: Cluster records, in memory

    package func clusterRecords(of kind: ClusterRecord.Kind) async throws(StoreError) -> [ClusterRecord] {
        record.clusterRecords.withLock { $0.filter { $0.kind == kind } }
    }

    package func changeClusterRecords(_ changes: [ClusterRecordChange]) async throws(StoreError) -> UInt64? {
        record.clusterRecords.withLock { $0 = $0.applying(changes) }
        return 1
    }

    /// Reports the current records, and no later change.
    package func watchClusterRecords(of kind: ClusterRecord.Kind) -> AsyncStream<[ClusterRecord]> {
        let current = record.clusterRecords.withLock { $0.filter { $0.kind == kind } }
        return AsyncStream { continuation in
            continuation.yield(current)
            continuation.finish()
        }
    }

    package func membersWithoutClusterRecords() async -> [MemberReport] {
        knownMembers.filter { $0.state.isPresent && !$0.attributes.features.contains(.clusterRecords) }.map { MemberReport($0) }
    }

    // MARK: Commands that need a real node, against which they are tested

    private static let unscripted = StoreError.closed

    package var quarantinedItems: [QuarantinedItem] { [] }
    package func releaseFromQuarantine(_ id: String?) async throws(StoreError) -> [QuarantinedItem] { [] }
    package func beginAudit() async {}
    package func reloadDictionaries() async throws(DictionaryError) -> Int { 0 }
    package func tableReplication() async throws(StoreError) -> [TableReplication] { [] }
    package func subscriptionSummaries() async throws(StoreError) -> (summaries: [SubscriptionSummary], file: String?) { ([], nil) }
    package func setCluster(_ cluster: UInt16) async throws(StoreError) { throw Self.unscripted }
    package func treePlace() async throws(StoreError) -> TreePlace { throw Self.unscripted }
    package func setPaused(_ isPaused: Bool, table: String, host: String) async throws(StoreError) -> UInt64? { throw Self.unscripted }
    package func ledger() async throws(StoreError) -> VersionLedger { throw Self.unscripted }
    package func ledgers() async throws(StoreError) -> (node: VersionLedger, stored: VersionLedger) { throw Self.unscripted }
    package func reconcileLedger() async throws(StoreError) { throw Self.unscripted }
    package func mergeBuffered(_ actor: ActorID, version: UInt64) async throws(StoreError) -> BufferedOutcome { throw Self.unscripted }
}

extension [ClusterRecord] {
    /// The records after the changes, in the order of their keys.
    package func applying(_ changes: [ClusterRecordChange]) -> [ClusterRecord] {
        var records = self
        for change in changes {
            switch change {
            case .put(let record): records = records.filter { $0.kind != record.kind || $0.key != record.key } + [record]
            case .delete(let kind, let key): records.removeAll { $0.kind == kind && $0.key == key }
            }
        }
        return records.sorted { $0.key < $1.key }
    }
}
