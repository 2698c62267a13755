import PatinaCore
import PatinaJSON
import PatinaRhai

/// Implements `to_json` for a query result: an array of rows, each an object or an array.
struct RowsJSON {
    var isPretty = false
    var rowsAreArrays = false
    /// Escapes `<`, `>` and `&` as `\u003c` and so on, so that the output cannot close a `<script>` element.
    var isForHTML = false

    func text(_ columns: [String], _ rows: [[Value]], _ budget: ScriptBudget) -> String {
        var writer = JSONWriter()
        list(rows, "[", "]", depth: 0, &writer) { row, writer in
            guard budget.allows(text: writer.bytes.count) else { return }
            guard !rowsAreArrays else {
                return list(row, "[", "]", depth: 1, &writer) { value, writer in write(value, &writer) }
            }
            // Of several columns with one name, the first counts.
            let named = zip(columns, row).enumerated().filter { columns.bytewiseIndex(of: $0.element.0) == $0.offset }.map(\.element)
            list(named, "{", "}", depth: 1, &writer) { cell, writer in
                writer.string(cell.0)
                writer.raw(isPretty ? ": " : ":")
                write(cell.1, &writer)
            }
        }
        let text = String(decoding: writer.bytes, as: UTF8.self)
        // These characters occur only inside strings.
        guard isForHTML, budget.allows(text: text.utf8.reduce(0) { $0 + ("<>&".utf8.contains($1) ? 6 : 1) }) else { return text }
        return SafeText.escaped(text) { "<>&".unicodeScalars.contains($0) ? "\\u00" + String($0.value, radix: 16) : nil }
    }

    private func list<Item>(
        _ items: [Item], _ open: StaticString, _ close: StaticString, depth: Int, _ writer: inout JSONWriter,
        _ write: (Item, inout JSONWriter) -> Void
    ) {
        writer.raw(open)
        for (index, item) in items.enumerated() {
            if index > 0 { writer.raw(",") }
            if isPretty { writer.plain("\n" + String(repeating: "  ", count: depth + 1)) }
            write(item, &writer)
        }
        if isPretty, !items.isEmpty { writer.plain("\n" + String(repeating: "  ", count: depth)) }
        writer.raw(close)
    }

    /// Blobs are arrays of their bytes.
    private func write(_ value: Value, _ writer: inout JSONWriter) {
        switch value {
        case .null: writer.null()
        case .integer(let number): writer.integer(number)
        case .real(let number): writer.plain(number.isFinite ? FloatText(number).serialized : "null")
        case .text(let bytes): writer.string(String(decoding: bytes, as: UTF8.self))
        case .blob(let bytes):
            writer.raw("[")
            for (index, byte) in bytes.enumerated() {
                if index > 0 { writer.raw(",") }
                writer.integer(Int(byte))
            }
            writer.raw("]")
        }
    }
}

/// Implements `to_csv` for a query result: a header line and one line per row, quoted only where necessary.
struct CSV {
    /// Prefixes an apostrophe to strings that a spreadsheet would interpret as a formula.
    var isForSpreadsheets = false

    func text(_ columns: [String], _ rows: [[Value]], _ budget: ScriptBudget) -> String {
        var text = line(columns.map(plain))
        for row in rows where budget.allows(text: text.utf8.count) { text += line(row.map(field)) }
        return text
    }

    /// Formats one value as a CSV field.
    func cell(_ value: Value) -> String { Self.quoted(field(value)) }

    private func plain(_ text: String) -> String {
        isForSpreadsheets ? SpreadsheetText.inert(text) : text
    }

    private func field(_ value: Value) -> String {
        switch value {
        case .text(let bytes): plain(String(decoding: bytes, as: UTF8.self))
        case .real(let number): FloatText(number).serialized
        default: SQLiteValue(value).text
        }
    }

    private func line(_ fields: [String]) -> String {
        // An empty line would not be read as a row.
        if fields == [""] { return "\"\"\n" }
        return fields.map(Self.quoted).joined(separator: ",") + "\n"
    }

    private static func quoted(_ field: String) -> String {
        guard field.utf8.contains(where: { "\",\r\n".utf8.contains($0) }) else { return field }
        return "\"" + SafeText.escaped(field) { $0 == "\"" ? "\"\"" : nil } + "\""
    }
}
