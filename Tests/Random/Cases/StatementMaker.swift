import PatinaProtocol
import PatinaStore

/// Makes the statements of a transaction: of every kind, with values that types treat in different ways.
struct StatementMaker {
    struct Transaction {
        var statements: [Statement]
        /// An INSERT left its key to SQLite, which two databases may do in different ways.
        var makesKeysUp = false
    }

    let tables: [TableDefinition]
    private var random: Random

    init(_ tables: [TableDefinition], _ random: Random) {
        self.tables = tables
        self.random = random
    }

    mutating func make() -> Transaction {
        let made = tables.filter(\.hasMadeUpKeys)
        if !made.isEmpty, random.chance(10) {
            let table = random.pick(made)
            let columns = table.values
            if columns.isEmpty {
                return Transaction(statements: [Statement("INSERT INTO \(table.name) DEFAULT VALUES")], makesKeysUp: true)
            }
            let names = columns.map(\.name).joined(separator: ", ")
            let row = columns.map { literal(value($0)) }.joined(separator: ", ")
            return Transaction(statements: [Statement("INSERT INTO \(table.name) (\(names)) VALUES (\(row))")], makesKeysUp: true)
        }
        if let table = tables.filter({ $0.twin != nil }).randomElement(using: &random), let twin = table.twin, random.chance(25) {
            // In most cases SQLite copies records unchanged only into an empty table.
            return Transaction(statements: [Statement("DELETE FROM \(table.name)"), copy(from: twin, into: table)])
        }
        return Transaction(statements: (0..<(1 + random.below(4))).map { _ in statement(random.pick(tables)) })
    }

    private mutating func statement(_ table: TableDefinition) -> Statement {
        if let twin = table.twin, random.chance(25) { return copy(from: twin, into: table) }
        switch random.below(10) {
        case 0...4: return insert(table)
        case 5...7: return update(table)
        case 8: return Statement("DELETE FROM \(table.name) WHERE \(condition(table))")
        default:
            guard !table.values.isEmpty, table.keys.count == 1 else { return insert(table) }
            let column = random.pick(table.values)
            return Statement(
                "UPDATE OR IGNORE \(table.name) SET \(table.keys[0].name) = \(literal(keyValue(table.keys[0]))), "
                    + "\(column.name) = \(literal(value(column))) WHERE \(condition(table))")
        }
    }

    /// For a plain `SELECT *`, SQLite copies the stored records, including those that lack an added column.
    private mutating func copy(from source: String, into table: TableDefinition) -> Statement {
        let verb = random.pick(["INSERT", "INSERT OR REPLACE", "INSERT OR IGNORE", "REPLACE"])
        let names = table.columns.filter { !$0.isGenerated }.map(\.name).joined(separator: ", ")
        // That shortcut skips CHECK constraints, and a store does not take it in every case in which plain SQLite does.
        let isPlain = !table.columns.contains(where: \.isGenerated) && !table.sql[0].contains("CHECK")
        if isPlain, random.chance(80) { return Statement("\(verb) INTO \(table.name) SELECT * FROM \(source)") }
        return Statement("\(verb) INTO \(table.name) (\(names)) SELECT \(names) FROM \(source)")
    }

    private mutating func insert(_ table: TableDefinition) -> Statement {
        // Without names the values are for all columns, in their order. Columns that are left out take their defaults.
        let isUnnamed = random.chance(15)
        let columns = isUnnamed ? table.columns.filter { !$0.isGenerated } : table.keys + table.values.filter { _ in random.chance(75) }
        let names = isUnnamed ? "" : " (\(columns.map(\.name).joined(separator: ", ")))"
        let verb = random.pick(["INSERT", "INSERT", "INSERT OR REPLACE", "INSERT OR IGNORE", "REPLACE"])
        var upsert = ""
        if verb == "INSERT", let column = table.values.randomElement(using: &random) {
            let key = table.keys.map(\.name).joined(separator: ", ")
            upsert = " ON CONFLICT (\(key)) DO " + (random.chance(70) ? "UPDATE SET \(column.name) = excluded.\(column.name)" : "NOTHING")
            if !columns.contains(where: { $0.name == column.name }) { upsert = " ON CONFLICT DO NOTHING" }
        }
        if random.chance(50) {
            let marks = columns.indices.map { "?\($0 + 1)" }.joined(separator: ", ")
            let values = columns.map { $0.isKey ? keyValue($0) : value($0) }
            return Statement("\(verb) INTO \(table.name)\(names) VALUES (\(marks))\(upsert)", .positional(values))
        }
        let rows = (0..<(1 + random.below(3))).map { _ in
            "(" + columns.map { literal($0.isKey ? keyValue($0) : value($0)) }.joined(separator: ", ") + ")"
        }
        return Statement("\(verb) INTO \(table.name)\(names) VALUES \(rows.joined(separator: ", "))\(upsert)")
    }

