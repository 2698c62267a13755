import PatinaAccess
import PatinaFeeds
import PatinaProtocol
import PatinaStore

/// A store behind the HTTP API that answers on the thread that asks. It knows queries and transactions alone.
///
/// Unchecked: there is one thread.
final class StoreBackend: ClientAccess, SQLAccess, @unchecked Sendable {
    private let store: Store
    private let reader: StoreReader

    /// - Parameter rows: of the table `t`, with ids from 0.
    init(rows: Int) throws {
        var options = StoreOptions()
        options.identity = ActorID(high: 1 << 56 | 0x4000, low: 0x8000_0000_0000_0000)
        store = try Store(.memory(name: "budget-backend"), options: options)
        let schema = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, name TEXT, value INTEGER);"
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: schema)])
        _ = try store.transact(
            (0..<2 * rows).map { Statement("INSERT INTO t VALUES (?1, 'a name', ?2)", .positional([.integer(Int64($0)), .integer(7)])) })
        reader = try store.makeReader()
    }

    deinit {
        reader.close()
        store.close()
    }

    var actor: ActorID { store.actor }

    func sql(for principal: Principal) -> any SQLAccess { self }

    func transact(
        _ statements: [Statement], key: RequestKey?, timeout: Duration?,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) -> @Sendable () -> Void {
        do throws(StoreError) {
            answer(.success(try store.transact(statements, key: key)))
        } catch {
            answer(.failure(error))
        }
        return {}
    }

    func query(_ statement: Statement, timeout: Duration?, into sink: any RowSink) -> @Sendable () -> Void {
        do throws(StoreError) {
            let cursor = try reader.prepare(statement)
            sink.open(columns: cursor.columns)
            while let row = try cursor.nextCells() { _ = sink.append(row) }
            sink.close(nil)
        } catch {
            sink.close(error)
        }
        return {}
    }

    // The remaining requirements are never called.

    func transact(_ statements: [Statement], timeout: Duration?) async throws(StoreError) -> TransactionOutcome { throw .closed }
    func query(_ statement: Statement, timeout: Duration?) async throws(StoreError) -> RowBatches { throw .closed }
    func subscribe(_ request: SubscriptionRequest, into sink: any SubscriptionSink) -> @Sendable () -> Void { {} }
    func subscribe(toTable table: String, into sink: any TableSink) -> @Sendable () -> Void { {} }
    func deliverCommits(then done: @escaping @Sendable (Bool) -> Void) { done(true) }
    func subscribeToChanges(after last: UInt64?, into sink: any ChangeFeedSink) async throws(StoreError) -> @Sendable () -> Void { {} }
    func confirm(
        _ version: UInt64, by wanted: ConfirmationRequest.Wanted, isRegional: Bool, timeout: Duration
    ) async -> ConfirmedVersion { ConfirmedVersion(version: version, holders: [], missing: []) }
    func waitUntilSeen(_ position: ReadPosition, timeout: Duration) async -> Bool { false }
    func hasCaughtUp() async -> Bool { true }
    func snapshot(including sections: TelemetrySections) async -> TelemetrySnapshot? { nil }
}
