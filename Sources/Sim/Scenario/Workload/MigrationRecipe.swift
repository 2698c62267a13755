import PatinaProtocol
import PatinaStore

/// One step of an application that writes two tables and migrates them as the manual recommends.
///
/// A row is inserted once, with its mark as its key and in every column, so a check can follow it through all migrations.
package enum MigrationRecipe: Sendable {
    case create(String)
    case insert(DeclaredTable)
    /// Copies the rows to a new table, drops the old one and renames the new.
    case replaceTable(DeclaredTable)
    /// Adds a column, fills it from another one, and may drop that.
    case backfill(DeclaredTable, from: DeclaredColumn, dropsSource: Bool)
    case dropColumn(DeclaredTable, DeclaredColumn)
    /// Reverts a change that did nothing but drop a column.
    case revert(SchemaHistoryEntry)
    /// Reads a column that the same transaction adds with a rebuild.
    case readNewColumn(DeclaredTable)

    /// The first table is replaced and backfilled. The second keeps its id, so that the drops of its columns stay revertible.
    private static let (replacedTable, revertedTable) = ("accounts", "accounts_reverted")
    private static let columnLimit = 3
    /// A drop is reverted only after this many milliseconds, so that a host that has missed it can be the first to try.
    private static let revertDelay: Int64 = 6_000

    /// - Parameter wall: milliseconds since 1970.
    package init(for store: Store, wall: Int64, random: inout Random) throws(StoreError) {
        try self.init(in: store.declaredSchema(), wall: wall, random: &random) { () throws(StoreError) in try store.schemaHistory().entries
        }
    }

    /// - Parameter changes: reads the history, in which a revert finds its drop.
    package init(
        in schema: DeclaredSchema, wall: Int64, random: inout Random, changes: () throws(StoreError) -> [SchemaHistoryEntry]
    ) throws(StoreError) {
        let isReverted = random.below(2) == 0
        let name = isReverted ? Self.revertedTable : Self.replacedTable
        guard let table = schema.table(named: name) else {
            self = .create(name)
            return
        }
        let (choice, column) = (random.below(100), random.element(of: table.replicatedColumns))
        let isFull = table.replicatedColumns.count >= Self.columnLimit
        switch (isReverted, choice, column) {
        case (false, ..<10, _): self = .replaceTable(table)
        case (false, ..<25, let column?): self = .backfill(table, from: column, dropsSource: isFull || random.below(3) == 0)
        case (false, 25..<31, _): self = .readNewColumn(table)
        case (true, ..<20, let column?) where table.replicatedColumns.count > 1: self = .dropColumn(table, column)
        case (true, 20..<55, _):
            let history = try changes().filter { $0.table == table.id }
            let drop = history.last { entry in
                entry.statement.hasSuffix(Self.revertibleSuffix) && !entry.statement.hasPrefix("--")
                    && entry.milliseconds < wall - Self.revertDelay
                    && !history.contains { $0.statement.hasPrefix("-- revert \(entry.id)") }
            }
            self = drop.map { .revert($0) } ?? .insert(table)
        default: self = .insert(table)
        }
    }

    /// Marks the statement of `dropColumn` in the history.
    private static let revertibleSuffix = " CASCADE"

    /// Whether a table belongs to this application, under its name or one that it got in a conflict.
    package static func owns(_ table: DeclaredTable) -> Bool { table.name.hasPrefix(replacedTable) }

    /// The name of the table or column that the step creates. No other step uses it.
    package static func newName(mark: Int) -> String { "\(replacedTable)_\(mark)" }

    package var tableName: String {
        switch self {
        case .create(let name): name
        case .insert(let table), .replaceTable(let table), .backfill(let table, _, _), .dropColumn(let table, _), .readNewColumn(let table):
            table.name
        case .revert: Self.revertedTable
        }
    }

    /// Empty for a revert.
    package func statements(mark: Int) -> [String] {
        let (name, new) = (tableName, Self.newName(mark: mark))
        func names(_ table: DeclaredTable) -> [String] { table.replicatedColumns.map { quotedIfNeeded($0.name) } }
        switch self {
        case .create: return ["CREATE TABLE IF NOT EXISTS \(name) (k INTEGER PRIMARY KEY, a TEXT, b TEXT, c TEXT)"]
        case .insert(let table):
            let values = ["\(mark)"] + names(table).map { _ in "'m\(mark)'" }
            return ["INSERT INTO \(name) (\((["k"] + names(table)).joined(separator: ", "))) VALUES (\(values.joined(separator: ", ")))"]
        case .replaceTable(let table):
            let definitions = ["k INTEGER PRIMARY KEY"] + names(table).map { "\($0) TEXT" }
            return [
                "CREATE TABLE \(new) (\(definitions.joined(separator: ", ")))",
                "INSERT INTO \(new) SELECT \((["k"] + names(table)).joined(separator: ", ")) FROM \(name)", "DROP TABLE \(name)",
                "ALTER TABLE \(new) RENAME TO \(name)",
            ]
        case .backfill(_, let source, let dropsSource):
            let old = quotedIfNeeded(source.name)
            return ["ALTER TABLE \(name) ADD COLUMN \(new) TEXT", "UPDATE \(name) SET \(new) = \(old)"]
                + (dropsSource ? ["ALTER TABLE \(name) DROP COLUMN \(old)"] : [])
        case .dropColumn(_, let column): return ["ALTER TABLE \(name) DROP COLUMN \(quotedIfNeeded(column.name))\(Self.revertibleSuffix)"]
        case .revert: return []
        case .readNewColumn:
            return [
                "ALTER TABLE \(name) ADD COLUMN \(new) INTEGER AS (k + 1) STORED", "SELECT count(\(new)) FROM \(name)",
                "ALTER TABLE \(name) DROP COLUMN \(new)",
            ]
        }
    }
}
