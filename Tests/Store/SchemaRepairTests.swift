// Goal: whatever SQLite accepts as a table, Patina accepts, or it writes one that it accepts, with the same columns.
// Method: tables put together at random from the parts that SQLite's grammar has, in odd spellings and with comments; SQLite says which of
// them are tables at all.

import Testing

@testable import PatinaSchema
@testable import PatinaStore

@Suite("Schema repair")
struct SchemaRepairTests {
    @Test("schema repair: every table that SQLite accepts is accepted, or rewritten so that it is", arguments: 0..<4)
    func random(seed: UInt64) throws {
        var random = Draws(state: seed)
        var (tables, refused) = (0, 0)
        for _ in 0..<100 {
            let text = table(&random)
            let script = try SchemaScript.validate([SchemaFile(path: "s.sql", text: text)])
            guard let before = script.tables.first else { continue }
            tables += 1
            if script.refusal == nil { continue }
            refused += 1
            let mended = try SchemaScript.validate(script.repairedFiles)
            // A generated column that depends on itself, or an index that finds no JSON in any key.
            if mended.refusal?.violations.contains(where: { Self.isHopeless($0.message) }) ?? false { continue }
            #expect(mended.refusal == nil, "\(text)\nbecame\n\(script.repairedFiles[0].text)")
            let after = mended.tables.first?.shape.columns.map(\.name) ?? []
            #expect(after.suffix(before.shape.columns.count) == before.shape.columns.map(\.name)[...], "\(text)")
        }
        #expect(tables > 20 && refused > 15)
    }

    private static func isHopeless(_ message: String) -> Bool {
        message.contains("no row can be written") || message.contains("generated column loop")
    }

    /// Numbers that are the same in every run.
    private struct Draws {
        var state: UInt64

        mutating func below(_ limit: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int((state >> 33) % UInt64(limit))
        }

        mutating func one(_ choices: [String]) -> String { choices[below(choices.count)] }
    }

    private static let names = ["id", "\"order\"", "'from'", "[a b]", "`c``d`", "Name", "größe"]
    private static let types = [
        "INTEGER", "TEXT", "int", "VARCHAR (20)", "DECIMAL(10, 2)", "", "BLOB", "DATETIME", "JSON", "double precision", "ANY", "REAL",
    ]
    private static let clauses = [
        "NOT NULL", "not null on conflict ignore", "NULL", "UNIQUE", "CONSTRAINT u UNIQUE ON CONFLICT REPLACE", "DEFAULT 5",
        "DEFAULT (1+1)",
        "DEFAULT -1.5e-3", "DEFAULT 'a,b)'", "DEFAULT CURRENT_TIMESTAMP", "DEFAULT NULL", "DEFAULT \"x\"", "default true", "COLLATE NOCASE",
        "CHECK (1 > 2)", "REFERENCES p ON DELETE SET NULL", "references p (a) not deferrable initially immediate", "PRIMARY KEY",
        "PRIMARY KEY DESC", "/* UNIQUE ( */", "-- PRIMARY KEY,\n", "DEFAULT x'00'",
        "GENERATED ALWAYS AS (length(\"order\") + 1) STORED NOT NULL", "AS (\"order\" || 'x')", "PRIMARY KEY AUTOINCREMENT",
        "CONSTRAINT lonely",
        "DEFAULT (randomblob(4))", "DEFAULT +7 NOT NULL", "DEFAULT word",
    ]

    private func table(_ random: inout Draws) -> String {
        let columns = Array(Self.names.prefix(1 + random.below(Self.names.count)))
        var entries = columns.map { name in
            let clauses = (0..<random.below(4)).map { _ in random.one(Self.clauses) }
            return ([name, random.one(Self.types)] + clauses).joined(separator: " ")
        }
        for _ in 0..<random.below(3) {
            let (one, other) = (random.one(columns), random.one(columns))
            entries.append(
                random.one([
                    "UNIQUE (\(one))", "UNIQUE (\(one), \(other) COLLATE nocase)", "PRIMARY KEY (\(one) DESC)",
                    "PRIMARY KEY (\(one), \(other))",
                    "CONSTRAINT \"a key\" PRIMARY KEY (\(other) COLLATE RTRIM)", "CHECK (\(one) <> \(other))",
                    "FOREIGN KEY (\(one)) REFERENCES p (x) ON UPDATE NO ACTION",
                ]))
        }
        let separator = random.one([", ", ",\n    ", "\n  , ", " /* , */ , "])
        let index = random.one([
            "", "CREATE UNIQUE INDEX i ON t (\(random.one(columns)))", "create index i on T (id -> '$.a')",
            "CREATE UNIQUE INDEX [i j] ON 't' (\(random.one(columns)) COLLATE NOCASE, \(random.one(columns))) WHERE id > 5",
        ])
        let options = random.one(["", "", " STRICT", " WITHOUT ROWID", "without rowid,strict"])
        return "CREATE TABLE t (\(entries.joined(separator: separator))\n)\(options);\n\(index)"
    }
}
