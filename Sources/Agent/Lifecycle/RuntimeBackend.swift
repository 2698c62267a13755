import PatinaAccess
import PatinaFeeds
import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaStore
import Synchronization

/// The real node behind the agent's interfaces.
struct RuntimeBackend: AgentNode {
    let runtime: NodeRuntime
    private let databasePath: String
    private let isEnding = Flag()

    /// Bytes. With less the disk is nearly full.
    private static let littleRoom: UInt64 = 256 << 20

    init(_ runtime: NodeRuntime, databasePath: String) {
        self.runtime = runtime
        self.databasePath = databasePath
    }

    var actor: ActorID { runtime.actor }
    var gossipAddress: Address { runtime.gossipAddress }

    func advertise(_ external: Address?) async -> Address? { await runtime.advertise(external) }

    func transact(_ statements: [Statement], timeout: Duration?) async throws(StoreError) -> TransactionOutcome {
        try await runtime.transact(statements, timeout: timeout)
    }

    func query(_ statement: Statement, timeout: Duration?) async throws(StoreError) -> RowBatches {
        let stream = try await runtime.query(statement, timeout: timeout)
        let rows = RowSource(stream.makeAsyncIterator())
        return RowBatches(columns: stream.columns) { () throws(StoreError) in try await rows.next() }
    }

    func transact(
        _ statements: [Statement], key: RequestKey?, timeout: Duration?,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) -> @Sendable () -> Void {
        runtime.transact(statements, key: key, timeout: timeout) { [isEnding] result in
            // What the end of the agent took back is worth another try elsewhere.
            if isEnding.isSet, case .failure(.interrupted) = result { answer(.failure(.closed)) } else { answer(result) }
        }
    }

    func query(_ statement: Statement, timeout: Duration?, into sink: any RowSink) -> @Sendable () -> Void {
        runtime.query(statement, timeout: timeout, into: sink)
    }

    func subscribe(_ request: SubscriptionRequest, into sink: any SubscriptionSink) -> @Sendable () -> Void {
        runtime.subscribe(request, into: sink)
    }

    func follow(_ table: String, into sink: any TableSink) -> @Sendable () -> Void { runtime.follow(table, into: sink) }

    func followChanges(after last: UInt64?, into sink: any ChangeFeedSink) async throws(StoreError) -> @Sendable () -> Void {
        try await runtime.followChanges(after: last, into: sink)
    }

    func confirm(
        _ version: UInt64, by wanted: ConfirmationRequest.Wanted, isRegional: Bool, patience: Duration
    ) async -> ConfirmedVersion {
        await runtime.confirm(version, by: wanted, isRegional: isRegional, patience: patience)
    }

    func waitUntilSeen(_ versions: [ActorVersion], patience: Duration) async -> Bool {
        await runtime.waitUntilSeen(versions, patience: patience)
    }

    func isBookkeepingConsistent() async -> Bool { await runtime.isBookkeepingConsistent() }

    func hasCaughtUp() async -> Bool { await runtime.hasCaughtUp() }

    func members() async -> [Member] { await runtime.members() }

    func status() async -> AgentStatus? {
        guard let status = await runtime.status() else { return nil }
        var result = AgentStatus(
            actor: status.actor, aliveMembers: status.aliveMembers, gaps: status.gaps, queueLength: status.pendingChunks,
            waitingVersions: status.waitingVersions, heldValues: status.heldValues, lag99: status.lag99,
            progress: status.actors.map { .init(actor: $0.actor, head: $0.head, needs: $0.needs, partials: $0.partials) })
        result.hasCaughtUp = status.hasCaughtUp
        result.problems = status.problems
        result.audit = status.node.audit
        if let free = Files.freeBytes(at: databasePath) {
            result.freeBytes = free
            if free < Self.littleRoom { result.problems.append("the disk of \(databasePath) has only \(free >> 20) MiB left") }
        }
        return result
    }

    func reloadSchema(_ files: [SchemaFile], allowDestructive: Bool) async throws(StoreError) -> SchemaReport {
        try await runtime.reloadSchema(files, allowDestructive: allowDestructive)
    }

    func rejoin() async { await runtime.rejoin() }

    func beginAudit() async { await runtime.beginAudit() }

    func closeConnections() async { await runtime.closeConnections() }

    func untilFatal() async -> StoreError? { await runtime.untilFatal() }

    func shutdown() async {
        isEnding.set()
        await runtime.shutdown()
    }

    /// Set once.
    private final class Flag: Sendable {
        private let value = Atomic(false)
        var isSet: Bool { value.load(ordering: .relaxed) }
        func set() { value.store(true, ordering: .relaxed) }
    }

    /// Unchecked: `RowBatches` promises that its pull is never called concurrently.
    private final class RowSource: @unchecked Sendable {
        private var iterator: QueryStream.AsyncIterator

        init(_ iterator: QueryStream.AsyncIterator) { self.iterator = iterator }

        func next() async throws(StoreError) -> [[Value]]? { try await iterator.next() }
    }
}
