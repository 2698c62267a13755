import PatinaCore
import PatinaFeeds
import PatinaHost
import PatinaStore

/// Keeps a `ServiceCatalogue` in step with the database: it loads the service tables, and then applies the rows of each commit.
///
/// The catalog only ever moves from one committed state to another. A service without its checks would look healthy.
package struct CatalogueFeed: Sendable {
    /// The retry interval for a table that is unreadable.
    private static let pause = Duration.seconds(1)
    /// The time limit of waiting for the subscriptions.
    private static let timeout = Duration.seconds(60)

    private let backend: any DiscoveryHost
    private let catalogue: ServiceCatalogue
    private let inbox = TableInbox()
    private let tables: [FollowedTable]

    /// - Parameter mirrors: further tables to keep in step. The catalog counts as loaded only when they are loaded too.
    package init(_ backend: any DiscoveryHost, into catalogue: ServiceCatalogue, mirrors: [any TableMirror] = []) {
        tables = CatalogueTable.allCases.map { .catalogue($0) } + [.details] + mirrors.map { .mirrored($0) }
        self.backend = backend
        self.catalogue = catalogue
    }

    /// Runs until the task is cancelled.
    package func run() async {
        catalogue.update { $0.awaitsMembers = true }
        catalogue.availability.observe { [inbox] in inbox.membersChanged() }
        catalogue.availability.observeHosts { [inbox] in inbox.membersChanged() }
        await follow()
    }

    /// Waits briefly until the catalog has all earlier commits. It would catch up shortly in any case.
    package func refresh() async { await catchUp(atMost: .seconds(1), knowsMembers: false) }

    /// Returns when the catalog has everything that the database has now. The node must know its members.
    func reload() async { await catchUp(atMost: Self.timeout, knowsMembers: true) }

    /// - Parameter timeout: for the subscriptions, and again for the catalog.
    private func catchUp(atMost timeout: Duration, knowsMembers: Bool) async {
        guard await backend.waitForSubscribers(atMost: timeout) else { return }
        let done = Signal()
        inbox.add(done, knowsMembers: knowsMembers)
        _ = await backend.wait(for: done, atMost: timeout)
    }

    // MARK: Following the tables

    private struct State {
        var subscriptions: [@Sendable () -> Void] = []
        /// The tables that have been logged as ignored.
        var ignored: Set<String> = []
        /// The members as the catalog has them.
        var hosts: [ActorID: ServiceHost] = [:]
    }

    private func follow() async {
        var state = State()
        var logged: String?
        for await _ in inbox.wakeup {
            do throws(CatalogueError) {
                try await step(&state)
            } catch {
                if logged != error.reason, !Task.isCancelled {
                    backend.log(.warning, "failed to load the service catalog; retrying", ["reason": error.reason])
                }
                logged = error.reason
                // The last rows are still served, so a host that dies must still fail its instances. The retry repeats this too.
                perform(inbox.takeWithoutRows(), hosts: catalogue.availability.hosts, &state)
                guard await backend.sleep(for: Self.pause) else { break }
                inbox.interrupt()
            }
        }
        for unsubscribe in state.subscriptions { unsubscribe() }
    }

    private func step(_ state: inout State) async throws(CatalogueError) {
        var loaded: TableChanges?
        if let (gap, generation) = inbox.takeGap() {
            switch gap {
            case .schemaChanged: break
            case .failed(let error): throw error
            case .interrupted:
                // Subscribing first keeps the store recording the tables.
                let old = state.subscriptions
                state.subscriptions = tables.filter { !inbox.awaits($0) }.map {
                    backend.subscribe(toTable: $0.name, into: TableInboxSink($0, inbox, generation: generation))
                }
                for unsubscribe in old { unsubscribe() }
                try await waitForSubscriptions()
            }
            loaded = try await load(ignored: &state.ignored)
            // Each table was read at another moment. With the commits up to now on top, they all show the same one.
            try await waitForSubscriptions()
        }
        let hosts = inbox.takeMemberChange() || loaded != nil ? catalogue.availability.hosts : nil
        if loaded == nil, let hosts, needsRows(hosts, state) { _ = await backend.waitForSubscribers(atMost: Self.pause) }
        // After a gap, the next step reads the members again.
        guard var work = inbox.take(hasLoaded: loaded != nil) else { return }
        loaded?.append(work.changes)
        if let all = loaded.take() { work.changes = all }
        perform(work, hosts: work.knowsMembers ? catalogue.availability.hosts : hosts, &state)
    }

    /// Whether a change of the members relies on rows that are committed, but may not have been delivered yet: those on which a new trust
    /// rests, and those that replace a result in memory.
    private func needsRows(_ hosts: [ActorID: ServiceHost], _ state: State) -> Bool {
        // unordered: a predicate.
        hosts.contains { actor, new in
            guard let old = state.hosts[actor] else { return new.standing == .trusted }
            return new.standing == .trusted && old.standing != .trusted || !old.failures.isSubset(of: new.failures)
                || old.unstored.keys.contains { new.unstored[$0] == nil }
        }
    }

    /// - Parameter hosts: nil if they are unchanged.
    private func perform(_ work: TableInbox.Work, hosts: [ActorID: ServiceHost]?, _ state: inout State) {
        var changes = work.changes
        if let hosts {
            changes.catalogue.knowsMembers = work.knowsMembers || catalogue.availability.current.knowsMembers
            changes.catalogue.setMembers(hosts.values)
            state.hosts = hosts
        }
        apply(changes)
        for waiter in work.waiters { waiter.complete(true) }
    }

    private func waitForSubscriptions() async throws(CatalogueError) {
        guard await backend.waitForSubscribers(atMost: Self.timeout) else { throw CatalogueError("the node does not report changed rows") }
    }

    private func apply(_ changes: TableChanges) {
        let isComplete = changes.catalogue.isComplete
        if backend.mutant == .tablesAppliedApart, !isComplete { catalogue.apply(CatalogueUpdate(checks: changes.catalogue.checks)) }
        if changes.catalogue.count > 0 || changes.catalogue.members != nil { catalogue.apply(changes.catalogue) }
        for case .mirrored(let mirror) in tables {
            let rows = changes.mirrored[mirror.table] ?? [:]
            if isComplete || !rows.isEmpty { mirror.replace(isComplete ? nil : Array(rows.keys), with: rows.values.compactMap { $0 }) }
        }
        if isComplete { catalogue.loaded() }
    }

    // MARK: Reading

    private func load(ignored: inout Set<String>) async throws(CatalogueError) -> TableChanges {
        var all = TableChanges(catalogue: CatalogueUpdate(isComplete: true))
        for table in tables {
            guard let batches = try await query("SELECT * FROM \(table.name)") else { continue }
            guard let project = try table.projection(from: batches.columns) else {
                if ignored.insert(table.name).inserted {
                    backend.log(.warning, "the service catalog ignores a table that lacks the expected columns", ["table": table.name])
                }
                continue
            }
            ignored.remove(table.name)
            try await forEachRow(of: batches) { all.set(project($0), of: table) }
        }
        return all
    }

    /// Returns nil if the table does not exist.
    private func query(_ text: String) async throws(CatalogueError) -> RowStream? {
        do throws(StoreError) { return try await backend.query(Statement(text)) } catch {
            if error.code == .noSuchTable { return nil }
            throw CatalogueError("\(error)")
        }
    }

    private func forEachRow(of batches: RowStream, _ body: ([Value]) -> Void) async throws(CatalogueError) {
        do throws(StoreError) {
            while let batch = try await batches.next() { for row in batch { body(row) } }
        } catch {
            throw CatalogueError("\(error)")
        }
    }
}
