import PatinaAccess
import PatinaCore
import PatinaFeeds
import PatinaIO
import PatinaLogging
import PatinaStore

/// Keeps a `ServiceCatalogue` as the tables are: it is told which rows change, and reads them.
public struct CatalogueFeed: Sendable {
    /// How often a table is looked for that is not there, or that could not be read.
    static let pause: Duration = .seconds(1)
    /// A table that was made a moment ago is not known everywhere: so often it is looked for again at once, with so long in between.
    static let quickLooks = 5
    static let quickPause: Duration = .milliseconds(50)
    /// Rows that are read one by one; when more have changed the whole table is.
    static let rowLimit = 5_000
    /// Rows that are read, or taken over, in one go.
    static let batch = 200

    private let backend: any NodeAccess
    private let catalogue: ServiceCatalogue
    private let logger: Logger
    private let inbox = TableInbox()

    package init(_ backend: any NodeAccess, into catalogue: ServiceCatalogue, logger: Logger) {
        self.backend = backend
        self.catalogue = catalogue
        self.logger = logger
    }

    /// Runs until the task is cancelled.
    public func run() async {
        await withTaskGroup(of: Void.self) { group in
            group.addTask { await learnMembers() }
            group.addTask { await follow() }
            await group.waitForAll()
        }
    }

    /// What a node knows of its members right after its start says nothing of those that it does not know.
    private func learnMembers() async {
        while !Task.isCancelled {
            if await backend.hasCaughtUp() { return catalogue.update { $0.membersAreKnown() } }
            try? await Task.sleep(for: .milliseconds(100))
        }
    }

    private func follow() async {
        var streams: [CatalogueTable: @Sendable () -> Void] = [:]
        func listen(_ table: CatalogueTable) {
            streams[table] = backend.sql(for: .anonymous).subscribe(toTable: table.rawValue, into: TableBell(table, inbox))
        }
        for table in CatalogueTable.allCases { listen(table) }
        var answered: Set<CatalogueTable> = []
        var looks: [CatalogueTable: Int] = [:]
        var said: Set<String> = []
        for await _ in inbox.bell {
            for (table, news) in inbox.take() {
                do throws(CatalogueFault) {
                    switch news {
                    case .rows(let keys): try await read(keys, of: table)
                    case .everything: try await read(table)
                    case .missing(let reason):
                        looks[table, default: 0] += 1
                        if looks[table, default: 0] <= Self.quickLooks {
                            again(table, after: Self.quickPause)
                            continue
                        }
                        forget(table)
                        if !table.isOptional { throw CatalogueFault(reason) }
                        again(table)
                    case .over: again(table)
                    case .again: listen(table)
                    case .asked(let keys, let done):
                        // Who follows the table is told of what goes wrong.
                        try? await read(keys, of: table)
                        done.complete(())
                        continue
                    }
                } catch {
                    // A table that comes later is found then.
                    if said.insert(error.reason).inserted, !Task.isCancelled {
                        logger.warning("services cannot be read", metadata: ["table": table.rawValue, "reason": error.reason])
                    }
                    again(table)
                }
                answered.insert(table)
            }
            if answered.count == CatalogueTable.allCases.count { catalogue.loaded() }
        }
        for end in streams.values { end() }
    }

    /// Returns when the catalogue has these rows as they are now, or after a second. It would have them soon in any case.
    func refresh(_ rows: [(table: CatalogueTable, place: CatalogueState.Place)]) async {
        for table in CatalogueTable.allCases {
            let keys = rows.filter { $0.table == table }.map { [Value.text($0.place.node), .text($0.place.id)] }
            guard !keys.isEmpty else { continue }
            let done = OneShot<Void>()
            inbox.put(.asked(keys, done), of: table)
            _ = await done.wait(atMost: .seconds(1))
        }
    }

    private func again(_ table: CatalogueTable, after pause: Duration = Self.pause) {
        Task { [inbox] in
            try? await Task.sleep(for: pause)
            inbox.put(.again, of: table)
        }
    }

    private func forget(_ table: CatalogueTable) {
        switch table {
        case .members: take(members: [])
        case .nodes: catalogue.update { $0.setRecords([:]) }
        case .services, .checks:
            for part in catalogue.places(of: table).parts(of: Self.batch) {
                catalogue.update { state in for place in part { table.remove(place, from: &state) } }
            }
        }
    }

    // MARK: Reading

    private func read(_ table: CatalogueTable) async throws(CatalogueFault) {
        switch table {
        case .members: take(members: try await all(table))
        case .nodes:
            let records = CatalogueTable.records(try await all(table))
            catalogue.update { $0.setRecords(records) }
        case .services, .checks: try await read(Statement(table.query), of: table, insteadOf: catalogue.places(of: table))
        }
    }

    private func take(members rows: [[Value]]) {
        let members = CatalogueTable.members(rows)
        catalogue.update { $0.setMembers(members) }
    }

    private func all(_ table: CatalogueTable) async throws(CatalogueFault) -> [[Value]] {
        var rows: [[Value]] = []
        try await forEachBatch(of: Statement(table.query)) { rows += $0 }
        return rows
    }

    /// Reads the rows with these keys again; those that are not found are gone.
    private func read(_ keys: [[Value]], of table: CatalogueTable) async throws(CatalogueFault) {
        // Of members and hosts there are few, and each matters to others: it is simpler to read them all.
        guard table.isKeyed, keys.count <= Self.rowLimit, keys.allSatisfy({ $0.count == 2 }) else { return try await read(table) }
        for part in keys.parts(of: Self.batch) {
            let places = Array(repeating: "(?, ?)", count: part.count).joined(separator: ", ")
            let query = Statement("\(table.query) WHERE (node, id) IN (VALUES \(places))", .positional(part.flatMap(\.self)))
            try await read(query, of: table, insteadOf: part.map { CatalogueState.Place(node: $0[0].name, id: $0[1].name) })
        }
    }

    /// Takes what a query finds in place of what was known, in parts, so that whoever asks meanwhile gets an answer.
    private func read(
        _ query: Statement, of table: CatalogueTable, insteadOf known: [CatalogueState.Place]
    ) async throws(CatalogueFault) {
        var gone = Set(known)
        try await forEachBatch(of: query) { batch in
            for part in batch.parts(of: Self.batch) {
                if !gone.isEmpty { for row in part { gone.remove(CatalogueTable.place(row)) } }
                catalogue.update { state in for row in part { table.put(row, into: &state) } }
            }
        }
        for part in gone.sorted().parts(of: Self.batch) {
            catalogue.update { state in for place in part { table.remove(place, from: &state) } }
        }
    }

    private func forEachBatch(of query: Statement, _ body: ([[Value]]) -> Void) async throws(CatalogueFault) {
        do throws(StoreError) {
            let batches = try await backend.sql(for: .anonymous).query(query, timeout: .seconds(60))
            while let batch = try await batches.next() { body(batch) }
        } catch {
            throw CatalogueFault("\(error)")
        }
    }
}

/// Why a table cannot be had.
struct CatalogueFault: Error {
    let reason: String
    init(_ reason: String) { self.reason = reason }
}

extension Array {
    /// One behind the other, each of so many elements, the last of fewer.
    func parts(of count: Int) -> [ArraySlice<Element>] {
        stride(from: 0, to: self.count, by: count).map { self[$0..<Swift.min($0 + count, self.count)] }
    }
}
