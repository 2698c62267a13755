import PatinaStore

/// Prepares a statement of the schema history for display.
enum SchemaStatementText {
    /// Removes the annotations in which the PostgreSQL port records its types. An ALTER keeps its first action, which may be its only one.
    static func withoutAnnotations(_ statement: String) -> String {
        let bytes = Array(statement.utf8)
        // The entry of a revert is a comment that quotes a statement, and the scanner would skip it.
        let scanned = statement.hasPrefix("--") ? bytes.map { $0 == UInt8(ascii: "-") ? UInt8(ascii: " ") : $0 } : bytes
        let (scanner, tokens) = (SQLScanner(scanned), SQLScanner.tokens(of: scanned))
        let words = tokens.map { $0.kind == .string ? "'" : $0.kind == .quotedName ? "" : scanner.text(of: $0) }
        var (kept, start, index) = ([UInt8](), 0, 1)
        while index < tokens.count {
            guard let length = annotationLength(at: words[index...]) else {
                index += 1
                continue
            }
            kept += bytes[start..<tokens[index - 1].range.upperBound]
            // The history cuts off long statements, so the last annotation may be incomplete.
            index = min(index + length, tokens.count)
            start = tokens[index - 1].range.upperBound
        }
        return String(decoding: kept + bytes[start...], as: UTF8.self)
    }

    /// The number of tokens of `ANNOTATE key value` or of `, [ALTER COLUMN name] SET ANNOTATION key value`.
    private static func annotationLength(at words: ArraySlice<String>) -> Int? {
        if words.starts(with: ["ANNOTATE", "'"]) { return 3 }
        guard words.first == "," else { return nil }
        let targets = words.dropFirst().first == "ALTER" ? [2, 3] : [0]
        return targets.first { words.dropFirst(1 + $0).starts(with: ["SET", "ANNOTATION"]) }.map { $0 + 5 }
    }
}
