import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite("Statements of users")
struct StatementTests {
    private static let schema = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v, w)"

    private func message(_ body: () throws -> Void) -> String {
        do {
            try body()
            return "no error"
        } catch { return "\(error)" }
    }

    /// A store with a row, and a reader of it.
    private func pair(_ name: String) throws -> (Store, StoreReader) {
        let store = try StoreHarness("statement-\(name)").store(schema: Self.schema)
        try store.run("INSERT INTO t VALUES ('a', 1, 2)")
        return (store, try store.makeReader())
    }

    @Test("statements: a NUL character in the text is refused, in parameters it is a character")
    func nul() throws {
        let (store, reader) = try pair("nul")
        defer { store.close() }
        defer { reader.close() }
        let expected = "the statement has a NUL character after 13 bytes"
        #expect(message { try store.run("DELETE FROM t\0 WHERE id = 'b'") }.hasPrefix(expected))
        #expect(message { _ = try reader.prepare(Statement("SELECT * FROM\0 t")) }.hasPrefix(expected))
        _ = try store.transact([Statement("UPDATE t SET v = ?", .positional([.text([65, 0, 66])]))])
        let cursor = try reader.prepare(Statement("SELECT length(CAST(v AS BLOB)) FROM t WHERE v = ?", .positional([.text([65, 0, 66])])))
        #expect(try cursor.next() == [.integer(3)])
    }

    @Test(
        "statements: a parameter without a value is an error that names it",
        arguments: [
            (Statement("UPDATE t SET v = :v WHERE id = :k", .named([.init(name: ":k", value: .text([97]))])), "parameter :v has no value"),
            (Statement("DELETE FROM t WHERE id IN ($a, @b)", .named([.init(name: "$a", value: .null)])), "parameter @b has no value"),
            (
                Statement("DELETE FROM t WHERE id = ?3 OR id = ?1", .positional([.null])),
                "Wrong number of parameters passed to query. Got 1, needed 3: ?3 has no value"
            ),
            (Statement("DELETE FROM t WHERE id = ?2 OR id = :a", .named([.init(name: ":a", value: .null)])), "parameter ?2 has no value"),
            (
                Statement("DELETE FROM t WHERE id = :a OR id = ?", .named([.init(name: ":a", value: .null)])),
                "the parameter ? number 2 has no value: name it, or pass all parameters by position"
            ),
        ])
    func missing(statement: Statement, expected: String) throws {
        let (store, reader) = try pair("missing-\(statement.sql)")
        reader.close()
        defer { store.close() }
        #expect(message { _ = try store.transact([statement]) } == expected)
        #expect(try store.text("SELECT v FROM t") == ["1"])
    }

    @Test("statements: a query has NULL for a name without a value, and needs one for each place")
    func missingInQuery() throws {
        let (store, reader) = try pair("missing-query")
        defer { store.close() }
        defer { reader.close() }
        for number in [1, 2] as [Int64] {
            // The second time the statement is known, and must not remember anything.
            let names = number == 1 ? [":a", ":b"] : [":a"]
            let query = Statement("SELECT :a, :b", .named(names.map { .init(name: $0, value: .integer(number)) }))
            #expect(try reader.prepare(query).next() == [.integer(number), number == 1 ? .integer(1) : .null])
        }
        #expect(
            message { _ = try reader.prepare(Statement("SELECT ?3, ?1", .positional([.null]))) }
                == "Wrong number of parameters passed to query. Got 1, needed 3: ?3 has no value")
    }

    @Test("statements: numbers that are left out are no parameters")
    func gaps() throws {
        let (store, reader) = try pair("gaps")
        defer { store.close() }
        defer { reader.close() }
        let named = Statement("SELECT ?3, :a", .named([.init(name: "?3", value: .integer(3)), .init(name: ":a", value: .integer(4))]))
        #expect(try reader.prepare(named).next() == [.integer(3), .integer(4)])
        let positional = Statement("SELECT ?3, ?1", .positional([.integer(1), .integer(2), .integer(3)]))
        #expect(try reader.prepare(positional).next() == [.integer(3), .integer(1)])
    }

    @Test(
        "queries: table-valued functions",
        arguments: [
            ("SELECT sum(value) FROM json_each('[1,2]')", Value.integer(3)), ("SELECT count(*) FROM json_tree('{\"a\":[1]}')", .integer(3)),
            ("SELECT count(*) FROM pragma_table_info('t')", .integer(3)),
            ("SELECT count(*) FROM t, json_each(json_array(t.v, t.w)) AS e WHERE e.value = 2", .integer(1)),
            ("SELECT count(*) > 0 FROM pragma_function_list", .integer(1)),
        ])
    func tableFunctions(sql: String, value: Value) throws {
        let (store, reader) = try pair("functions-\(sql)")
        defer { store.close() }
        defer { reader.close() }
        #expect(try reader.prepare(Statement(sql)).next() == [value])
    }

    @Test("queries: table-valued functions in transactions")
    func tableFunctionsInTransactions() throws {
        let (store, reader) = try pair("functions-transact")
        defer { store.close() }
        defer { reader.close() }
        try store.run("INSERT INTO t (id, v) SELECT 'k' || value, value FROM json_each('[1,2]')")
        #expect(try store.text("SELECT count(*) FROM t") == ["3"])
    }

    @Test(
        "queries: whatever could write is refused",
        arguments: [
            "INSERT INTO t VALUES ('b', 1, 1)", "UPDATE t SET v = 2", "DELETE FROM t", "DELETE FROM t RETURNING id", "CREATE TABLE u (id)",
            "CREATE TEMP TABLE u (id)", "DROP TABLE t", "BEGIN", "COMMIT", "SAVEPOINT s", "ATTACH ':memory:' AS x", "VACUUM", "REINDEX",
            "ANALYZE", "PRAGMA user_version = 4", "PRAGMA query_only = OFF", "PRAGMA journal_mode = DELETE",
            "CREATE VIRTUAL TABLE temp.f USING fts5(a)", "EXPLAIN DELETE FROM t",
        ])
    func notReadOnly(sql: String) throws {
        let (store, reader) = try pair("writes-\(sql)")
        defer { store.close() }
        defer { reader.close() }
        #expect(message { _ = try reader.prepare(Statement(sql)).next() } == "statement is not readonly")
        #expect(message { _ = try reader.prepare(Statement("UPDATE sqlite_master SET sql = ''")).next() } != "no error")
    }

    @Test("queries: one that was compiled before a change of the schema answers with the new columns")
    func schemaChange() throws {
        let (store, reader) = try pair("schema")
        defer { store.close() }
        defer { reader.close() }
        let query = Statement("SELECT * FROM t")
        #expect(try reader.prepare(query).columns == ["id", "v", "w"])
        _ = try store.applySchema([
            SchemaFile(path: "schema.sql", text: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v, w, x INTEGER DEFAULT 5)")
        ])
        let cursor = try reader.prepare(query)
        #expect(cursor.columns == ["id", "v", "w", "x"])
        #expect(try cursor.next()?.last == .integer(5))
    }

    @Test("queries: a change of the schema between the names and the first row is an error")
    func schemaChangeWithin() throws {
        let (store, reader) = try pair("schema-within")
        defer { store.close() }
        defer { reader.close() }
        let cursor = try reader.prepare(Statement("SELECT * FROM t"))
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v, w, x)")])
        #expect(message { _ = try cursor.next() } == "the schema changed while the query was starting: try again")
        #expect(try reader.prepare(Statement("SELECT * FROM t")).next()?.count == 4)
    }

    @Test(
        "statements: values that would fill the memory are refused before they are made",
        arguments: ["hex(zeroblob(400000000))", "zeroblob(990000000)"])
    func hugeValues(expression: String) throws {
        let (store, reader) = try pair("huge-\(expression)")
        defer { store.close() }
        defer { reader.close() }
        #expect(message { _ = try reader.prepare(Statement("SELECT length(\(expression))")).next() } == "string or blob too big")
        #expect(message { try store.run("UPDATE t SET v = length(\(expression))") } == "string or blob too big")
    }

    @Test("statements: a row of several large values is stored")
    func largeRows() throws {
        let (store, reader) = try pair("large-row")
        defer { store.close() }
        defer { reader.close() }
        try store.run("INSERT INTO t VALUES ('b', zeroblob(15000000), zeroblob(15000000))")
        #expect(try reader.prepare(Statement("SELECT length(v) + length(w) FROM t WHERE id = 'b'")).next() == [.integer(30_000_000)])
    }

    @Test("statements: what is nested too deeply, or has too many parameters, is an error")
    func extremes() throws {
        let (store, reader) = try pair("extremes")
        defer { store.close() }
        defer { reader.close() }
        func nested(_ begin: String, _ end: String, _ depth: Int) -> String {
            "SELECT " + String(repeating: begin, count: depth) + "1" + String(repeating: end, count: depth)
        }
        let deep = [
            nested("-(", ")", 50_000), nested("(SELECT ", ")", 50_000), nested("(", ")", 1_000_000), nested("abs(", ")", 50_000),
            nested("NOT ", "", 50_000),
            "SELECT 1" + String(repeating: " + 1", count: 50_000), "SELECT 1" + String(repeating: " UNION ALL SELECT 1", count: 50_000),
            nested("CASE WHEN 1 THEN ", " END", 50_000), "SELECT * FROM " + String(repeating: "(SELECT * FROM ", count: 50_000) + "t",
        ]
        for sql in deep {
            let refusal = message { while try reader.prepare(Statement(sql)).next() != nil { break } }
            #expect(refusal != "no error" || sql.hasPrefix("SELECT (("))
            #expect(message { try store.run("UPDATE t SET v = (\(sql))") } != "no error" || sql.hasPrefix("SELECT (("))
        }
        #expect(message { _ = try reader.prepare(Statement("SELECT ?999999999")) }.contains("variable number must be between"))
        #expect(try store.text("SELECT v FROM t") == ["1"])
        let many = Statement(
            "SELECT " + Array(repeating: "?", count: 1_999).joined(separator: ","), .positional(Array(repeating: .null, count: 1_999)))
        #expect(try reader.prepare(many).next()?.count == 1_999)
    }

    @Test("transact: one that changes too many rows is stopped, and says how to split it")
    func largestTransaction() throws {
        var options = StoreOptions()
        options.simulated = true
        options.largestTransaction = 100
        let store = try Store(.memory(name: "statement-largest"), options: options)
        defer { store.close() }
        _ = try store.applySchema([
            SchemaFile(path: "schema.sql", text: "CREATE TABLE t (a INTEGER NOT NULL, b NOT NULL, PRIMARY KEY (a, b))")
        ])
        func insert(_ count: Int) -> String {
            "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(count)) INSERT INTO t SELECT i, random() FROM n"
        }
        try store.run(insert(60))
        let refusal = message { try store.run(insert(30), insert(1_000_000_000)) }
        #expect(
            refusal.hasPrefix("the transaction changes more than 100 rows (perf.largest_transaction): split it into smaller transactions"))
        #expect(refusal.contains(#"WHERE ("a", "b") IN (SELECT "a", "b" FROM "t" WHERE … LIMIT 10)"#))
        #expect(store.failure == nil)
        #expect(try store.text("SELECT count(*) FROM t") == ["60"])
        // Of transactions that share a commit, the others are done.
        var left = [insert(10), insert(101), insert(20)].makeIterator()
        let results = store.transactTogether { left.next().map { SharedTransaction([Statement($0)]) } }
        #expect(results.map { (try? $0.get()) != nil } == [true, false])
        #expect(try store.text("SELECT count(*) FROM t") == ["70"])
        try store.expectSound()
    }
}
