/// Keeps a spreadsheet from running the text of a CSV field as a formula.
package enum SpreadsheetText {
    /// Prefixes an apostrophe if the text starts like a formula.
    package static func inert(_ text: String) -> String {
        guard let first = text.unicodeScalars.first, "=+-@\t\r\n\u{FF1D}\u{FF0B}\u{FF0D}\u{FF20}".unicodeScalars.contains(first) else {
            return text
        }
        return "'" + text
    }
}
