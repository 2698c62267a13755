import PatinaCore
import PatinaFeeds
import PatinaStore
import Synchronization

/// Carries committed rows from the subscription thread to `CatalogueFeed`'s task. It hands out only whole commits, and coalesces them.
final class TableInbox: Sendable {
    /// Why rows may be missing, so that all tables must be loaded.
    enum Gap: Sendable {
        /// The subscriptions continue.
        case schemaChanged
        /// The subscriptions must be started again.
        case interrupted
        /// Likewise, but after a pause.
        case failed(CatalogueError)
    }

    struct Work: Sendable {
        var changes = TableChanges()
        /// The node has caught up, although it may not have published that yet.
        var knowsMembers = false
        /// To be completed when the catalog has the changes.
        var waiters: [Signal] = []
    }

    private struct State {
        /// Identifies the current subscriptions. Earlier ones may still deliver events.
        var generation = 0
        var gap: Gap? = .interrupted
        /// The rows of a batch that some tables have yet to deliver.
        var partial: TableChanges?
        var work = Work()
        var concernsMembers = false
        /// The missing tables whose creation some sink will announce. Such a sink cannot be unsubscribed, so it serves all generations.
        var awaited: Set<String> = []

        var isFollowing: Bool {
            switch gap {
            case nil, .schemaChanged: true
            case .interrupted, .failed: false
            }
        }
    }

    /// If more changed rows than this are waiting, the tables are loaded instead.
    static let rowLimit = 100_000
    /// Further waiters are not completed, and continue after their timeout.
    private static let waiterLimit = 10_000

    /// Yields when there is a gap or work.
    let wakeup: AsyncStream<Void>
    private let ring: AsyncStream<Void>.Continuation
    private let state = Mutex(State())

    init() {
        (wakeup, ring) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
        ring.yield()
    }

    // MARK: The feed's side

    /// Returns the gap, if any, and discards the rows before it.
    ///
    /// - Returns: also the generation for new sinks.
    func takeGap() -> (gap: Gap, generation: Int)? {
        state.withLock { state in
            guard let gap = state.gap else { return nil }
            if !state.isFollowing { (state.generation, state.partial) = (state.generation + 1, nil) }
            (state.gap, state.work.changes) = (nil, TableChanges())
            return (gap, state.generation)
        }
    }

    /// Returns nil if there is a gap.
    ///
    /// - Parameter hasLoaded: the tables have just been loaded. Another schema change then does not hold them back, or a long series of
    ///   such changes would freeze the catalog.
    func take(hasLoaded: Bool) -> Work? {
        state.withLock { state in
            guard state.gap == nil || hasLoaded && state.isFollowing else { return nil }
            defer { state.work = Work() }
            return state.work
        }
    }

    /// For when the tables cannot be loaded, and the members are applied without them.
    func takeWithoutRows() -> Work {
        state.withLock { state in
            defer { state.work = Work() }
            return Work(knowsMembers: state.work.knowsMembers, waiters: state.work.waiters)
        }
    }

    /// Whether the table is missing and needs no further subscription until it is created.
    func awaits(_ table: FollowedTable) -> Bool { state.withLock { $0.awaited.contains(table.name) } }

    /// Whether the members may have changed since the last call.
    func takeMemberChange() -> Bool {
        state.withLock { state in
            defer { state.concernsMembers = false }
            return state.concernsMembers
        }
    }

    func interrupt() {
        state.withLock { $0.gap = .interrupted }
        ring.yield()
    }

    func membersChanged() {
        state.withLock { $0.concernsMembers = true }
        ring.yield()
    }

    func add(_ waiter: Signal, knowsMembers: Bool) {
        state.withLock { state in
            if state.work.waiters.count < Self.waiterLimit { state.work.waiters.append(waiter) }
            if knowsMembers { state.work.knowsMembers = true }
        }
        ring.yield()
    }

    // MARK: The subscriptions' side

    fileprivate func add(_ changes: TableChanges, _ generation: Int) {
        update(generation) { state in
            if state.partial == nil { state.partial = changes } else { state.partial?.append(changes) }
            return false
        }
    }

    fileprivate func endBatch(changesSchema: Bool, _ generation: Int) {
        update(generation) { state in
            if changesSchema { state.gap = .schemaChanged }
            guard let changes = state.partial.take() else { return changesSchema }
            state.work.changes.append(changes)
            if state.work.changes.count > Self.rowLimit { state.gap = .interrupted }
            return true
        }
    }

    fileprivate func tableIsMissing(_ table: FollowedTable) { state.withLock { _ = $0.awaited.insert(table.name) } }

    fileprivate func tableWasCreated(_ table: FollowedTable) {
        state.withLock { _ = $0.awaited.remove(table.name) }
        interrupt()
    }

    fileprivate func stop(_ gap: Gap, _ generation: Int) {
        update(generation) { state in
            state.gap = gap
            return true
        }
    }

    /// - Parameter body: returns whether the feed has something to do.
    private func update(_ generation: Int, _ body: (inout State) -> Bool) {
        if state.withLock({ $0.generation == generation && $0.isFollowing && body(&$0) }) { ring.yield() }
    }
}

/// Forwards the committed rows of one table to a `TableInbox`.
final class TableInboxSink: BatchTableSink, AwaitingTableSink {
    private let table: FollowedTable
    private let inbox: TableInbox
    private let generation: Int

    init(_ table: FollowedTable, _ inbox: TableInbox, generation: Int) {
        self.table = table
        self.inbox = inbox
        self.generation = generation
    }

    func open(_ id: SubscriptionID) {}

    func refuse(_ refusal: SubscriptionRefusal) {
        // A table that does not exist has no rows, and `tableWasCreated` announces it.
        if refusal.code == .noSuchTable { return inbox.tableIsMissing(table) }
        inbox.stop(.failed(CatalogueError(refusal.description)), generation)
    }

    func tableWasCreated() { inbox.tableWasCreated(table) }

    func take(_ rows: [CommittedChanges.Row], columns: [String]) {
        do throws(CatalogueError) {
            guard let project = try table.projection(from: columns) else { return }
            var changes = TableChanges()
            for row in rows {
                if let before = row.before { changes.set(project(before), of: table, exists: false) }
                if let after = row.after { changes.set(project(after), of: table) }
            }
            inbox.add(changes, generation)
        } catch {
            // The column may be a generated one, which only a query returns.
            inbox.stop(.interrupted, generation)
        }
    }

    func endBatch(changesSchema: Bool) { inbox.endBatch(changesSchema: changesSchema, generation) }

    func end(_ reason: SubscriptionEnd) {
        // Any other reason means that the node is shutting down.
        if case .failed = reason { inbox.stop(.interrupted, generation) }
    }
}
