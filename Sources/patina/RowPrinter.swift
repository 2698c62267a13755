import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaJSON
import PatinaTemplates

/// Streams rows as a table, as JSON lines or as CSV, in bounded memory.
struct RowPrinter {
    enum Form: Equatable {
        case table, json
        case csv(isForSpreadsheets: Bool)
    }

    /// Column widths depend on all cells, so a table buffers its rows up to these limits and then starts a new table.
    private static let pageRows = 1_000
    private static let pageBytes = 1 << 20

    private let form: Form
    private let columns: [String]
    private var page: [[JSONValue]] = []
    private var waitingBytes = 0
    private var hasPrinted = false

    init(_ form: Form, columns: [String]) {
        self.form = form
        self.columns = form == .json ? Self.distinct(columns) : columns
        if case .csv = form { printCSV(columns.map { .string($0) }) }
    }

    /// - Parameter row: a cell for each column.
    mutating func add(_ row: [JSONValue]) {
        switch form {
        case .json: Output.line(JSONValue.object(zip(columns, row).map { .init($0, $1) }).text)
        case .csv: printCSV(row)
        case .table:
            page.append(row)
            waitingBytes += row.reduce(0) { $0 + $1.cellText.utf8.count }
            if page.count >= Self.pageRows || waitingBytes >= Self.pageBytes { printPage() }
        }
    }

    /// Prints the buffered rows, or only the header if there were none.
    mutating func finish() {
        if form == .table, !page.isEmpty || !hasPrinted { printPage() }
    }

    /// JSON parsers drop duplicate keys, so a second column `a` becomes `a:1`, as in SQLite's views.
    static func distinct(_ names: [String]) -> [String] {
        var taken: Set<String> = []
        return names.map { name in
            var (candidate, number) = (name, 0)
            while taken.contains(candidate) || number > 0 && names.contains(candidate) {
                number += 1
                candidate = "\(name):\(number)"
            }
            taken.insert(candidate)
            return candidate
        }
    }

    // MARK: CSV

    /// Writes RFC 4180 with LF line endings. As in PostgreSQL, NULL is an empty field and an empty string is two quotes.
    private func printCSV(_ row: [JSONValue]) {
        let quote = UInt8(ascii: "\"")
        var line: [UInt8] = []
        for (index, cell) in row.enumerated() {
            if index > 0 { line.append(UInt8(ascii: ",")) }
            // A negative number is not a formula and needs no apostrophe.
            let isGuarded = form == .csv(isForSpreadsheets: true) && cell.number == nil
            let bytes = (isGuarded ? SpreadsheetText.inert(cell.cellText) : cell.cellText).utf8
            if cell == .string("") || bytes.contains(where: ",\"\r\n".utf8.contains) {
                line += [quote] + bytes.flatMap { $0 == quote ? [quote, quote] : [$0] } + [quote]
            } else {
                line += bytes
            }
        }
        Output.bytes(line + [UInt8(ascii: "\n")])
    }

    // MARK: Tables

    private mutating func printPage() {
        defer { (page, waitingBytes, hasPrinted) = ([], 0, true) }
        if hasPrinted { Output.line("") }
        let titles = columns.map { VisibleText.escaped($0) }
        let rows = page.map { $0.map { VisibleText.escaped($0.cellText) } }
        var table = TextTable(
            columns: titles.indices.map { column in
                let isNumeric = page.allSatisfy { $0[column].isNull || $0[column].number != nil }
                return (titles[column], isNumeric && !page.isEmpty ? .right : .left)
            })
        for row in rows { table.add(row) }
        let lines = table.lines()
        let width = Terminal.columns
        // The rule below the header is as wide as the table.
        if lines[1].count <= width || rows.isEmpty {
            for line in lines { Output.line(line) }
        } else if columns == Listing(fields: .null).columns {
            Self.printBlock(rows.map { ($0[0], $0[1]) }, width: width)
        } else {
            for (index, row) in rows.enumerated() {
                if index > 0 { Output.line("") }
                Self.printBlock(Array(zip(titles, row)), width: width)
            }
        }
    }

    /// Prints a row that is too wide for the terminal as one cell per line, wrapped between words. Long words stay intact for copying.
    private static func printBlock(_ cells: [(title: String, text: String)], width: Int) {
        let indentation = min(cells.map { TextTable.width($0.title) }.max() ?? 0, width / 2) + 2
        for (title, text) in cells {
            var line = title + String(repeating: " ", count: max(2, indentation - TextTable.width(title)))
            var length = TextTable.width(line)
            var isFirst = true
            for word in text.split(separator: " ", omittingEmptySubsequences: false) {
                let wordWidth = TextTable.width(String(word))
                if !isFirst, length + 1 + wordWidth > width {
                    Output.line(line)
                    (line, length, isFirst) = (String(repeating: " ", count: indentation), indentation, true)
                }
                line += (isFirst ? "" : " ") + word
                length += wordWidth + (isFirst ? 0 : 1)
                isFirst = false
            }
            Output.line(text.isEmpty ? title : line)
        }
    }
}
