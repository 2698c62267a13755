import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import Testing

@Suite struct TranslatorTests {
    private let database: SampleDatabase

    init() throws { database = try SampleDatabase() }

    private func plan(_ text: String) throws -> String {
        let rows = try database.rows(database.translate(text), prefix: "EXPLAIN QUERY PLAN ")
        return try rows.map { String(decoding: try $0[3].asBytes(), as: UTF8.self) }.joined(separator: "\n")
    }

    @Test(arguments: [
        "SELECT name FROM people WHERE id = $1", "SELECT * FROM people WHERE id IN (1, 2)", "SELECT * FROM people WHERE id = ANY($1)",
        "SELECT * FROM (SELECT id, born FROM people) p WHERE id = $1::int2", "SELECT * FROM days WHERE day = $1",
        "SELECT * FROM days WHERE day BETWEEN '2024-01-01' AND '2024-01-31'", "UPDATE pets SET weight = weight + 1 WHERE id = $1",
        "DELETE FROM people WHERE id = $1 + 1", "SELECT * FROM pets JOIN people ON people.id = owner WHERE pets.id = 1",
    ])
    func lookupsByKeyUseTheIndex(text: String) throws {
        let steps = try plan(text).split(separator: "\n").filter { !$0.contains("VIRTUAL TABLE") }
        #expect(steps.contains { $0.hasPrefix("SEARCH") } && !steps.contains { $0.hasPrefix("SCAN") }, "\(steps)")
    }

    @Test func orderByKeyNeedsNoSorting() throws {
        #expect(try !plan("SELECT * FROM people ORDER BY id DESC LIMIT 1").contains("TEMP B-TREE"))
        #expect(try plan("SELECT * FROM people ORDER BY age LIMIT 1").contains("TEMP B-TREE"))
    }

    @Test func aStoredValueThatDoesNotFitIsAnError() throws {
        try database.connection.execute("UPDATE people SET age = 1 << 40 WHERE id = 1")
        for text in ["SELECT age FROM people", "SELECT * FROM (SELECT age FROM people) p", "SELECT coalesce(age, 0) FROM people"] {
            #expect(try database.answer(text) == ["error 22000"])
        }
    }

    @Test func theExtremeOfAColumnIsChecked() throws {
        try database.connection.execute("UPDATE people SET age = 9223372036854775807 WHERE id = 1")
        for text in ["SELECT max(age) FROM people", "SELECT repeat('ab', max(age) OVER ()) FROM people"] {
            #expect(try database.answer(text) == ["error 22000"])
        }
        #expect(try plan("SELECT max(id) FROM people").hasPrefix("SEARCH"))
    }

    @Test(arguments: [
        ("SELECT (r).f1 FROM (SELECT ROW(current_date) r UNION ALL SELECT ROW(-9223372036854775807)) s", "error 42804"),
        ("SELECT (SELECT ROW('1')).f1::int = 1", "[t]"), ("SELECT x = y FROM (SELECT ROW(1) x, ROW(1.0) y) s", "error 42804"),
        ("SELECT count(*) FROM (SELECT DISTINCT ON (id) random() a, random() b FROM people) s WHERE a = b", "[0]"),
        ("SELECT count(DISTINCT r) FROM (SELECT r FROM people, (SELECT random() r) q ORDER BY id) s", "[1]"),
        ("SELECT count(DISTINCT r) FROM generate_series(1, 3) x, random() r", "[1]"),
        ("SELECT count(*) FROM (SELECT random() a UNION ALL SELECT random()) s WHERE a = a", "[2]"),
        ("SELECT netmask('10.0.0.1')", "error 0A000"), ("SELECT no_such_function()", "error 42883"),
    ])
    func recordsVolatileCallsAndMissingFunctions(text: String, expected: String) throws {
        let answer = try database.answer(text)
        #expect(answer.contains { $0.hasPrefix(expected) }, "\(answer)")
    }

    @Test func aUUIDThatIsCastToTextComparesAsText() throws {
        try database.connection.execute("CREATE TABLE keys (id UUID)")
        try database.connection.execute("INSERT INTO keys VALUES ('10000000-0000-0000-0000-000000000000')")
        let column = RelationColumn(name: "id", number: 1, stored: StoredType(declared: "UUID"))
        database.relations.append(Relation(oid: 30_000, schema: "public", name: "keys", source: .table, columns: [column]))
        #expect(try database.answer("SELECT id::text < '5' FROM keys")[1] == "[t]")
    }

    @Test func resultColumnsNameTheirTable() throws {
        let statement = try database.translate("SELECT n, id + 1 FROM (SELECT id, name AS n FROM people FOR UPDATE) p")
        #expect(statement.columns?.map { [Int($0.tableOID), $0.number] } == [[20_000, 2], [0, 0]])
        #expect(statement.locksRows && statement.tables == ["people"])
    }

