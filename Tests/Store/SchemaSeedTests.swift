// Goal: the text that describes a shared schema gives the same schema again, through a diff and through seeding.
// Method: a store prints its tables, and other stores start from that text.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct SchemaSeedTests {
    private static let statements = [
        "CREATE TABLE notes (id INTEGER PRIMARY KEY ANNOTATE 'a' 'it''s', text TEXT NOT NULL ANNOTATE 'a' '1' ANNOTATE 'b' '2')"
            + " ANNOTATE 't' '3'",
        "CREATE TABLE log (line TEXT UNIQUE ANNOTATE 'u' '4', note INTEGER REFERENCES notes ANNOTATE 'f' '5')",
        "CREATE INDEX by_text ON notes (text) ANNOTATE 'i' '6'",
    ]

    private func files(_ text: String) -> [SchemaFile] { [SchemaFile(path: "s.sql", text: text)] }

    private func text(of store: Store, annotated: Bool = true) throws -> String {
        let schema = try store.declaredSchema()
        return schema.visibleTables.flatMap { $0.createStatements(in: schema, annotated: annotated) }.map { $0 + ";\n" }.joined()
    }

    private func apply(_ text: String, to store: Store) throws -> [String] {
        let diff = SchemaDiff(from: try store.declaredSchema(), to: try DeclaredSchema(files: files(text)), drops: true)
        if !diff.statements.isEmpty { _ = try store.transact(diff.statements.map { Statement($0) }) }
        return diff.statements
    }

    @Test("schema text: applying it creates, adds and changes annotations, and a text without any keeps them")
    func annotations() throws {
        let harness = StoreHarness("seed-annotations")
        let (source, fresh, plain) = (try harness.shared(1), try harness.shared(2), try harness.shared(3))
        _ = try source.transact(Self.statements.map { Statement($0) })
        let (full, bare) = (try text(of: source), try text(of: source, annotated: false))
        #expect(try apply(bare, to: source).isEmpty && apply(full, to: source).isEmpty)
        _ = try apply(bare, to: plain)
        for store in [fresh, plain] {
            _ = try apply(full, to: store)
            #expect(try text(of: store) == full)
        }
        #expect(try apply(full.replacing("'b' '2'", with: "'c' '2'"), to: source).count == 2)
    }

    @Test("schema text: two nodes that seed from it at once have one set of tables")
    func seeding() throws {
        let harness = StoreHarness("seed-concurrent")
        let (source, a, b) = (try harness.shared(1), try harness.shared(2), try harness.shared(3))
        _ = try source.transact(Self.statements.map { Statement($0) })
        for (number, store) in [a, b].enumerated() {
            _ = try store.seedSharedSchema(files(text(of: source)))
            try store.run("INSERT INTO log (line) VALUES ('from \(number)')")
        }
        try harness.converge(a, b)
        #expect(try text(of: a) == text(of: source) && a.sharedSchemaStatus().lost.isEmpty)
        #expect(try a.text("SELECT line FROM log ORDER BY 1") == ["from 0", "from 1"])
    }

    @Test("schema text: files are a seed only if the shared schema alone can follow them")
    func classification() throws {
        for text in ["CREATE TABLE t (v)", "CREATE TABLE t (id INT NOT NULL PRIMARY KEY, v TEXT ANNOTATE 'a' 'b')"] {
            #expect(try SchemaSeed(files(text)) != nil && SchemaCheck(shared: files(text)).refusal == nil, "\(text)")
        }
        #expect(try SchemaSeed(files("CREATE TABLE annotate (id INT NOT NULL PRIMARY KEY)")) == nil)
        let invalid = files("CREATE TABLE t (v);\nCREATE TABLE u (v, v)")
        #expect(try SchemaSeed(invalid) == nil && SchemaCheck(shared: invalid).refusal?.violations.map(\.line) == [2])
        #expect(throws: StoreError.self) { try SchemaSeed(files("CREATE TABLE t (v UNIQUE)"), allowsLocalConstraints: false) }
    }
}
