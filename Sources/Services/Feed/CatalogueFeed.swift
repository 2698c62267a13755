import PatinaAccess
import PatinaCore
import PatinaFeeds
import PatinaIO
import PatinaLogging
import PatinaStore

/// Keeps a `ServiceCatalogue` in step with the database: it subscribes to the service tables and reloads the rows that change.
public struct CatalogueFeed: Sendable {
    /// The retry interval for a table that is unreadable.
    static let pause: Duration = .seconds(1)
    /// If more rows than this have changed, the whole table is reloaded.
    static let rowLimit = 5_000
    /// Rows per query and per catalog update.
    static let batch = 200

    private let backend: any NodeAccess
    let catalogue: ServiceCatalogue
    private let logger: Logger
    let inbox = TableInbox()
    let departed = Monitor(DepartedHosts())
    private let mirrors: [any TableMirror]

    /// - Parameter mirrors: further tables to keep in step. The catalog counts as loaded only when they are loaded too.
    package init(_ backend: any NodeAccess, into catalogue: ServiceCatalogue, mirrors: [any TableMirror] = [], logger: Logger) {
        // The details come first, so that an instance does not appear without its weights.
        self.mirrors = [DetailsMirror(catalogue: catalogue)] + mirrors
        self.backend = backend
        self.catalogue = catalogue
        self.logger = logger
    }

    /// Runs until the task is cancelled.
    public func run() async {
        catalogue.update { $0.awaitsMembers = true }
        catalogue.availability.observe { [inbox] in inbox.put(.rows([]), of: CatalogueTable.members.rawValue) }
        await withTaskGroup(of: Void.self) { group in
            group.addTask { await follow() }
            group.addTask { await RoundTripFeed(backend: backend, catalogue: catalogue).run() }
            await group.waitForAll()
        }
    }

    private func follow() async {
        var streams: [String: @Sendable () -> Void] = [:]
        func listen(_ table: String) {
            streams[table]?()
            streams[table] = backend.sql(for: .anonymous).subscribe(toTable: table, into: TableInboxSink(table, inbox))
        }
        let tables = mirrors.map(\.table) + CatalogueTable.allCases.map(\.rawValue)
        for table in tables { listen(table) }
        var answered: Set<String> = []
        var logged: Set<String> = []
        for await _ in inbox.wakeup {
            for (table, update) in inbox.take() {
                do throws(CatalogueError) {
                    switch update {
                    case .rows(let keys): try await read(keys, ofTable: table)
                    case .everything, .missing:
                        try await read(nil, ofTable: table)
                        answered.insert(table)
                    case .reload(let done):
                        defer { done.complete(()) }
                        for table in tables {
                            if (try? await read(nil, ofTable: table)) != nil { answered.insert(table) } else { again(table) }
                        }
                        try await readMembers(areComplete: true)
                        if answered.count == tables.count { catalogue.loaded() }
                    case .over: again(table)
                    case .again: listen(table)
                    case .asked(let keys, let done):
                        // Errors are reported through the table's subscription.
                        try? await read(keys, ofTable: table)
                        done.complete(())
                    }
                } catch {
                    if logged.insert(error.reason).inserted, !Task.isCancelled {
                        logger.warning("failed to load the service catalog; retrying", metadata: ["table": table, "reason": error.reason])
                    }
                    // A user's own table of this name may have other columns, and the catalog works without it.
                    if table == CatalogueTable.nodes.rawValue { answered.insert(table) }
                    // The subscription of a missing table announces its creation.
                    if case .missing = update {} else { again(table) }
                }
            }
            if answered.count == tables.count { catalogue.loaded() }
        }
        for end in streams.values { end() }
    }

    /// Waits up to one second until the catalog reflects the current state of these rows. It would catch up shortly in any case.
    func refresh(_ rows: [(table: CatalogueTable, place: CatalogueState.Place)]) async {
        for table in CatalogueTable.allCases {
            await refresh(rows.filter { $0.table == table }.map { [.text($0.place.node), .text($0.place.id)] }, of: table.rawValue)
        }
    }

    /// Like `refresh(_:)`, for the rows with these primary keys in any table of the feed.
    package func refresh(_ keys: [[Value]], of table: String) async {
        guard !keys.isEmpty else { return }
        let done = OneShot<Void>()
        inbox.put(.asked(keys, done), of: table)
        _ = await done.wait(atMost: .seconds(1))
    }

    private func again(_ table: String) {
        Task { [inbox] in
            try? await Task.sleep(for: Self.pause)
            inbox.put(.again, of: table)
        }
    }

    // MARK: Reading

