import PatinaHost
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

    init(_ schema: [SchemaFile], isShared: Bool, dialect: SQLDialect) throws(StoreError) {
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

    /// Statements that insert all rows. A table has only one, because its rows may refer to each other.
    func insertions() throws(StoreError) -> [Statement] {
        var statements: [Statement] = []
        for table in try tables() where !table.columns.isEmpty {
            let columns = table.columns.filter { $0.generated == nil }.map { quoted($0.name) }.joined(separator: ", ")
            let cursor = try reader.prepare(Statement("SELECT \(columns) FROM \(quoted(table.name))"))
            defer { cursor.finish() }
            var rows: [String] = []
            while let row = try cursor.next() { rows.append("(\(row.map(\.literal).joined(separator: ", ")))") }
            if rows.isEmpty { continue }
            statements.append(Statement("INSERT INTO \(quoted(table.name)) (\(columns)) VALUES \(rows.joined(separator: ", "))"))
        }
        return statements
    }
}

extension DeclaredTable {
    var references: [DeclaredForeignKey] { constraints.compactMap { if case .foreignKey(let key) = $0.kind { key } else { nil } } }
}
