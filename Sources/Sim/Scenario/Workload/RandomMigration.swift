import PatinaProtocol
import PatinaStore

/// Draws DDL and writes that fit one node's schema. Names come from small pools, so that concurrent changes collide.
package struct RandomMigration {
    /// A transaction, with the row that it inserts for `SharedSchemaAudit` if there is one.
    package struct Step: Sendable {
        package var statements: [String]
        package var marked: MarkedRow?

        package init(statements: [String], marked: MarkedRow? = nil) { (self.statements, self.marked) = (statements, marked) }

        /// A step of `random-drop`, which keeps at most three tables.
        package init(creatingOrDropping tables: [DeclaredTable], mark: Int, random: inout Random) {
            self.init(statements: ["CREATE TABLE dropped_\(mark) (k INTEGER PRIMARY KEY, v TEXT)"])
            guard let table = random.element(of: tables), tables.count >= 3 || random.below(3) > 0 else { return }
            let row = MarkedRow(mark, in: table)
            self = random.below(2) == 0 ? Step(statements: [row.insert], marked: row) : Step(statements: ["DROP TABLE \(table.name)"])
        }
    }

    private static let tableNames = ["r0", "r1", "r2"]
    private static let columnNames = ["x0", "x1", "x2", "x3", "x4"]
    /// Values that some affinities convert, and that sort differently as numbers and as text.
    private static let values = [
        "NULL", "0", "9", "10", "-1", "1.5", "2.0", "'05'", "'9'", "'10'", "'1e2'", "'abc'", "'ABC'", "''", "x'00ff'",
    ]

    private var random: Random
    private let schema: DeclaredSchema
    /// Tables that others write by name. They get columns and indexes, but keep their names, columns and rows.
    private let protected: Set<String>

    package init(schema: DeclaredSchema, protecting tables: [String] = [], random: Random) {
        (self.schema, protected, self.random) = (schema, Set(tables.map(folded)), random)
    }

    /// - Parameter mark: a number that no other step has.
    package mutating func step(mark: Int) -> Step {
        let tables = schema.visibleTables.filter { ReservedNames.reservedPart(of: $0.name) == nil }
        let own = tables.filter { !protected.contains(folded($0.name)) }
        guard let table = random.element(of: own), !chance(own.count < 2 ? 20 : 5) else { return Step(statements: createTable()) }
        if chance(10), let other = random.element(of: tables.filter { protected.contains(folded($0.name)) }) {
            return Step(statements: extend(other))
        }
        var step = Step(statements: [])
        let (writes, changes) = chance(50) ? (true, chance(20)) : (false, true)
        if writes, chance(40) {
            let row = MarkedRow(mark, in: table)
            step = Step(statements: [row.insert], marked: row)
        } else if writes {
            step.statements = (0...random.below(3)).map { _ in write(table) }
        }
        guard changes else { return step }
        let change = migrate(table, among: own)
        step.statements += chance(5) ? ["SAVEPOINT s"] + change + ["ROLLBACK TO s", write(table), "RELEASE s"] : change
        return step
    }

    private mutating func chance(_ percent: Int) -> Bool { random.below(100) < percent }

    private mutating func pick(_ texts: [String]) -> String { texts[random.below(texts.count)] }

    // MARK: DDL

    private mutating func createTable() -> [String] {
        let free = Self.tableNames.filter { schema.table(named: $0) == nil }
        let name = pick(free.isEmpty ? Self.tableNames : free)
        let isStrict = chance(10)
        let columns = Self.columnNames.prefix(1 + random.below(3)).map { column($0, isStrict: isStrict) }.joined(separator: ", ")
        let shapes = [
            "(k INTEGER PRIMARY KEY, \(columns))", "(k INTEGER PRIMARY KEY, \(columns))", "(k TEXT PRIMARY KEY, \(columns))",
            "(\(columns))",
            "(k INT, l TEXT, \(columns), PRIMARY KEY (k, l)) WITHOUT ROWID",
        ]
        let shape = pick(shapes)
        let options = isStrict ? (shape.hasSuffix(")") ? " STRICT" : ", STRICT") : ""
        let rows =
            chance(40)
            ? ["INSERT INTO \(name) (\(shape.hasPrefix("(k") ? "k, " : "")x0) VALUES (\(shape.hasPrefix("(k") ? "1, " : "")7)"] : []
        return ["CREATE TABLE IF NOT EXISTS \(name) \(shape)\(options)"] + rows
    }

    private mutating func type(isStrict: Bool) -> String {
        pick(isStrict ? ["TEXT", "ANY"] : ["TEXT", "INTEGER", "REAL", "NUMERIC", "BLOB"])
    }

    private mutating func column(_ name: String, isStrict: Bool) -> String {
        let clauses = [
            "", "", "", "", " DEFAULT 5", " DEFAULT '07'", " NOT NULL DEFAULT 'd'", " NOT NULL", " DEFAULT (1 + 1)", " COLLATE NOCASE",
        ]
        return "\(name) \(type(isStrict: isStrict))\(pick(clauses))"
    }

    private mutating func freeName(in table: DeclaredTable) -> String {
        random.element(of: Self.columnNames.filter { table.column(named: $0) == nil }) ?? pick(Self.columnNames)
    }

    private mutating func extend(_ table: DeclaredTable) -> [String] {
        let (name, column) = (quotedIfNeeded(table.name), pick(["extra_0", "extra_1"]))
        if chance(30), let indexed = random.element(of: table.columns) {
            let index = quotedIfNeeded("\(table.name)_extra")
            return ["DROP INDEX IF EXISTS \(index)", "CREATE INDEX \(index) ON \(name) (\(quotedIfNeeded(indexed.name)))"]
        }
        guard table.column(named: column) == nil else { return ["ALTER TABLE \(name) DROP COLUMN \(column)"] }
        return ["ALTER TABLE \(name) ADD COLUMN \(column) TEXT\(pick(["", " NOT NULL DEFAULT 'd'"]))"]
    }

    private mutating func migrate(_ table: DeclaredTable, among tables: [DeclaredTable]) -> [String] {
        let alter = "ALTER TABLE \(quotedIfNeeded(table.name))"
        let new = freeName(in: table)
        let add = "\(alter) ADD COLUMN \(column(new, isStrict: table.isStrict))"
        guard let old = random.element(of: table.replicatedColumns).map({ quotedIfNeeded($0.name) }) else { return [add] }
        switch random.below(20) {
        case 0...2: return [add]
        case 3: return [add, "UPDATE \(quotedIfNeeded(table.name)) SET \(new) = \(old) WHERE \(MarkedRow.excluded(from: table))"]
        case 4: return ["\(alter) ADD COLUMN \(new) ANY AS (length(\(old)) || typeof(\(old))) \(pick(["VIRTUAL", "STORED"]))"]
        case 5, 6: return ["\(alter) DROP COLUMN \(old) CASCADE"] + (chance(30) ? ["\(alter) ADD COLUMN \(old) TEXT"] : [])
        case 7, 8: return ["\(alter) RENAME COLUMN \(quotedIfNeeded(random.element(of: table.columns)?.name ?? old)) TO \(new)"]
        case 9...11: return ["\(alter) ALTER COLUMN \(old) TYPE \(type(isStrict: table.isStrict))\(chance(15) ? " COLLATE NOCASE" : "")"]
        case 12, 13: return ["\(alter) ALTER COLUMN \(old) \(pick(["SET DEFAULT 3", "DROP DEFAULT", "SET NOT NULL", "DROP NOT NULL"]))"]
        case 14: return ["\(alter) RENAME TO \(pick(Self.tableNames + ["r3"]))"]
        case 15: return chance(60) ? ["DROP TABLE \(quotedIfNeeded(table.name))"] : [add]
        case 16, 17: return [changeIndex(of: table, column: old)]
        default:
            if chance(30), let constraint = random.element(of: table.constraints) {
                return ["\(alter) DROP CONSTRAINT \(quotedIfNeeded(constraint.name))"]
            }
            let parent = quotedIfNeeded(random.element(of: tables)?.name ?? table.name)
            let key = table.hasHiddenKey ? "PRIMARY KEY (\(old))" : "FOREIGN KEY (\(old)) REFERENCES \(parent) ON DELETE SET NULL"
            return ["\(alter) ADD \(pick(["CHECK (\(old) IS NOT 9)", "UNIQUE (\(old))", key]))"]
        }
    }

    private mutating func changeIndex(of table: DeclaredTable, column: String) -> String {
        let name = pick(["i0", "i1", "i2", "i3"])
        if chance(40), let index = random.element(of: table.indexes).map({ quotedIfNeeded($0.name) }) {
            return chance(60) ? "DROP INDEX \(index)" : "ALTER INDEX \(index) RENAME TO \(name)"
        }
        let terms = pick(["(\(column))", "(\(column) DESC)", "(lower(\(column)))", "(\(column)) WHERE \(column) > 5"])
        return "CREATE \(chance(20) ? "UNIQUE " : "")INDEX IF NOT EXISTS \(name) ON \(quotedIfNeeded(table.name)) \(terms)"
    }

    // MARK: Writes

    private mutating func write(_ table: DeclaredTable) -> String {
        let name = quotedIfNeeded(table.name)
        let keys = table.keyColumns.map { (name: quotedIfNeeded($0.name), value: "\(random.below(4))") }
        let cells = table.replicatedColumns.filter { $0.isNotNull || chance(60) }.map {
            (name: quotedIfNeeded($0.name), value: pick(Self.values))
        }
        let some = keys.first.map { "\($0.name) = \($0.value)" } ?? "rowid % 2 = \(random.below(2))"
        let condition = "\(chance(20) ? "1" : some) AND \(MarkedRow.excluded(from: table))"
        let assignments = cells.map { "\($0.name) = \($0.value)" }.joined(separator: ", ")
        if chance(12) || (keys + cells).isEmpty { return "DELETE FROM \(name) WHERE \(condition)" }
        if chance(35), !cells.isEmpty { return "UPDATE \(name) SET \(assignments) WHERE \(condition)" }
        let (names, values) = ((keys + cells).map(\.name).joined(separator: ", "), (keys + cells).map(\.value).joined(separator: ", "))
        guard !keys.isEmpty else { return "INSERT INTO \(name) (\(names)) VALUES (\(values))" }
        let action = cells.isEmpty ? "NOTHING" : "UPDATE SET \(assignments)"
        return "INSERT INTO \(name) (\(names)) VALUES (\(values)) ON CONFLICT (\(table.nameList(table.primaryKey))) DO \(action)"
    }
}

/// A row that is inserted once and never changed. Every node must have it, under whatever names its table and columns get.
package struct MarkedRow: Sendable {
    private static let firstKey = 1_000

    /// The table as the writer had it.
    package let table: DeclaredTable
    private let mark: Int

    package init(_ mark: Int, in table: DeclaredTable) { (self.mark, self.table) = (mark, table) }

    /// The values by column id. No affinity converts those outside the key.
    private var cells: [(column: String, value: String)] {
        table.primaryKey.map { ($0, "\(Self.firstKey + mark)") } + table.replicatedColumns.map { ($0.id, "'m\(mark)'") }
    }

    package var insert: String {
        guard !cells.isEmpty else { return "INSERT INTO \(quotedIfNeeded(table.name)) DEFAULT VALUES" }
        let values = cells.map(\.value).joined(separator: ", ")
        return "INSERT INTO \(quotedIfNeeded(table.name)) (\(table.nameList(cells.map(\.column)))) VALUES (\(values))"
    }

    /// The query that counts the row in a later form of its table. Nil if nothing is left to recognise it by.
    func query(in later: DeclaredTable) -> String? {
        let conditions = cells.filter { later.column(id: $0.column) != nil }.map { "\(later.nameList([$0.column])) = \($0.value)" }
        return conditions.isEmpty
            ? nil : "SELECT count(*) FROM \(quotedIfNeeded(later.physicalName)) WHERE \(conditions.joined(separator: " AND "))"
    }

    /// A condition that no marked row meets.
    static func excluded(from table: DeclaredTable) -> String {
        if let key = table.primaryKey.first { return "\(table.nameList([key])) + 0 < \(firstKey)" }
        return (["1"] + table.replicatedColumns.map { "coalesce(\(quotedIfNeeded($0.name)), '') NOT GLOB 'm*'" }).joined(separator: " AND ")
    }
}

extension StoreError {
    /// True if the statement does not suit the schema or the rows, which is expected of random and concurrent migrations.
    package var isRefusedMigration: Bool {
        detail != nil || isMigrationConflict || [.noSuchTable, .noSuchColumn, .constraintFailed, .datatypeMismatch].contains(code)
    }
}
