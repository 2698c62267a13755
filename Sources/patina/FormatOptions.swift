import PatinaAgent
import PatinaCommandLine
import PatinaJSON

private struct CSVOption: ParsableArguments {
    @Flag(help: "Print CSV, the names of the columns first.")
    var csv = false

    @Flag(help: "With --csv: put an apostrophe before each text that a spreadsheet would run as a formula.")
    var forSpreadsheets = false
}

/// How a command prints its data: `--json`, `--csv`, a table where somebody looks, and else the command's plain text, which programs read
/// and which therefore never changes.
struct FormatOptions: ParsableArguments {
    @Flag(help: "Print JSON.")
    var json = false

    // Errors of usage are plain text too, and theirs is older than this option.
    @OptionGroup(isInUsage: false) private var later: CSVOption

    var csv: Bool { later.csv }

    func validate() throws {
        if json, csv { throw ValidationError("--json and --csv exclude each other.") }
        if later.forSpreadsheets, !csv { throw ValidationError("--for-spreadsheets needs --csv.") }
    }

    /// Somebody has asked for a form.
    var isChosen: Bool { json || csv }

    /// Corrosion has neither option: who gives one gets data alone, by whatever name the program was called.
    var dialect: Dialect { isChosen ? .patina : .current }

    /// Nil for the plain text.
    var form: RowPrinter.Form? {
        if isChosen { return json ? .json : .csv(isForSpreadsheets: later.forSpreadsheets) }
        return dialect == .patina && Output.isTerminal ? .table : nil
    }

    /// Prints data that make a table.
    ///
    /// - Parameters:
    ///   - document: what `--json` prints, with its last line feed; nil: an object a line for each row.
    ///   - empty: what people are told in place of a table without rows.
    func print(_ listing: @autoclosure () -> Listing, json document: String? = nil, empty: String? = nil, plain: () -> Void) {
        guard let form else { return plain() }
        if json, let document { return Output.bytes(Array(document.utf8)) }
        let listing = listing()
        if form == .table, listing.rows.isEmpty, let empty { return Output.line(empty) }
        var printer = RowPrinter(form, columns: listing.columns)
        for row in listing.rows { printer.add(row) }
        printer.finish()
    }

    /// Prints a report whose plain text is written for people already. CSV has a row for each value of the document.
    ///
    /// - Parameter document: JSON, with its last line feed.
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
