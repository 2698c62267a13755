import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore
import Synchronization

/// The committed schema, which the writer publishes for sessions on other threads. Until `start`, it costs the writer one flag test.
final class SchemaPublisher: Sendable {
    private struct State: Sendable {
        var schema = SessionSchema(revision: 0, declared: DeclaredSchema(tables: []), isShared: false)
        /// The store's revision that `schema` was read at.
        var source: UInt64?
    }

    /// How long a reader waits for the commit of a schema change.
    private static let publicationWait = Duration.seconds(30)

    private let isStarted = Atomic<Bool>(false)
    private let revisions = Atomic<UInt64>(0)
    private let state = Monitor(State())

    var current: SessionSchema { state.withLock { $0.schema } }
    var revision: UInt64 { state.withLock { $0.schema.revision } }

    var migrations: UInt64 { state.withLock { $0.schema.migrations } }

    func start(_ store: Store) throws(StoreError) {
        try update(store)
        isStarted.store(true, ordering: .relaxed)
    }

    /// Call it between transactions. After a failed read, the next call tries again.
    func publish(_ store: Store) {
        if isStarted.load(ordering: .relaxed) { try? update(store) }
    }

    /// The revision of the schema that the store has now; nil if that one is not published.
    func revision(of store: Store) -> UInt64? {
        state.withLock { [source = store.schemaRevision] in $0.source == source ? $0.schema.revision : nil }
    }

    /// Blocks until the schema of every commit that has begun is published, and returns its revision. The writer must not call it.
    func awaitRevision(of activity: TableActivity?) throws(StoreError) -> UInt64 {
        let (newest, deadline) = (activity?.newestSchemaRevision ?? 0, Instant.coarseNow + Self.publicationWait)
        let revision: UInt64? = state.waitWithDeadline { state in
            (state.source ?? newest) >= newest ? .done(state.schema.revision) : .waiting(until: deadline)
        }
        guard let revision else { throw .busy(message: "a schema change is still being committed: try again") }
        return revision
    }

    private func update(_ store: Store) throws(StoreError) {
        let source = store.schemaRevision
        guard source != state.withLock({ $0.source }) else { return }
        let schema = try read(store, after: current)
        state.withLockBroadcasting { $0 = State(schema: schema, source: source) }
    }

    /// The store's schema, with the changes of its open transaction. It has the revision of `previous` if nothing differs.
    func read(_ store: Store, after previous: SessionSchema) throws(StoreError) -> SessionSchema {
        let (declared, isShared) = (try store.schemaInCreationOrder(), store.acceptsDDL)
        let allowsFunctions = try store.migrations.allowsExpressionFunctions()
        if previous.revision != 0, declared == previous.declared, isShared == previous.isShared,
            store.migrations.count == previous.migrations, allowsFunctions == previous.allowsExpressionFunctions
        {
            return previous
        }
        var schema = SessionSchema(revision: revisions.wrappingAdd(1, ordering: .relaxed).newValue, declared: declared, isShared: isShared)
        schema.migrations = store.migrations.count
        schema.allowsExpressionFunctions = allowsFunctions
        schema.versionTables = BytewiseSet(store.migrations.versionTables.map(folded))
        return schema
    }
}
