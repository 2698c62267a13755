import PatinaAccess
import PatinaFeeds
import PatinaProtocol
import PatinaStore
import Synchronization

/// A node of closures: small, in memory, and answering what a test wants.
///
/// Unless told otherwise it accepts every transaction, and answers a query with one row: the values of its parameters.
public struct ScriptedBackend: AgentBackend {
    public var actor = ActorID(high: 0x1122_3344_5566_7788, low: 0x99AA_BBCC_DDEE_FF00)
    public var gossipAddress = Address(ipv4: 0x7F00_0001, port: 4_001)
    public var reportedStatus: AgentStatus?
    public var knownMembers: [Member] = []
    public let record = Record()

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
    public var onShutdown: @Sendable () async -> Void = {}
    public var onFatal: @Sendable () async -> StoreError? = {
        try? await Task.sleep(for: .seconds(86_400))
        return nil
    }

    public init() { reportedStatus = AgentStatus(actor: actor, aliveMembers: 3) }

    /// What was asked of the backend.
    public final class Record: Sendable {
        public let transactions = Mutex<[(statements: [Statement], timeout: Duration?)]>([])
        public let queries = Mutex<[(statement: Statement, timeout: Duration?)]>([])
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

    public func follow(_ table: String, into sink: any TableSink) -> @Sendable () -> Void { onFollow(table, sink) }

    public func followChanges(after last: UInt64?, into sink: any ChangeFeedSink) async throws(StoreError) -> @Sendable () -> Void {
        onFollowChanges(last, sink)
        return {}
    }

    public func confirm(
        _ version: UInt64, by wanted: ConfirmationRequest.Wanted, isRegional: Bool, patience: Duration
    ) async -> ConfirmedVersion { confirmation }
    public func waitUntilSeen(_ versions: [ActorVersion], patience: Duration) async -> Bool { hasSeen }
    public func hasCaughtUp() async -> Bool { isCaughtUp }

    public func members() async -> [Member] { knownMembers }
    public func status() async -> AgentStatus? { reportedStatus }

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
}
