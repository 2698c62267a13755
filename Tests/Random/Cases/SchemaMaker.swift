import PatinaProtocol

/// Makes schemas in the spellings, and with the features, that people use.
struct SchemaMaker {
    var random: Random

    init(_ random: Random) { self.random = random }

    mutating func make() -> [TableDefinition] { (0..<(1 + random.below(3))).map { table(number: $0) } }

    private static let names = ["services", "\"order\"", "Checks", "`group`", "[user data]", "été", "t"]
    private static let columnNames = [
        "name", "\"from\"", "Status", "value", "doc", "created_at", "\"a b\"", "[index]", "port", "n", "note", "größe", "updated", "k2",
    ]
    private static let keyTypes: [(String, TableDefinition.Taste)] = [
        ("TEXT", .text), ("TEXT", .identifier), ("UUID", .identifier), ("GUID", .identifier), ("uniqueidentifier", .identifier),
        ("VARCHAR(36)", .identifier), ("STRING", .text), ("DATE", .date), ("DATETIME", .date), ("TIMESTAMP", .date), ("BIGINT", .integer),
        ("INT", .integer), ("NUMERIC", .anything), ("DECIMAL(10,2)", .real), ("REAL", .real), ("BLOB", .blob), ("", .text),
        ("BOOLEAN", .integer),
    ]
    private static let types: [(String, TableDefinition.Taste)] = [
        ("INTEGER", .integer), ("int", .integer), ("BIGINT UNSIGNED", .integer), ("TEXT", .text), ("varchar (20)", .text), ("CLOB", .text),
        ("REAL", .real), ("DOUBLE PRECISION", .real), ("FLOAT", .real), ("NUMERIC", .anything), ("DECIMAL(10, 2)", .real), ("JSON", .json),
        ("TEXT", .json), ("BLOB", .blob), ("", .anything), ("BOOLEAN", .integer), ("DATETIME", .date), ("date", .date),
        ("UUID", .identifier),
        ("STRING", .text), ("ANY", .anything),
    ]
    private static let strictTypes: [(String, TableDefinition.Taste)] = [
        ("INTEGER", .integer), ("INT", .integer), ("TEXT", .text), ("REAL", .real), ("BLOB", .blob), ("ANY", .anything),
    ]

    mutating func table(number: Int) -> TableDefinition {
        var table = TableDefinition(name: number == 0 ? random.pick(Self.names) : "t\(number)")
        let isStrict = random.chance(20)
        if random.chance(35) {
            table.hasMadeUpKeys = true
            table.columns.append(TableDefinition.Column(name: "id", isKey: true, isNotNull: true, taste: .integer))
            table.columnTexts.append(
                "id INTEGER"
                    + random.pick([" PRIMARY KEY", " NOT NULL PRIMARY KEY", " PRIMARY KEY NOT NULL", " primary key autoincrement"]))
        } else {
            let count = random.pick([1, 1, 1, 2, 2, 3])
            for part in 0..<count {
                let (type, taste) = random.pick(isStrict ? Self.strictTypes.filter { $0.0 != "ANY" } : Self.keyTypes)
                let name = count == 1 ? "id" : ["a", "b", "c"][part]
                table.columns.append(TableDefinition.Column(name: name, isKey: true, isNotNull: true, taste: taste))
                table.columnTexts.append("\(name) \(type) NOT NULL" + (count == 1 ? " PRIMARY KEY" : ""))
            }
            var parts = Array(["a", "b", "c"].prefix(count))
            if random.chance(50) { parts.reverse() }
            if count > 1 { table.constraints.append("PRIMARY KEY (\(parts.joined(separator: ", ")))") }
        }
        var names = Self.columnNames
        for _ in 0..<random.below(6) {
            let name = names.remove(at: random.below(names.count))
            table.columnTexts.append(column(name, isStrict: isStrict, &table))
        }
        if let value = table.values.last {
            if random.chance(8) { table.constraints.append("CHECK (\(value.name) IS NULL OR length(\(value.name)) < 40)") }
            if random.chance(4) { table.constraints.append("FOREIGN KEY (\(value.name)) REFERENCES elsewhere (id) ON DELETE CASCADE") }
            if random.chance(2) { table.constraints.append("UNIQUE (\(value.name))") }
        }
        // A key may stand anywhere, also behind columns that are generated.
        if random.chance(60) {
            for place in table.columns.indices { table.moveColumn(from: place, to: random.below(table.columns.count)) }
        }
        let options = [isStrict ? "STRICT" : nil, !table.hasMadeUpKeys && random.chance(20) ? "WITHOUT ROWID" : nil].compactMap(\.self)
        table.options = options.joined(separator: ", ")
        table.separator = random.pick([", ", ",\n    ", ",\r\n\t"])
        table.head = random.pick(["CREATE TABLE ", "create table ", "CREATE TABLE IF NOT EXISTS "])
        // A table that is all key has no column to index.
        if !table.values.isEmpty { addIndexes(&table, number: number) }
        return table
    }

