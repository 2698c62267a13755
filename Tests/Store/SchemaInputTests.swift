import Testing

@testable import PatinaStore

/// Schema text that SQLite accepts, although it is not what its author means or takes too much memory.
@Suite("Schema input")
struct SchemaInputTests {
    private func violations(_ columns: String) throws -> [String] {
        let file = SchemaFile(path: "s.sql", text: "CREATE TABLE t (id INTEGER PRIMARY KEY,\n\(columns));")
        return try SchemaCheck([file]).refusal?.violations.map(\.description) ?? []
    }

    @Test(
        "schema input: a look-alike character outside quotes is refused with its line and code point (text, code point)",
        arguments: [
            ("\u{A0}\u{A0}title TEXT", "U+00A0 (no-break space)"), ("zip\u{202F}TEXT", "U+202F"), ("v DEFAULT ‘none’", "U+2018"),
            ("“v” TEXT", "U+201C"), ("v\u{200B} TEXT", "U+200B"), ("v\u{FEFF}w TEXT", "U+FEFF"), ("v DEFAULT \u{2212}1", "U+2212"),
            ("a TEXT，b TEXT", "U+FF0C"), ("v\u{3000}TEXT", "U+3000"), ("v\u{AD}w", "U+00AD"), ("v DEFAULT ´a´", "U+00B4"),
            ("\u{3164}v", "U+3164"), ("v TEXT\u{2028}", "U+2028"), ("v); CREATE INDEX i\u{A0} ON t (v", "U+00A0"),
        ])
    func lookalike(columns: String, named: String) throws {
        let found = try violations(columns)
        #expect(found.contains { $0.hasPrefix("s.sql:2: ") && $0.contains(named) }, "\(found)")
    }

    @Test(
        "schema input: letters, and any character in quotes or comments, are accepted (text)",
        arguments: [
            "größe, 名前, имя, नाम, prix€, m²", "\"a\u{A0}b\", [‘c’], `“d”`", "v DEFAULT '‘\u{A0}’' -- it’s\u{A0}fine\n /* — */",
            "v DEFAULT (zeroblob(500000))",
        ])
    func accepted(columns: String) throws { #expect(try violations(columns) == []) }

    @Test(
        "schema input: defaults over the size limit are refused with the line and the limit (text, line)",
        arguments: [
            ("v DEFAULT (hex(zeroblob(200000000)))", 2), ("v DEFAULT (zeroblob(900000000))", 2), ("v DEFAULT (randomblob(2000000))", 2),
            ("v DEFAULT (length(hex(zeroblob(200000000))))", 2), ("a DEFAULT (zeroblob(600000)),\nb DEFAULT (zeroblob(600000))", 3),
            ("v DEFAULT 200000000, g AS (hex(zeroblob(v)))", 1), ("v); CREATE INDEX i ON t (hex(zeroblob(200000000))", 1),
        ])
    func oversized(columns: String, line: Int) throws {
        let found = try violations(columns)
        #expect(found.count == 1 && found[0].hasPrefix("s.sql:\(line): ") && found[0].contains("1 MiB, the limit"), "\(found)")
    }
}
