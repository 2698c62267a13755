import PatinaAccess
import PatinaFeeds
import PatinaProtocol
import PatinaStore

extension NodeRuntime: Restricting {
    package func restricted(to rights: Rights) -> any AgentBackend { RestrictedRuntime(node: self, bearer: Bearer(rights)) }
}

/// A node as the bearer of a token has it. Rights are checked where statements are compiled: here they only join each request.
private struct RestrictedRuntime: AgentBackend {
    let node: NodeRuntime
    let bearer: Bearer

    func transact(_ statements: [Statement], timeout: Duration?) async throws(StoreError) -> TransactionOutcome {
        try await node.transact(statements, by: bearer, timeout: timeout)
    }

    func transact(
        _ statements: [Statement], key: RequestKey?, timeout: Duration?,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) -> @Sendable () -> Void {
        node.transact(statements, key: key, by: bearer, timeout: timeout, answer: answer)
    }

    func query(_ statement: Statement, timeout: Duration?) async throws(StoreError) -> RowBatches {
        RowBatches(try await node.readers.stream(statement, by: bearer, timeout: timeout))
    }

    func query(_ statement: Statement, timeout: Duration?, into sink: any RowSink) -> @Sendable () -> Void {
        let query = node.readers.query(statement, by: bearer, timeout: timeout, into: sink)
        return { [readers = node.readers] in readers.cancel(query) }
    }

    func subscribe(_ request: SubscriptionRequest, into sink: any SubscriptionSink) -> @Sendable () -> Void {
        node.subscriptions.subscribe(request, by: bearer, into: sink)
    }

    func follow(_ table: String, into sink: any TableSink) -> @Sendable () -> Void {
        node.subscriptions.follow(table, by: bearer, into: sink)
    }

    func followChanges(after last: UInt64?, into sink: any ChangeFeedSink) async throws(StoreError) -> @Sendable () -> Void {
        // The first who asks makes the node keep a history.
        guard !bearer.rights.followsNothing else { throw .forbidden("the token \(bearer.rights.name) may not follow any table", sql: nil) }
        try await node.writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in try store.keepChangeHistory() }
        return node.subscriptions.followChanges(after: last, by: bearer, into: sink)
    }

    func reloadSchema(_ files: [SchemaFile], allowDestructive: Bool) async throws(StoreError) -> SchemaReport {
        guard bearer.rights.administers else { throw .forbidden("the token \(bearer.rights.name) may not change the schema", sql: nil) }
        return try await node.reloadSchema(files, allowDestructive: allowDestructive)
    }

    // MARK: What doors guard

    var actor: ActorID { node.actor }

    func confirm(
        _ version: UInt64, by wanted: ConfirmationRequest.Wanted, isRegional: Bool, patience: Duration
    ) async -> ConfirmedVersion {
        await node.confirm(version, by: wanted, isRegional: isRegional, patience: patience)
    }

    func waitUntilSeen(_ versions: [ActorVersion], patience: Duration) async -> Bool {
        await node.waitUntilSeen(versions, patience: patience)
    }

    func hasCaughtUp() async -> Bool { await node.hasCaughtUp() }
    func members() async -> [Member] { await node.members() }
    func status() async -> AgentStatus? { await node.status() }
    func rejoin() async { await node.rejoin() }
    func beginAudit() async { await node.beginAudit() }
    func closeConnections() async { await node.closeConnections() }
}