    @Test func onlyAnUnconditionalConstantFailsAtPlanning() throws {
        #expect(try database.translate("SELECT 1 / 0 FROM people").planningError?.code == "22012")
        #expect(try database.translate("SELECT CASE WHEN false THEN 1 / 0 END").planningError == nil)
    }

    @Test func longListsStayWithinTheLimitsOfSQLite() throws {
        let ids = Array(repeating: "id", count: 300).joined(separator: ", ")
        #expect(try database.answer("SELECT cardinality(ARRAY[\(ids)]), coalesce(\(ids)) FROM people WHERE id = 2")[1] == "[300 | 2]")
        let tests = (3..<1_200).map { "id = \($0)" }.joined(separator: " OR ")
        #expect(try database.answer("SELECT id FROM people WHERE \(tests)")[1] == "[3]")
    }

    @Test func repeatedOperandsCannotGrowWithoutLimit() throws {
        let text = (0..<30).reduce("active") { inner, _ in "(\(inner) BETWEEN false AND true)" }
        #expect(try database.answer("SELECT \(text) FROM people")[0].hasPrefix("error 54001"))
    }

    @Test func catalogueRelationsAndViewsCanBeJoined() throws {
        let columns = [RelationColumn(name: "oid", number: 1, type: .oid), RelationColumn(name: "label", number: 2, type: .name)]
        database.relations += [
            Relation(oid: 1, schema: "pg_catalog", name: "labels", source: .rows { _ in [[.integer(3), .text("c")]] }, columns: columns),
            Relation(oid: 2, schema: "pg_catalog", name: "named", source: .view("SELECT label, oid::int8 AS id FROM labels"), columns: []),
        ]
        #expect(try database.answer("SELECT label, name FROM named JOIN people USING (id)")[1] == "[c | Cleo]")
        let rows: [[Value]] = (0..<3).map { [.integer(3), .text(["z", "a", "m"][$0])] }
        database.relations.append(Relation(oid: 3, schema: "pg_catalog", name: "ordered", source: .rows { _ in rows }, columns: columns))
        let joined = try database.translate("SELECT o.label FROM labels l LEFT JOIN ordered o ON o.oid = l.oid")
        #expect(try database.rows(joined) == rows.map { [$0[1]] })
        #expect(try database.answer("DELETE FROM named") == ["error 0A000 at 13"])
    }

    @Test func repeatedOutputsCannotGrowWithoutLimit() throws {
        let test = "SELECT name = '\(String(repeating: "x", count: 4_000))'"
        let output = (0..<12).reduce("(\(test))") { inner, _ in "(\(inner) BETWEEN false AND true)" }
        let text = "SELECT \(Array(repeating: output, count: 9).joined(separator: ", ")) FROM people"
        let error = #expect(throws: PostgresError.self) { try database.translate(text) }
        #expect(error?.code == "54001")
    }

    @Test(arguments: [
        "name || 'x' = 'bobx'", "age >= 30 AND name <> ''", "balance > 9.5", "born < '2000-01-01'", "name LIKE '_n%' OR name ILIKE 'B*B'",
        "lower(name) IN ('ann')",
        "name = ANY(ARRAY['bob'])", "length(name) % 2 = id - 1", "coalesce(active, born IS NULL)",
    ])
    func storedExpressionsMeanTheSameInPlainSQLite(text: String) throws {
        let stored = try database.translator.storedExpression(ParseTree.expression(text), of: database.relations[0], as: .bool)
        let plain = try #require(stored.sql)
        let expected = try database.rows(database.translate("SELECT sum(1 << id::int) FROM people WHERE \(text)"))
        #expect(!plain.contains("patina"))
        #expect([[.integer(try database.connection.integer("SELECT sum(1 << id) FROM people WHERE \(plain)"))]] == expected)
    }

    @Test(arguments: ["name ~ 'a'", "born < '2000-01-01'", "id / age > 1", "age + 1 > 0", "age / -1 > 0", "lower(name) = 'a'"])
    func storedExpressionsThatNeedThePortsFunctionsAreNotExact(text: String) throws {
        let stored = try database.translator.storedExpression(ParseTree.expression(text), of: database.relations[0], as: .bool)
        #expect(!stored.isExact)
    }

    @Test(arguments: ["date -> boolean: c1 < now()", "integer -> boolean: c1 IN (SELECT 1)", "text -> key: c1::date", "text: c1", ""])
    func storedExpressionsThatAreMutableOrMalformedAreRefused(text: String) {
        let error = #expect(throws: PostgresError.self) { _ = try CompiledExpression(ExpressionDefinition(decoding: text)) }
        #expect(error?.code == "0A000")
    }
}
