import CSQLite
import PatinaHost
import PatinaPostgresCatalog
import PatinaProtocol
import PatinaSimDisk
import PatinaStore

/// A store outside of any cluster, on which a scenario's SQL runs while the file is read. Its clock stands at the start of a run.
final class ScratchNode {
    let store: Store
    let reader: StoreReader
    let session: SQLSession
    /// Unlike a database in memory, it gives SQLite's date functions that clock.
    private let disk = SimulatedDisk(random: Random(seed: 0)) { Scenario.epochNanoseconds }

    init(_ schema: [SchemaFile], isShared: Bool, dialect: ScenarioDialect) throws(StoreError) {
        StoredExpressions.provide()
        var options = StoreOptions()
        (options.simulated, options.guardsTables, options.identity) = (true, false, ActorID(high: 0, low: 1))
        options.wallClock = { Scenario.epochNanoseconds }
        (options.sharedSchema.isEnabled, options.sharedSchema.allowsLocalConstraints) = (isShared, isShared)
        store = try Store(disk.location("scratch.db"), options: options)
        reader = try store.makeReader()
        let identities = IdentityAllocator(node: store.actor, isFounder: true)
        session = SQLSession(store, dialect: dialect, identities: identities, random: Random(seed: 0), wall: options.wallClock)
        _ = try isShared ? store.seedSharedSchema(schema) : store.applySchema(schema)
    }

    deinit {
        reader.close()
        store.close()
    }

    /// Runs a migration. An error names the file and the statement.
    func migrate(_ script: SchemaFile) throws(ScenarioError) {
        var last = ""
        do throws(StoreError) {
            _ = try session.migrate(session.dialect.statements(in: script.text)) { last = $0 }
            while store.needsUpkeep { _ = try store.upkeep() }
        } catch {
            let start = last.prefix(200).split(whereSeparator: \.isWhitespace).joined(separator: " ") + (last.count > 200 ? " …" : "")
            throw ScenarioError(file: script.path, line: nil, message: "\(StepLimit.standard.reason(error)), in: \(start)")
        }
    }

    /// Runs a migration and rolls it back.
    func accepts(_ script: String) -> Bool {
        var hasSucceeded = false
        _ = try? session.transact(within: StepLimit.standard.makeBound()) { run in
            for statement in session.dialect.statements(in: script) { _ = try run(Statement(statement)) }
            hasSucceeded = true
            throw StoreError.notReadOnly
        }
        return hasSucceeded
    }

    /// Runs `body` while the database may grow by at most `bytes`. A statement that needs more fails as on a full disk.
    func limitingGrowth(to bytes: Int64, _ body: () throws(StoreError) -> Void) throws(StoreError) {
        let previous = pragma("max_page_count")
        pragma("max_page_count = \(pragma("page_count") + bytes / max(1, pragma("page_size")))")
        defer { pragma("max_page_count = \(previous)") }
        try body()
    }

    /// Runs a pragma on the writing connection, which the store refuses to do for clients. Returns 0 if it fails.
    @discardableResult
    private func pragma(_ text: String) -> Int64 {
        var statement: OpaquePointer?
        defer { sqlite3_finalize(statement) }
        sqlite3_prepare_v2(store.interrupter.handle, "PRAGMA \(text)", -1, &statement, nil)
        return sqlite3_step(statement) == SQLITE_ROW ? sqlite3_column_int64(statement, 0) : 0
    }

    /// The tables, each after those that its foreign keys refer to, as far as they have no cycle.
    func tables() throws(StoreError) -> [DeclaredTable] {
        var (rest, ordered) = (try store.schemaInForce().visibleTables, [DeclaredTable]())
        while !rest.isEmpty {
            let waiting = Set(rest.map(\.id))
            let next = rest.firstIndex { table in
                !table.references.contains { $0.parentTable != table.id && waiting.contains($0.parentTable) }
            }
            ordered.append(rest.remove(at: next ?? 0))
        }
        return ordered
    }

    /// The names of the tables that have rows.
    func filledTables() throws -> [String] {
        try tables().map(\.name).filter { name in
            try !QueryAnswer(to: Statement("SELECT 1 FROM \(quoted(name)) LIMIT 1"), from: reader).rows.isEmpty
        }
    }
}

extension DeclaredTable {
    var references: [DeclaredForeignKey] { constraints.compactMap { if case .foreignKey(let key) = $0.kind { key } else { nil } } }
}
