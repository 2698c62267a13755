import PatinaProtocol
import Testing

@testable import PatinaStore

/// Goal: no schema file loses data of a table that an agent may have created by itself, and a refusal says what is accepted.
@Suite("Built-in tables")
struct BuiltInTablesTests {
    private static let made =
        "CREATE TABLE s (node TEXT NOT NULL, id TEXT NOT NULL, v TEXT, w INTEGER, PRIMARY KEY (node, id)); CREATE INDEX s_v ON s (v)"
    private static let advice = "Agents make s by themselves where no file declares it"

    private func withStore(_ name: String, _ body: (Store) throws -> Void) throws {
        var options = StoreOptions()
        options.simulated = true
        options.builtInTables = [SchemaFile(path: "built-in", text: Self.made)]
        let store = try Store(.memory(name: StoreLocation.uniqueName("built-in-\(name)")), options: options)
        defer { store.close() }
        _ = try store.applySchema(options.builtInTables)
        try store.run("INSERT INTO s VALUES ('a', 'b', 'c', 1)")
        try body(store)
        _ = try store.finishUpkeep()
        try store.run("INSERT INTO s (node, id) VALUES ('d', 'e')")
        try store.expectSound()
    }

    private func apply(_ store: Store, _ text: String, allowDestructive: Bool = false) throws -> SchemaReport {
        try store.applySchema([SchemaFile(path: "own", text: text)], allowDestructive: allowDestructive)
    }

    @Test(
        "built-in tables: a file that would lose data is refused with what is accepted, however the table was created",
        arguments: [
            "CREATE TABLE s (node TEXT NOT NULL, id TEXT NOT NULL, v TEXT, PRIMARY KEY (node, id))",
            "CREATE TABLE S (node TEXT NOT NULL, id TEXT NOT NULL, v TEXT, w INTEGER, PRIMARY KEY (node, id)) STRICT",
            "CREATE TABLE s (node TEXT NOT NULL, id TEXT NOT NULL, v TEXT, PRIMARY KEY (id, node))",
        ], [false, true])
    func refused(text: String, isDeclared: Bool) throws {
        try withStore("refused") { store in
            // Like a deployment that had services before agents created their tables.
            if isDeclared { _ = try apply(store, Self.made) }
            let error = #expect(throws: StoreError.self) { try apply(store, text) }
            #expect(error?.description.contains(Self.advice) == true, "\(error?.description ?? "")")
            #expect(try store.text("SELECT * FROM s") == ["a|b|c|1"])
            // What it says is so.
            _ = try apply(store, Self.made.replacing("w INTEGER", with: "w INTEGER, x INTEGER"))
            #expect(try store.text("SELECT * FROM s") == ["a|b|c|1|NULL"])
        }
    }

    @Test("built-in tables: data goes for who allows it, and what is wrong with other tables is said without advice")
    func allowed() throws {
        let other = "CREATE TABLE s (node TEXT NOT NULL, id TEXT NOT NULL, v TEXT, PRIMARY KEY (node, id))"
        try withStore("allowed") { store in
            _ = try apply(store, "CREATE TABLE t (id INTEGER PRIMARY KEY, x TEXT)")
            let error = #expect(throws: StoreError.self) { try apply(store, "CREATE TABLE t (id INTEGER PRIMARY KEY)") }
            #expect(error?.description.contains("Agents make") == false)
            #expect(try apply(store, other, allowDestructive: true).droppedColumns == ["s.w"])
            #expect(try store.text("SELECT * FROM s") == ["a|b|c"])
        }
    }
}
