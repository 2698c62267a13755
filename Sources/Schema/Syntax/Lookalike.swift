import PatinaSQLite

/// A character that web pages and word processors put in the place of a space, a quote or other ASCII punctuation. SQLite reads every
/// non-ASCII character as a letter, so outside quotes and comments it would silently become part of a name or a default.
struct Lookalike {
    /// Where the word that contains it begins.
    let offset: Int
    private let scalar: Unicode.Scalar
    private let advice: String

    /// The first occurrence of each such character in a statement.
    static func all(in statement: [UInt8]) -> [Lookalike] {
        guard statement.contains(where: { $0 >= 0x80 }) else { return [] }
        var found: [Lookalike] = []
        var scanner = SQLScanner(statement)
        while let token = scanner.next() {
            guard token.kind == .word || token.kind == .number else { continue }
            for scalar in scanner.name(of: token).unicodeScalars where !scalar.isASCII && found.count < limit {
                guard let advice = advice(for: scalar), !found.contains(where: { $0.scalar == scalar }) else { continue }
                found.append(Lookalike(offset: token.range.lowerBound, scalar: scalar, advice: advice))
            }
        }
        return found
    }

    /// Different characters that are reported for one statement.
    private static let limit = 8

    /// Nil for characters that an unquoted name may contain: visible letters, marks, digits, and symbols such as € and °.
    private static func advice(for scalar: Unicode.Scalar) -> String? {
        let properties = scalar.properties
        // Unicode classifies the blank Braille pattern as a symbol.
        if properties.isWhitespace || scalar == "\u{2800}" { return "write a plain space" }
        if properties.isDefaultIgnorableCodePoint { return "remove this invisible character" }
        if properties.isQuotationMark { return "write ' for a string or \" for a name" }
        if properties.isDash { return "write -" }
        if properties.isIDContinue { return nil }
        switch properties.generalCategory {
        case .currencySymbol, .otherSymbol, .otherNumber, .enclosingMark: return nil
        default: return "write the ASCII character that is meant"
        }
    }

    var message: String {
        let digits = String(scalar.value, radix: 16, uppercase: true)
        let code = "U+" + String(repeating: "0", count: max(0, 4 - digits.count)) + digits
        let name = scalar.properties.name.map { " (\($0.lowercased()))" } ?? ""
        return "SQLite would read the character \(code)\(name) as part of a name: \(advice), or put the name in double quotes to keep it"
    }
}
