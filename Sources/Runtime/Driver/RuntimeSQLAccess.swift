import PatinaAccess
import PatinaFeeds
import PatinaIO
import PatinaProtocol
import PatinaStore
import PatinaTracing

extension NodeRuntime: SQLProvider {
    package func sql(for principal: Principal) -> any SQLAccess {
        RuntimeSQLAccess(node: self, bearer: principal.rights.map { Bearer($0) })
    }
}

/// A running node's `SQLAccess`. It only attaches the principal to each request; rights are checked where statements are compiled.
struct RuntimeSQLAccess: SQLAccess {
    let node: NodeRuntime
    /// Nil for the anonymous principal.
    let bearer: Bearer?
    var parentSpan: ActiveSpan?
    var kind = WriteKind.application

    func traced(under span: ActiveSpan) -> Self { Self(node: node, bearer: bearer, parentSpan: span, kind: kind) }
    func writing(_ kind: WriteKind) -> Self { Self(node: node, bearer: bearer, parentSpan: parentSpan, kind: kind) }
    var heldTransactions: Int { node.writer.state.withLock { $0.queue.parkedCount } }

    func transact(_ statements: [Statement], timeout: Duration?) async throws(StoreError) -> TransactionOutcome {
        try await node.transact(statements, kind, by: bearer, timeout: timeout, span: parentSpan.map(CommitSpan.init))
    }

    func transact(
        _ statements: [Statement], key: RequestKey?, timeout: Duration?,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) -> @Sendable () -> Void {
        node.transact(statements, kind, key: key, by: bearer, timeout: timeout, span: parentSpan.map(CommitSpan.init), answer: answer)
    }

    func query(_ statement: Statement, timeout: Duration?) async throws(StoreError) -> RowBatches {
        RowBatches(try await node.readers.stream(statement, by: bearer, timeout: timeout))
    }

    func query(_ statement: Statement, timeout: Duration?, into sink: any RowSink) -> @Sendable () -> Void {
        let query = node.readers.query(statement, by: bearer, timeout: timeout, into: sink)
        return { [readers = node.readers] in readers.cancel(query) }
    }

    func makeWatch(changed: @escaping @Sendable () -> Void) -> (any SnapshotWatch)? {
        PooledWatch(node.readers, QueryWatch(node.subscriptions.feed, changed: changed))
    }

    func subscribe(_ request: SubscriptionRequest, into sink: any SubscriptionSink) -> @Sendable () -> Void {
        let definitions = node.readers.source.definitions
        guard case .query(let statement) = request.target, definitions.current.refusal(of: statement) != nil else {
            return node.subscriptions.subscribe(request, by: bearer, into: sink)
        }
        let start = Task { () -> @Sendable () -> Void in
            await node.readers.waitForRebuilds(of: statement, until: .now + ReaderPool.rebuildWait)
            guard let error = definitions.current.refusal(of: statement) else {
                return node.subscriptions.subscribe(request, by: bearer, into: sink)
            }
            sink.refuse(.overloaded(error.description))
            return {}
        }
        return {
            start.cancel()
            Task { await start.value() }
        }
    }

    func subscribe(toTable table: String, into sink: any TableSink) -> @Sendable () -> Void {
        node.subscriptions.follow(table, by: bearer, into: sink)
    }

    func deliverCommits(then done: @escaping @Sendable (Bool) -> Void) { node.subscriptions.deliverCommits(then: done) }

    func subscribeToChanges(after last: UInt64?, into sink: any ChangeFeedSink) async throws(StoreError) -> @Sendable () -> Void {
        // The first subscriber makes the node start keeping a change history.
        if let rights = bearer?.rights, rights.hasNoSubscribers {
            throw .forbidden("the token \(rights.name) may not follow any table", sql: nil)
        }
        try await node.writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in try store.keepChangeHistory() }
        return node.subscriptions.subscribeToChanges(after: last, by: bearer, into: sink)
    }

    func confirm(
        _ version: UInt64, by wanted: ConfirmationRequest.Wanted, isRegional: Bool, timeout: Duration
    ) async -> ConfirmedVersion {
        await node.confirm(version, by: wanted, isRegional: isRegional, timeout: timeout)
    }

    func waitUntilSeen(_ position: ReadPosition, timeout: Duration) async -> Bool {
        await node.waitUntilSeen(position, timeout: timeout)
    }
}
