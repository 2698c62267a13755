import PatinaProtocol
import PatinaStore

/// Draws the transactions of `random-history`: writes of single rows, and migrations that are any sequence of DDL, copies, rewrites and
/// deletions.
///
/// Each row has a *mark* in its column `k`, which names the only host that writes it. Migrations copy the mark, and combine only rows with
/// the same one, so a wrong row can be traced to the writes that it depends on.
package struct MigrationGrammar {
    package struct Transaction: Sendable {
        package enum Kind: Equatable, Sendable {
            case write(mark: Int)
            /// DDL that takes no lease.
            case additive
            case migration
        }

        package var kind = Kind.migration
        package var terms = MigrationTerms.none
        package fileprivate(set) var statements: [String] = []
        /// The same in plain SQLite, which cannot change the type of a column.
        package fileprivate(set) var plainStatements: [String] = []
    }

    private struct Column {
        var name: String
        var type = "INTEGER"
        var defaultClause = ""

        var definition: String { "\(name) \(type)\(defaultClause)" }
    }

    private struct Table {
        var name: String
        /// Without `id` and `k`.
        var columns: [Column]

        var creation: String {
            "CREATE TABLE \(name) (id INTEGER PRIMARY KEY, k INTEGER, \(columns.map(\.definition).joined(separator: ", ")))"
        }
    }

    package static let prefix = "sheet_"
    /// One of the default `db.version_tables`.
    private static let versionTable = "schema_migrations"
    package static let versionTableCreation = "CREATE TABLE IF NOT EXISTS \(versionTable) (number INTEGER PRIMARY KEY)"
    private static let (tableLimit, columnLimit, statementLimit) = (3, 3, 4)
    /// The last forms of `addStatement`, which only change rows.
    private static let dataForms = 11..<16
    /// Values have one or two digits, so that they sort differently as numbers and as text.
    private static let valueLimit = 30

    private var tables: [Table]
    private let hasVersionTable: Bool
    private var random: Random
    private var transaction = Transaction()
    /// New names begin with this number.
    private var number = 0

    /// Whether a table belongs to this application, under its name or one that it got in a conflict.
    package static func owns(_ table: DeclaredTable) -> Bool { table.name.hasPrefix(prefix) || table.name == versionTable }

    package init(schema: DeclaredSchema, seed: UInt64) {
        tables = schema.visibleTables.filter { $0.name.hasPrefix(Self.prefix) }.map { table in
            let columns = table.replicatedColumns.filter { $0.name != "k" }.map {
                Column(name: quotedIfNeeded($0.name), type: $0.type, defaultClause: $0.defaultSQL.map { " DEFAULT \($0)" } ?? "")
            }
            return Table(name: quotedIfNeeded(table.name), columns: columns)
        }
        (hasVersionTable, random) = (schema.table(named: Self.versionTable) != nil, Random(seed: seed))
    }

    /// - Parameters:
    ///   - firing: a number that only the transactions with the same seed have.
    ///   - marks: runs a query at the host.
    package mutating func draw(firing: Int, host: Int, hosts: Int, marks: (String) throws(StoreError) -> [Int]) throws(StoreError)
        -> Transaction
    {
        // The replicas of an application all start the same migration, and its version table lets only one of them run it.
        if hasVersionTable, !tables.isEmpty, chance(8) {
            number = firing * (hosts + 1) + hosts
            return migration(isVersioned: true)
        }
        (random, number) = (random.fork("node", UInt64(host)), firing * (hosts + 1) + host)
        guard hasVersionTable, let place = random.element(of: tables.indices), !tables[place].columns.isEmpty, !chance(3) else {
            return addition()
        }
        if chance(8) { return migration(isVersioned: chance(30)) }
        let table = tables[place]
        guard chance(55),
            let mark = random.element(of: try marks("SELECT k FROM \(table.name) WHERE k % \(hosts + 1) = \(host) ORDER BY k"))
        else {
            let names = table.columns.filter { _ in chance(80) }.map(\.name)
            let values = ["\(number)"] + names.map { _ in value() }
            add("INSERT INTO \(table.name) (\((["k"] + names).joined(separator: ", "))) VALUES (\(values.joined(separator: ", ")))")
            return finish(.write(mark: number))
        }
        let change = chance(15) ? "DELETE FROM \(table.name)" : "UPDATE \(table.name) SET \(column(of: table)) = \(value())"
        add("\(change) WHERE k = \(mark)")
        return finish(.write(mark: mark))
    }

    private mutating func chance(_ percent: Int) -> Bool { random.below(100) < percent }

    private mutating func value() -> String { "\(random.below(Self.valueLimit))" }

    private mutating func column(of table: Table) -> String { random.element(of: table.columns)?.name ?? "k" }

    private func newName(_ start: String) -> String { "\(start)\(number)_\(transaction.statements.count)" }

    private mutating func newColumn() -> Column {
        Column(name: newName("c"), type: chance(30) ? "TEXT" : "INTEGER", defaultClause: chance(40) ? " DEFAULT \(value())" : "")
    }

    private mutating func add(_ statement: String, plain: [String]? = nil) {
        transaction.statements.append(statement)
        transaction.plainStatements += plain ?? [statement]
    }

    private mutating func finish(_ kind: Transaction.Kind) -> Transaction {
        transaction.kind = kind
        return transaction
    }

    // MARK: Transactions

    private mutating func addition() -> Transaction {
        if !hasVersionTable {
            add(Self.versionTableCreation)
        } else if tables.count > 1, let place = tables.indices.first(where: { tables[$0].columns.count < Self.columnLimit }) {
            addColumn(to: place)
        } else if tables.count < Self.tableLimit {
            add(Table(name: newName(Self.prefix), columns: [newColumn()]).creation)
        }
        return finish(.additive)
    }

    private mutating func migration(isVersioned: Bool) -> Transaction {
        if isVersioned { add("INSERT INTO \(Self.versionTable) VALUES (\(number))") }
        var (isRecognised, freeNames) = (isVersioned, [String]())
        // A data migration has no DDL by which it could be recognised.
        let forms = chance(25) ? Self.dataForms : 0..<Self.dataForms.upperBound
        for _ in 0...random.below(Self.statementLimit) {
            let count = transaction.statements.count
            addStatement(among: forms, on: random.below(tables.count), freeNames: &freeNames)
            isRecognised = isRecognised || transaction.statements[count...].contains { $0.hasPrefix("DROP") || $0.contains(" RENAME ") }
        }
        transaction.terms = chance(20) ? .forced : !isRecognised || chance(20) ? .declared : .none
        return finish(.migration)
    }

    // MARK: Statements

    /// - Parameter freeNames: the names of the tables that the transaction has dropped or renamed.
    private mutating func addStatement(among forms: Range<Int>, on place: Int, freeNames: inout [String]) {
        let (table, other) = (tables[place], tables[random.below(tables.count)])
        guard let index = random.element(of: table.columns.indices) else { return addColumn(to: place) }
        let (old, alter) = (table.columns[index], "ALTER TABLE \(table.name)")
        switch forms.lowerBound + random.below(forms.count) {
        case 0 where table.columns.count < Self.columnLimit: addColumn(to: place)
        case 0...1 where table.columns.count > 1:
            add("\(alter) DROP COLUMN \(tables[place].columns.remove(at: index).name)")
        case 2:
            tables[place].columns[index].name = newName("c")
            add("\(alter) RENAME COLUMN \(old.name) TO \(tables[place].columns[index].name)")
        case 3...4:
            var new = old
            (new.name, new.type) = ("converted", old.type == "TEXT" ? "INTEGER" : "TEXT")
            tables[place].columns[index].type = new.type
            add(
                "\(alter) ALTER COLUMN \(old.name) TYPE \(new.type)",
                plain: [
                    "\(alter) ADD COLUMN \(new.definition)", "UPDATE \(table.name) SET \(new.name) = \(old.name)",
                    "\(alter) DROP COLUMN \(old.name)", "\(alter) RENAME COLUMN \(new.name) TO \(old.name)",
                ])
        case 5...7 where tables.count < Self.tableLimit:
            let copy = Table(name: freeNames.popLast() ?? newName(Self.prefix), columns: table.columns)
            tables.append(copy)
            add(copy.creation)
            let names = ((chance(50) ? ["id", "k"] : ["k"]) + table.columns.map(\.name)).joined(separator: ", ")
            add("INSERT INTO \(copy.name) (\(names)) SELECT \(names) FROM \(table.name)")
        case 5...8 where tables.count > 1:
            freeNames.append(tables.remove(at: place).name)
            add("DROP TABLE \(table.name)")
        case 9...10:
            tables[place].name = freeNames.popLast() ?? newName(Self.prefix)
            freeNames.append(table.name)
            add("\(alter) RENAME TO \(tables[place].name)")
        case 11: add("INSERT INTO \(table.name) (k, \(old.name)) SELECT k, \(column(of: other)) FROM \(other.name) WHERE \(filter(other))")
        case 12: add("DELETE FROM \(table.name) WHERE \(filter(table))")
        case 13:
            let source = "SELECT max(o.\(column(of: other))) FROM \(other.name) AS o WHERE o.k = \(table.name).k"
            add("UPDATE \(table.name) SET \(old.name) = (\(source)) WHERE \(other.name == table.name ? "0" : "1")")
        default:
            let condition = chance(40) ? " WHERE \(filter(table))" : ""
            add("UPDATE \(table.name) SET \(old.name) = (\(column(of: table)) * 7 + 1) % \(Self.valueLimit)\(condition)")
        }
    }

    private mutating func addColumn(to place: Int) {
        let column = newColumn()
        tables[place].columns.append(column)
        add("ALTER TABLE \(tables[place].name) ADD COLUMN \(column.definition)")
    }

    private mutating func filter(_ table: Table) -> String {
        chance(70) ? "\(column(of: table)) < \(2 + random.below(8))" : "k % 7 = \(random.below(7))"
    }
}