    /// - Parameter keys: nil for all rows.
    private func read(_ keys: [[Value]]?, ofTable name: String) async throws(CatalogueError) {
        if let table = CatalogueTable(rawValue: name) {
            if let keys { try await read(keys, of: table) } else { try await read(table) }
        } else if let mirror = mirrors.first(where: { $0.table == name }) {
            try await read(keys, into: mirror)
        }
    }

    private func read(_ keys: [[Value]]?, into mirror: any TableMirror) async throws(CatalogueError) {
        let query = "SELECT \((mirror.keyColumns + mirror.valueColumns).joined(separator: ", ")) FROM \(mirror.table)"
        guard let keys, keys.count <= Self.rowLimit, keys.allSatisfy({ $0.count == mirror.keyColumns.count }) else {
            return mirror.replace(nil, with: try await all(Statement(query)))
        }
        var rows: [[Value]] = []
        for part in keys.parts(of: Self.batch) { rows += try await all(Self.narrow(query, to: part, of: mirror.keyColumns)) }
        mirror.replace(keys, with: rows)
    }

    /// Restricts a query to the rows with these keys.
    private static func narrow(_ query: String, to keys: ArraySlice<[Value]>, of columns: [String]) -> Statement {
        let key = "(\(columns.map { _ in "?" }.joined(separator: ", ")))"
        let list = repeatElement(key, count: keys.count).joined(separator: ", ")
        // Without the SELECT, SQLite 3.40 scans the whole table as soon as there are two keys.
        let condition = "(\(columns.joined(separator: ", "))) IN (SELECT * FROM (VALUES \(list)))"
        return Statement("\(query) WHERE \(condition)", .positional(keys.flatMap(\.self)))
    }

    private func read(_ table: CatalogueTable) async throws(CatalogueError) {
        switch table {
        case .members: try await readMembers()
        case .nodes:
            let records = CatalogueTable.records(try await all(Statement(table.query)))
            catalogue.update { $0.setRecords(records) }
            try await readForgottenHosts()
        case .services, .checks: try await read(Statement(table.query), of: table, insteadOf: catalogue.places(of: table))
        }
    }

    func all(_ query: Statement) async throws(CatalogueError) -> [[Value]] {
        var rows: [[Value]] = []
        try await forEachBatch(of: query) { rows += $0 }
        return rows
    }

    /// Reloads the rows with these keys, and removes those that no longer exist.
    private func read(_ keys: [[Value]], of table: CatalogueTable) async throws(CatalogueError) {
        // Members and hosts are few and depend on each other, so it is simpler to reload them all.
        guard table.isKeyed, keys.count <= Self.rowLimit, keys.allSatisfy({ $0.count == 2 }) else { return try await read(table) }
        for part in keys.parts(of: Self.batch) {
            let query = Self.narrow(table.query, to: part, of: ["node", "id"])
            try await read(query, of: table, insteadOf: part.map { CatalogueState.Place(node: $0[0].name, id: $0[1].name) })
        }
    }

    /// Replaces the `known` rows with the query's result. It works in batches, so that lookups are not blocked for long.
    func read(
        _ query: Statement, of table: CatalogueTable, insteadOf known: [CatalogueState.Place]
    ) async throws(CatalogueError) {
        var gone = Set(known)
        let hidden = departed.withLock { $0.names }
        try await forEachBatch(of: query) { batch in
            for part in batch.parts(of: Self.batch) {
                if !gone.isEmpty { for row in part { gone.remove(CatalogueTable.place(row)) } }
                catalogue.update { state in
                    for row in part where hidden.isEmpty || !hidden.contains(row[0].name) { table.put(row, into: &state) }
                }
            }
        }
        for part in gone.sorted().parts(of: Self.batch) {
            catalogue.update { state in for place in part { table.remove(place, from: &state) } }
        }
    }

    /// A table that does not exist has no rows.
    private func forEachBatch(of query: Statement, _ body: ([[Value]]) -> Void) async throws(CatalogueError) {
        do throws(StoreError) {
            let batches = try await backend.sql(for: .anonymous).query(query, timeout: .seconds(60))
            while let batch = try await batches.next() { body(batch) }
        } catch {
            if error.code != .noSuchTable { throw CatalogueError("\(error)") }
        }
    }
}

/// Why a table of the service catalog cannot be read.
struct CatalogueError: Error {
    let reason: String
    init(_ reason: String) { self.reason = reason }
}

extension Array {
    /// Splits the array into consecutive slices of at most `count` elements.
    func parts(of count: Int) -> [ArraySlice<Element>] {
        stride(from: 0, to: self.count, by: count).map { self[$0..<Swift.min($0 + count, self.count)] }
    }
}
