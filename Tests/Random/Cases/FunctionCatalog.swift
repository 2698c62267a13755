import PatinaProtocol
import PatinaStore

/// The functions and table-valued functions that clients may call, as a client's connection lists them.
public struct FunctionCatalog {
    struct Function {
        let name: String
        /// Negative for any number.
        let argumentCount: Int
        let isAggregate: Bool

        /// What it is likely to expect of an argument.
        func kind(at place: Int) -> HostileValues.Kind? {
            if name.hasPrefix("->") || name.contains("json") {
                if place == 0 || name.hasSuffix("patch") || name.hasSuffix("contains") { return .json }
                return place % 2 == 1 ? .path : nil
            }
            if name == "strftime" { return place < 2 ? [.format, .time][place] : .modifier }
            if Self.ofDates.contains(name) { return place == 0 ? .time : .modifier }
            if name == "printf" || name == "format" { return place == 0 ? .format : .number }
            return name == "timediff" ? .time : nil
        }

        private static let ofDates = ["date", "time", "datetime", "julianday", "unixepoch"]
    }

    struct TableFunction {
        let name: String
        let columns: [String]
        let parameterCount: Int
    }

    private(set) var functions: [Function] = []
    private(set) var tables: [TableFunction] = []

    /// Of both kinds.
    public var names: Set<String> { Set(functions.map(\.name) + tables.map(\.name)) }

    /// - Parameter reader: of a store with the table `t`.
    init(_ reader: StoreReader) throws {
        func rows(_ sql: String) throws -> [[String]] {
            let cursor = try reader.prepare(Statement(sql))
            var rows: [[String]] = []
            while let row = try cursor.next() {
                rows.append(row.map { if case .text(let text) = $0 { String(decoding: text, as: UTF8.self) } else { "" } })
            }
            return rows
        }
        // A connection gets some functions and tables only when a statement needs one.
        _ = try rows("SELECT unistr(''), date(0, 'auto' || '') FROM t__crsql_pks, t__crsql_clock LIMIT 0")
        let listed = try rows("SELECT DISTINCT name, narg || '', iif(type = 's', '', 'a') FROM pragma_function_list ORDER BY 1, 2")
        for row in listed where AllowedSQL.functions.contains(row[0]) {
            functions.append(Function(name: row[0], argumentCount: Int(row[1]) ?? -1, isAggregate: row[2] == "a"))
        }
        // A newer SQLite lists its modules for JSON only once they are used.
        let known = AllowedSQL.modules.map { "UNION VALUES ('\($0)')" }.joined(separator: " ")
        for row in try rows("SELECT name FROM pragma_module_list UNION SELECT 'pragma_' || name FROM pragma_pragma_list \(known)") {
            // Modules that need CREATE VIRTUAL TABLE have no columns.
            guard let columns = try? rows("SELECT name, hidden || '' FROM pragma_table_xinfo('\(row[0])')"), !columns.isEmpty else {
                continue
            }
            tables.append(TableFunction(name: row[0], columns: columns.map { $0[0] }, parameterCount: columns.count { $0[1] == "1" }))
        }
    }
}
