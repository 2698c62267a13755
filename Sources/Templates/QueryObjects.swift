import PatinaCore
import PatinaRhai

/// The result of `sql(...)` in a template. Its rows can be iterated any number of times.
final class QueryRows: ScriptObject {
    let typeName = "QueryResponse"
    var text: String { typeName }
    let columns: [String]
    private(set) var rows: [[Value]] = []
    private let memoryCharge: MemoryCharge

    init(columns: [String], _ budget: ScriptBudget) {
        self.columns = columns
        memoryCharge = MemoryCharge(budget, bytes: columns.reduce(0) { $0 + MemoryLayout<String>.stride + $1.utf8.count })
    }

    func append(_ row: [Value]) {
        rows.append(row)
        // The list of rows doubles its capacity as it grows.
        memoryCharge.bytes += 2 * MemoryLayout<[Value]>.stride + row.allocatedBytes
    }

    func items() throws(ScriptHostError) -> (any ScriptItems)? {
        ObjectItems(count: rows.count) { [self] in QueryRow(columns: columns, values: rows[$0]) }
    }

    func call(_ name: String, _ arguments: [ScriptValue]) throws(ScriptHostError) -> ScriptValue? {
        switch (name, arguments.first) {
        case ("to_csv", nil): return .string(CSV().text(columns, rows, memoryCharge.budget))
        case ("to_csv", .map(let options, _)?) where arguments.count == 1:
            guard case .bool(let isForSpreadsheets)? = options["for_spreadsheets"] else { return nil }
            return .string(CSV(isForSpreadsheets: isForSpreadsheets).text(columns, rows, memoryCharge.budget))
        case ("to_json", nil): return .string(RowsJSON().text(columns, rows, memoryCharge.budget))
        case ("to_json", .map(let options, _)?) where arguments.count == 1:
            var json = RowsJSON()
            if case .bool(let isPretty)? = options["pretty"] { json.isPretty = isPretty }
            if case .bool(let asArrays)? = options["row_values_as_array"] { json.rowsAreArrays = asArrays }
            if case .bool(let isForHTML)? = options["for_html"] { json.isForHTML = isForHTML }
            return .string(json.text(columns, rows, memoryCharge.budget))
        default: return nil
        }
    }
}

/// An iterator that creates each item from its index.
private final class ObjectItems: ScriptItems {
    private let count: Int
    private let make: (Int) -> any ScriptObject
    private var index = 0

    init(count: Int, make: @escaping (Int) -> any ScriptObject) {
        self.count = count
        self.make = make
    }

    func next() throws(ScriptHostError) -> ScriptValue? {
        guard index < count else { return nil }
        defer { index += 1 }
        return .object(make(index))
    }
}

/// One row of a query result in a template.
final class QueryRow: ScriptObject {
    let typeName = "Row"
    var text: String { typeName }
    private let columns: [String]
    private let values: [Value]
    /// A row can outlive its result.
    var bytes: Int { values.allocatedBytes }

    init(columns: [String], values: [Value]) {
        self.columns = columns
        self.values = values
    }

    /// The cell of a column. If several columns have the name, the last one is used.
    func property(_ name: String) throws(ScriptHostError) -> ScriptValue? {
        guard let index = columns.lastIndex(where: { $0.utf8.elementsEqual(name.utf8) }) else {
            throw ScriptHostError("no such column: \(name)")
        }
        return .object(SQLiteValue(values[index]))
    }

    func items() throws(ScriptHostError) -> (any ScriptItems)? {
        ObjectItems(count: values.count) { [self] in QueryCell(name: columns[$0], value: values[$0]) }
    }
}

/// One cell of a row in a template, with its column name and value.
final class QueryCell: ScriptObject {
    let typeName = "Cell"
    var text: String { SQLiteValue(value).text }
    private let name: String
    private let value: Value
    var bytes: Int { value.allocatedBytes }
    var comparand: ScriptValue? { SQLiteValue(value).comparand }

    init(name: String, value: Value) {
        self.name = name
        self.value = value
    }

    func call(_ name: String, _ arguments: [ScriptValue]) throws(ScriptHostError) -> ScriptValue? {
        switch (name, arguments.count) {
        case ("name", 0): .string(self.name)
        case ("value", 0): .object(SQLiteValue(value))
        default: nil
        }
    }
}

/// The value of a cell. It compares like a script number or string, but is not one: `parse_int(row.port.to_json())` gives a number.
final class SQLiteValue: ScriptObject {
    let typeName = "SqliteValue"
    let value: Value
    var bytes: Int { value.allocatedBytes }

    init(_ value: Value) { self.value = value }

    var text: String {
        switch value {
        case .null: ""
        case .integer(let number): String(number)
        case .real(let number): FloatText(number).plain
        case .text(let bytes): String(decoding: bytes, as: UTF8.self)
        case .blob(let bytes): SQLiteValue.hexadecimal(bytes)
        }
    }

    var debugText: String {
        switch value {
        case .null: "()"
        case .text: ScriptValue.string(text).debugText
        default: text
        }
    }

    func call(_ name: String, _ arguments: [ScriptValue]) throws(ScriptHostError) -> ScriptValue? {
        guard arguments.isEmpty else { return nil }
        switch name {
        case "is_null": return .bool(value == .null)
        case "to_json":
            switch value {
            case .null: return .string("null")
            case .text: return .string(SafeText.betweenQuotes(text))
            default: return .string(text)
            }
        default: return nil
        }
    }

    var isMissing: Bool { value == .null }

    var comparand: ScriptValue? {
        switch value {
        case .null: .unit
        case .integer(let number): .int(number)
        case .real(let number): .float(number)
        case .text: .string(text)
        case .blob(let bytes): .blob(bytes)
        }
    }

    /// Cells do not support arithmetic, and are not conditions.
    func advice(for other: ScriptValue) -> String? {
        // `to_json` would quote a string, which then does not parse as a number.
        let text = if case .text = value { "row.column.to_string()" } else { "row.column.to_json()" }
        let (kind, wanted): (String, String)
        switch other {
        case .int: (kind, wanted) = ("number", "parse_int(\(text))")
        case .float: (kind, wanted) = ("number", "parse_float(\(text))")
        case .bool: (kind, wanted) = ("bool", "row.column == true")
        case .string, .character: (kind, wanted) = ("text", "row.column.to_string()")
        case .unit: return "?? does not replace a NULL cell: test row.column.is_null(), or use coalesce in SQL"
        case .object: return "cells are not numbers or strings: convert both, as in parse_int(row.column.to_json()), or compute in SQL"
        default: return nil
        }
        guard !isMissing else {
            return "a cell cannot be used as a \(kind), and this one is NULL: test row.column.is_null() first, or compute in SQL"
        }
        return "a cell cannot be used as a \(kind): write \(wanted), or compute in SQL"
    }

    static func hexadecimal(_ bytes: [UInt8]) -> String {
        let digits = Array("0123456789abcdef".utf8)
        return String(decoding: bytes.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
    }
}

/// The bytes that an array takes besides its items, including the allocator's header.
private let arrayOverhead = 48

extension Value {
    var allocatedBytes: Int {
        switch self {
        case .text(let bytes), .blob(let bytes): arrayOverhead + bytes.capacity
        case .null, .integer, .real: 0
        }
    }
}

extension [Value] {
    fileprivate var allocatedBytes: Int { reduce(arrayOverhead + capacity * MemoryLayout<Value>.stride) { $0 + $1.allocatedBytes } }
}