    mutating func column(_ name: String, isStrict: Bool, _ table: inout TableDefinition) -> String {
        let (type, taste) = random.pick(isStrict ? Self.strictTypes : Self.types)
        var column = TableDefinition.Column(name: name, taste: taste)
        var text = "\(name) \(type)"
        if random.chance(20), let other = table.values.randomElement(using: &random) {
            column.source = other.name
            column.dependsOnTime = other.dependsOnTime
            text +=
                random.pick([" GENERATED ALWAYS", ""])
                + " AS (\(random.pick(["\(other.name) || 'x'", "length(\(other.name))", "\(other.name) IS NULL"])))"
            column.isLossy = other.isLossy
            text += random.pick([" STORED", " VIRTUAL", ""])
            if isStrict { text = "\(name) ANY" + text.dropFirst("\(name) \(type)".count) }
            table.columns.append(column)
            return text
        }
        if random.chance(40) {
            column.isNotNull = true
            text +=
                " NOT NULL" + (random.chance(5) ? random.pick([" ON CONFLICT IGNORE", " ON CONFLICT REPLACE", " ON CONFLICT ABORT"]) : "")
        }
        if column.isNotNull ? random.chance(97) : random.chance(30) { text += " DEFAULT " + defaultValue(&column, isStrict: isStrict) }
        if random.chance(8) { text += " COLLATE " + random.pick(["NOCASE", "RTRIM", "BINARY"]) }
        if random.chance(10) {
            text += random.pick([
                " CHECK (\(name) <> 13)", " CHECK (length(\(name)) < 60)",
                " CONSTRAINT c_\(table.columns.count) CHECK (\(name) IS NOT 'never')",
            ])
        }
        if random.chance(1) { text += " UNIQUE" }
        if random.chance(4) { text += " REFERENCES elsewhere (id)" }
        table.columns.append(column)
        return text
    }

    mutating func defaultValue(_ column: inout TableDefinition.Column, isStrict: Bool) -> String {
        if !isStrict || column.taste == .text || column.taste == .anything, random.chance(10) {
            column.dependsOnTime = true
            return random.pick(["CURRENT_TIMESTAMP", "(datetime('now'))", "(lower(hex(randomblob(8))))", "CURRENT_DATE"])
        }
        switch column.taste {
        case .integer: return random.pick(["0", "-1", "(60*60)", "0x10", "+5", isStrict ? "1" : "TRUE"])
        case .real: return random.pick(["0.0", "1.5", "(1/2.0)", "-2e3"])
        case .json: return random.pick(["'{}'", "'[]'", "(json_object('a', 1))"])
        case .blob: return random.pick(["x''", "x'00ff'"])
        default: return random.pick(["''", "'none (yet)'", "'(none)'", "('a' || 'b')", "'it''s'", isStrict ? "'x'" : "\"word\""])
        }
    }

    private mutating func addIndexes(_ table: inout TableDefinition, number: Int) {
        guard let value = table.values.randomElement(using: &random) else { preconditionFailure("\(table.name) is all key") }
        let expressions = [value.name, "lower(\(value.name))", "\(value.name) COLLATE NOCASE", "\(value.name) DESC"]
        if random.chance(25) { table.indexes.append("CREATE INDEX i\(number) ON \(table.name) (\(random.pick(expressions)))") }
        if random.chance(8) {
            table.indexes.append("CREATE INDEX p\(number) ON \(table.name) (\(value.name)) WHERE \(value.name) IS NOT NULL")
        }
        if value.taste == .json, random.chance(40) {
            table.indexes.append("CREATE INDEX j\(number) ON \(table.name) (json_extract(\(value.name), '$.type'))")
        }
    }
}
