import PatinaAccess
import PatinaCore
import PatinaFeeds
import PatinaIO
import PatinaLogging
import PatinaStore

/// Keeps a `ServiceCatalogue` in step with the database: it loads the service tables, and then applies the rows of each commit.
///
/// The catalog only ever moves from one committed state to another. A service without its checks would look healthy.
public struct CatalogueFeed: Sendable {
    /// The retry interval for a table that is unreadable.
    private static let pause = Duration.seconds(1)
    /// The time limit of each query, and of waiting for the subscriptions.
    private static let timeout = Duration.seconds(60)

    private let backend: any NodeAccess
    private let catalogue: ServiceCatalogue
    private let logger: Logger
    private let inbox = TableInbox()
    private let tables: [FollowedTable]

    private var sql: any SQLAccess { backend.sql(for: .anonymous) }

    /// - Parameter mirrors: further tables to keep in step. The catalog counts as loaded only when they are loaded too.
    package init(_ backend: any NodeAccess, into catalogue: ServiceCatalogue, mirrors: [any TableMirror] = [], logger: Logger) {
        tables = CatalogueTable.allCases.map { .catalogue($0) } + [.details] + mirrors.map { .mirrored($0) }
        self.backend = backend
        self.catalogue = catalogue
        self.logger = logger
    }

    /// Runs until the task is cancelled.
    public func run() async {
        catalogue.update { $0.awaitsMembers = true }
        catalogue.availability.observe { [inbox] in inbox.membersChanged() }
        await withTaskGroup(of: Void.self) { group in
            group.addTask { await follow() }
            group.addTask { await RoundTripFeed(backend: backend, catalogue: catalogue).run() }
            await group.waitForAll()
        }
    }

    /// Waits briefly until the catalog has all earlier commits. It would catch up shortly in any case.
    package func refresh() async { await catchUp(atMost: .seconds(1), knowsMembers: false) }

    /// Returns when the catalog has everything that the database has now. The node must know its members.
    func reload() async { await catchUp(atMost: Self.timeout, knowsMembers: true) }

    /// - Parameter timeout: for the subscriptions, and again for the catalog.
    private func catchUp(atMost timeout: Duration, knowsMembers: Bool) async {
        guard await sql.waitForSubscribers(atMost: timeout) else { return }
        let done = OneShot<Void>()
        inbox.add(done, knowsMembers: knowsMembers)
        _ = await done.wait(atMost: timeout)
    }

    // MARK: Following the tables

    private func follow() async {
        var subscriptions: [@Sendable () -> Void] = []
        var ignored: Set<String> = []
        var logged: String?
        for await _ in inbox.wakeup {
            do throws(CatalogueError) {
                try await step(&subscriptions, ignored: &ignored)
            } catch {
                if logged != error.reason, !Task.isCancelled {
                    logger.warning("failed to load the service catalog; retrying", metadata: ["reason": error.reason])
                }
                logged = error.reason
                // The last rows are still served, so a host that dies must still fail its instances. The retry repeats this too.
                try? await perform(inbox.takeWithoutRows())
                try? await Task.sleep(for: Self.pause)
                if Task.isCancelled { break }
                inbox.interrupt()
            }
        }
        for unsubscribe in subscriptions { unsubscribe() }
    }

    private func step(_ subscriptions: inout [@Sendable () -> Void], ignored: inout Set<String>) async throws(CatalogueError) {
        var loaded: TableChanges?
        if let (gap, generation) = inbox.takeGap() {
            switch gap {
            case .schemaChanged: break
            case .failed(let error): throw error
            case .interrupted:
                // Subscribing first keeps the store recording the tables.
                let old = subscriptions
                subscriptions = tables.filter { !inbox.awaits($0) }.map {
                    sql.subscribe(toTable: $0.name, into: TableInboxSink($0, inbox, generation: generation))
                }
                for unsubscribe in old { unsubscribe() }
                try await waitForSubscriptions()
            }
            loaded = try await load(ignored: &ignored)
            // Each table was read at another moment. With the commits up to now on top, they all show the same one.
            try await waitForSubscriptions()
        }
        guard var work = inbox.take(hasLoaded: loaded != nil) else { return }
        loaded?.append(work.changes)
        if let all = loaded.take() { work.changes = all }
        try await perform(work)
    }

    private func perform(_ work: TableInbox.Work) async throws(CatalogueError) {
        defer { for waiter in work.waiters { waiter.complete(()) } }
        var changes = work.changes
        if changes.concernsMembers {
            changes.catalogue.knowsMembers = work.knowsMembers || catalogue.availability.current.knowsMembers
            changes.catalogue.members = try await members()
        }
        apply(changes)
    }

    private func waitForSubscriptions() async throws(CatalogueError) {
        guard await sql.waitForSubscribers(atMost: Self.timeout) else { throw CatalogueError("the node does not report changed rows") }
    }

    private func apply(_ changes: TableChanges) {
        let isComplete = changes.catalogue.isComplete
        if changes.catalogue.count > 0 || changes.concernsMembers { catalogue.apply(changes.catalogue) }
        for case .mirrored(let mirror) in tables {
            let rows = changes.mirrored[mirror.table] ?? [:]
            if isComplete || !rows.isEmpty { mirror.replace(isComplete ? nil : Array(rows.keys), with: rows.values.compactMap { $0 }) }
        }
        if isComplete { catalogue.loaded() }
    }

    // MARK: Reading

    /// - Parameter ignored: the tables that have been logged as ignored.
    private func load(ignored: inout Set<String>) async throws(CatalogueError) -> TableChanges {
        var all = TableChanges(catalogue: CatalogueUpdate(isComplete: true), concernsMembers: true)
        for table in tables where table.name != CatalogueTable.members.rawValue {
            guard let batches = try await query("SELECT * FROM \(table.name)") else { continue }
            guard let project = try table.projection(from: batches.columns) else {
                if ignored.insert(table.name).inserted {
                    logger.warning("the service catalog ignores a table that lacks the expected columns", metadata: ["table": table.name])
                }
                continue
            }
            ignored.remove(table.name)
            try await forEachRow(of: batches) { all.set(project($0), of: table) }
        }
        return all
    }

    /// The members, together with what the node knows about their reliability.
    private func members() async throws(CatalogueError) -> [String: ServiceNode.MemberFacts] {
        var rows: [[Value]] = []
        if let batches = try await query(CatalogueTable.members.query) { try await forEachRow(of: batches) { rows.append($0) } }
        var members = CatalogueTable.members(rows)
        // The node publishes a doubt before it writes the rows that it concerns.
        let availability = catalogue.availability.current
        for (name, member) in members where !member.isPresent && !member.hasLeft && availability.lostMembers.contains(member.actor) {
            members[name]?.doubt = availability.servesLastKnown ? .lastKnown : .expired
        }
        return members
    }

    /// Returns nil if the table does not exist.
    private func query(_ text: String) async throws(CatalogueError) -> RowBatches? {
        do throws(StoreError) { return try await sql.query(Statement(text), timeout: Self.timeout) } catch {
            if error.code == .noSuchTable { return nil }
            throw CatalogueError("\(error)")
        }
    }

    private func forEachRow(of batches: RowBatches, _ body: ([Value]) -> Void) async throws(CatalogueError) {
        do throws(StoreError) {
            while let batch = try await batches.next() { for row in batch { body(row) } }
        } catch {
            throw CatalogueError("\(error)")
        }
    }
}
