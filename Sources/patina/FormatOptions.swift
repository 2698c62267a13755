import PatinaAgent
import PatinaCommandLine
import PatinaJSON

/// The options that select CSV output.
private struct CSVOption: ParsableArguments {
    @Flag(help: "Print CSV with a header row.")
    var csv = false

    @Flag(help: "With --csv, prefix an apostrophe to text that a spreadsheet would evaluate as a formula.")
    var forSpreadsheets = false
}

/// Selects the output format of a command: `--json`, `--csv`, a table on a terminal, and otherwise the command's plain text. Scripts parse
/// the plain text, so its layout must not change.
struct FormatOptions: ParsableArguments {
    @Flag(help: "Print JSON.")
    var json = false

    // Usage errors print the usage line, which scripts may compare, so these options are left out of it.
    @OptionGroup(isInUsage: false) private var later: CSVOption

    var csv: Bool { later.csv }

    func validate() throws {
        if json, csv { throw ValidationError("--json and --csv exclude each other.") }
        if later.forSpreadsheets, !csv { throw ValidationError("--for-spreadsheets needs --csv.") }
    }

    /// Whether `--json` or `--csv` was given.
    var isChosen: Bool { json || csv }

    /// Corrosion has neither option, so with one of them the output has no log lines, whatever the program's name.
    var dialect: Dialect { isChosen ? .patina : .current }

    /// Nil for the plain text.
    var form: RowPrinter.Form? {
        if isChosen { return json ? .json : .csv(isForSpreadsheets: later.forSpreadsheets) }
        return dialect == .patina && Output.isTerminal ? .table : nil
    }

    /// Prints tabular data.
    ///
    /// - Parameters:
    ///   - document: the output of `--json`, with its final newline. If nil, each row is printed as one object per line.
    ///   - empty: the text to show instead of an empty table.
    func print(_ listing: @autoclosure () -> Listing, json document: String? = nil, empty: String? = nil, plain: () -> Void) {
        guard let form else { return plain() }
        if json, let document { return Output.bytes(Array(document.utf8)) }
        let listing = listing()
        if form == .table, listing.rows.isEmpty, let empty { return Output.line(empty) }
        var printer = RowPrinter(form, columns: listing.columns)
        for row in listing.rows { printer.add(row) }
        printer.finish()
    }

    /// Prints a report whose plain text is already readable. The CSV format has one row per value of the document.
    ///
    /// - Parameter document: JSON, with its final newline.
    func print(report document: @autoclosure () -> String, plain: () -> Void) {
        guard isChosen else { return plain() }
        let text = document()
        print(Listing(fields: (try? JSONValue(json: Array(text.utf8))) ?? .string(text)), json: text, plain: plain)
    }

    /// As above, for one object on one line.
    func print(report members: [(String, JSONValue)], plain: () -> Void) {
        print(report: JSONValue.object(members.map { .init($0.0, $0.1) }).text + "\n", plain: plain)
    }
}