    private mutating func update(_ table: TableDefinition) -> Statement {
        guard !table.values.isEmpty else { return insert(table) }
        let column = random.pick(table.values)
        if random.chance(30) {
            let expression = random.pick(["\(column.name) || 'x'", "\(column.name) + 1", "NULL", "upper(\(column.name))", "\(column.name)"])
            return Statement("UPDATE \(table.name) SET \(column.name) = \(expression) WHERE \(condition(table))")
        }
        return Statement("UPDATE \(table.name) SET \(column.name) = ? WHERE \(condition(table))", .positional([value(column)]))
    }

    private mutating func condition(_ table: TableDefinition) -> String {
        let key = random.pick(table.keys)
        return switch random.below(5) {
        case 0: "TRUE"
        case 1: "\(key.name) >= \(literal(keyValue(key)))"
        default: "\(key.name) = \(literal(keyValue(key)))"
        }
    }

    // MARK: Values

    /// From few, so that statements meet the same rows.
    private mutating func keyValue(_ column: TableDefinition.Column) -> Value {
        switch column.taste {
        case .integer: return .integer(random.pick([1, 2, 3, 4, 1 << 53, .max, -1]))
        case .real: return random.pick([.real(0.5), .real(1), .integer(2), .real(1e300), .text("2.50")])
        case .identifier:
            return .text(
                random.pick([
                    "0a1b2c3d-0000-4000-8000-000000000000", "12e45678-0000-4000-8000-000000000000", "77777777-0000-4000-8000-000000000000",
                    "12e4", "0012",
                ]))
        case .date: return .text(random.pick(["2024-01-02", "2024-01-02 03:04:05", "20240102", "2024"]))
        case .blob: return .blob(random.pick([[0], [0x37], [0xFF, 0]]))
        case .text, .json: return .text(random.pick(["a", "b", "A", "7", "007", " 7", "", "9223372036854775808", "1e400"]))
        case .anything: return random.pick([.integer(7), .text("7x"), .text("7.0"), .text("-"), .text("9223372036854775807"), .blob([1])])
        }
    }

    private static let oddities: [Value] = [
        .null, .integer(0), .integer(-1), .integer(13), .integer(1 << 53), .integer(.max), .integer(.min), .real(0.5), .real(-0.0),
        .real(7),
        .real(1e300), .real(9_223_372_036_854_775_808), .text(""), .text("7"), .text("007"), .text(" 7 "), .text("7.0"), .text("1e3"),
        .text("0x10"), .text("abc"), .text("2024-01-02"), .text("1e400"), .text("inf"), .text("-"), .text(".5"), .text("5."), .text("+5"),
        .text("9223372036854775808"), .text("not json"), .text("{\"type\":\"a\"}"), .text("é\u{FFFF}"), .text([0x61, 0, 0x62]),
        .text([0xFF, 0x41]),
        // A single zero is JSONB, which a store reads and a plain SQLite before 3.45 does not.
        .blob([]), .blob([0, 0]), .blob([0x37]), .text(Array(repeating: 0x7A, count: 50)),
    ]

    private mutating func value(_ column: TableDefinition.Column) -> Value {
        if random.chance(35) { return random.pick(Self.oddities) }
        switch column.taste {
        case .integer: return .integer(Int64(random.below(100)))
        case .real: return .real(Double(random.below(100)) / 4)
        case .json: return .text(random.pick(["{}", "{\"type\":\"b\"}", "[1,2]", "null"]))
        case .date: return .text("2024-0\(1 + random.below(9))-01")
        case .identifier: return .text("\(random.below(10))f\(random.below(10))e\(random.below(10))-\(random.below(10))")
        case .blob: return .blob([UInt8(random.below(256))])
        case .text, .anything: return .text("v\(random.below(100))")
        }
    }

    private func literal(_ value: Value) -> String {
        switch value {
        case .null: "NULL"
        case .integer(let number): number == .min ? "-9223372036854775808" : "\(number)"
        case .real(let number): number == 9_223_372_036_854_775_808 ? "9223372036854775808.0" : "\(number)"
        case .text(let bytes): "CAST(x'\(hexadecimal(bytes))' AS TEXT)"
        case .blob(let bytes): "x'\(hexadecimal(bytes))'"
        }
    }
}

func hexadecimal(_ bytes: [UInt8]) -> String { bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }
