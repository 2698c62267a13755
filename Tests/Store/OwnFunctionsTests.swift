import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaSQLite
@testable import PatinaStore

@Suite("Functions in the place of SQLite's")
struct OwnFunctionsTests {
    /// The same statement on a connection with our functions, and on a plain one.
    private final class Pair {
        let plain: Connection
        let own: Connection

        init() throws {
            plain = try Connection.unguarded()
            own = try Connection.scratch()
            try QueryFunctions.install(on: own)
        }

        func answers(_ sql: String, _ values: [Value]) -> [String] { [plain, own].map { answer(sql, values, $0) } }

        func answer(_ sql: String, _ values: [Value], _ connection: Connection) -> String {
            do {
                let statement = try connection.statement(sql)
                defer { statement.clear() }
                for (place, value) in values.enumerated() { try statement.bind(Int32(place + 1), value) }
                guard try statement.step() else { return "no row" }
                return "\((0..<statement.columnCount).map { statement.value($0) })"
            } catch { return "error: \(error)" }
        }

        deinit {
            plain.close()
            own.close()
        }
    }

    /// Few different bytes, so that parts are found in texts: letters, characters of two and three bytes, halves of them, and zeros.
    private func value(_ random: inout Random, longest: Int) -> Value {
        let pieces: [[UInt8]] = [
            [97], [97], [98], [65], [32], [0xC3, 0xA9], [0xC3, 0xA8], [0xE2, 0x82, 0xAC], [0xC3], [0xA9], [0x80], [0xF0, 0x9F], [0], [49],
        ]
        var bytes: [UInt8] = []
        let isClean = random.below(3) > 0
        for _ in 0..<random.below(longest + 1) { bytes += pieces[random.below(isClean ? 8 : pieces.count)] }
        switch random.below(12) {
        case 0: return .null
        case 1: return .integer(Int64(random.below(1_200)) - 100)
        case 2: return .real(Double(random.below(100)) / 4)
        case 3, 4: return .blob(bytes)
        default: return .text(bytes)
        }
    }

    @Test(
        "own functions: answer as SQLite's do, for random values of all types, also where text is not UTF-8",
        arguments: [
            ("SELECT instr(?1, ?2)", 2), ("SELECT replace(?1, ?2, ?3), typeof(replace(?1, ?2, ?3))", 3), ("SELECT trim(?1, ?2)", 2),
            ("SELECT ltrim(?1, ?2), typeof(ltrim(?1, ?2))", 2), ("SELECT rtrim(?1, ?2)", 2), ("SELECT trim(?1), instr('abc', ?1)", 1),
        ])
    func random(sql: String, parameters: Int) throws {
        let pair = try Pair()
        var random = Random(seed: 7)
        for round in 0..<6_000 {
            // One of a few characters is found more often.
            let values = (0..<parameters).map { value(&random, longest: $0 == 0 ? 12 : 2 + round % 4) }
            let answers = pair.answers(sql, values)
            #expect(answers[0] == answers[1], "\(sql) of \(values)")
            if answers[0] != answers[1] { return }
        }
    }

    @Test("own functions: long parts are found, and what is too large is refused as SQLite does")
    func long() throws {
        let pair = try Pair()
        for sql in [
            "SELECT instr(hex(zeroblob(3000)) || 'ab', hex(zeroblob(400)) || 'a')",
            "SELECT replace(hex(zeroblob(3000)), '0', 'abc') IS NULL",
            "SELECT length(replace(hex(zeroblob(3000)), hex(zeroblob(300)), ''))",
            "SELECT length(trim(hex(zeroblob(3000)) || 'é', 'é0'))",
            "SELECT length(replace(hex(zeroblob(30000)), '0', hex(zeroblob(20000))))",
        ] {
            for connection in [pair.plain, pair.own] { sqlite3_limit(connection.handle, SQLITE_LIMIT_LENGTH, 1_000_000) }
            let answers = pair.answers(sql, [])
            #expect(answers[0] == answers[1], "\(sql)")
        }
    }

    @Test(
        "own functions: a patch of JSON is SQLite's",
        arguments: [
            ("{\"a\":1,\"b\":{\"c\":2}}", "{\"b\":{\"c\":null,\"d\":[1]},\"e\":1.50}"), ("[1]", "{\"a\":1}"), ("{", "{}"),
            ("{}", "nonsense"),
        ])
    func patch(target: String, patch: String) throws {
        let pair = try Pair()
        let sql = "SELECT json_patch(?1, ?2), json_array(json_patch(?1, ?2)), json_patch(NULL, ?2)"
        let answers = pair.answers(sql, [.text(Array(target.utf8)), .text(Array(patch.utf8))])
        #expect(answers[0] == answers[1])
    }

    @Test("own functions: a patch that would take minutes is refused")
    func longPatch() throws {
        let pair = try Pair()
        let object = "(SELECT json_group_object(value, 1) FROM generate_series(1, 40000))"
        let answer = pair.answers("SELECT json_patch(\(object), \(object))", [])[1]
        #expect(answer.contains("takes too long"), "\(answer.prefix(200))")
    }

    @Test("own functions: indexes and generated columns may use them")
    func inSchemas() throws {
        let schema = """
            CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT, place AS (instr(v, '@')), short TEXT AS (trim(v, '.')) STORED);
            CREATE INDEX i ON t (replace(v, 'a', 'b'))
            """
        let store = try StoreHarness("own-schema").store(schema: schema)
        defer { store.close() }
        try store.run("INSERT INTO t (id, v) VALUES (1, '.a@b.')")
        #expect(try store.text("SELECT place, short FROM t WHERE replace(v, 'a', 'b') = '.b@b.'") == ["3|a@b"])
        #expect(try store.text("EXPLAIN QUERY PLAN SELECT id FROM t WHERE replace(v, 'a', 'b') = ''")[0].contains("INDEX i"))
        #expect(try store.verify() == [])
    }

    @Test("own functions: LIKE and GLOB use indexes")
    func indexes() throws {
        let store = try StoreHarness("own-like").store(
            schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT); CREATE INDEX i ON t (v); CREATE INDEX n ON t (v COLLATE NOCASE)")
        defer { store.close() }
        let reader = try store.makeReader()
        defer { reader.close() }
        for (condition, index) in [("v GLOB 'a*'", "INDEX i"), ("v COLLATE NOCASE LIKE 'a%'", "INDEX n")] {
            let row = try reader.prepare(Statement("EXPLAIN QUERY PLAN SELECT id FROM t WHERE \(condition)")).next()
            guard case .text(let plan)? = row?.last else { throw StoreError.closed }
            #expect(String(decoding: plan, as: UTF8.self).contains(index), "\(condition)")
        }
    }

    @Test("own functions: a long INSERT bounds no pattern, a long text does, and neither one of the schema")
    func patterns() throws {
        let hexadecimal = String(repeating: "[0-9a-fA-F]", count: 1_000)
        let store = try StoreHarness("own-patterns").store(
            schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT, isKey AS (v GLOB '\(hexadecimal)') STORED)")
        defer { store.close() }
        let rows = (1...1_000).map { "(\($0), '\(String(repeating: "a", count: 400))')" }.joined(separator: ", ")
        try store.run("INSERT INTO t (id, v) VALUES \(rows)")
        let long = String(repeating: "a", count: 400_000)
        #expect(throws: StoreError.self) { try store.run("SELECT '\(long)' LIKE '%\(hexadecimal)'") }
        try store.run("INSERT INTO t (id, v) VALUES (0, '')")
        #expect(try store.text("SELECT count(*) FROM t") == ["1001"])
    }

    @Test("corro_json_contains: a key that comes many times is looked at once")
    func repeatedKeys() throws {
        let pair = try Pair()
        let selector = "{\"a\":{\"b\":2},\"a\":{\"b\":1}}"
        let sql = "SELECT corro_json_contains(?1, '{\"a\":{\"b\":1}}'), corro_json_contains(?1, '{\"a\":{\"b\":2}}')"
        #expect(pair.answers(sql, [.text(Array(selector.utf8))])[1] == "\([Value.integer(1), .integer(0)])")
    }

    @Test("own functions: printf answers as SQLite's does, for random formats and values")
    func formats() throws {
        let pair = try Pair()
        var random = Random(seed: 11)
        let pieces = "% % % d s c c 3 0 12 . . * - + , ! # l x q Q w f é".split(separator: " ").map(String.init) + [" "]
        for round in 0..<6_000 {
            let format = (0..<random.below(9)).map { _ in pieces[random.below(pieces.count)] }.joined()
            let values = [.text(Array(format.utf8))] + (0..<round % 4).map { _ in value(&random, longest: 5) }
            let sql = "SELECT \(round % 2 == 0 ? "printf" : "format")(\(values.indices.map { "?\($0 + 1)" }.joined(separator: ", ")))"
            let answers = pair.answers(sql, values)
            #expect(answers[0] == answers[1], "\(format) of \(values)")
            if answers[0] != answers[1] { return }
        }
        for sql in ["SELECT printf()", "SELECT printf(NULL), printf(12)", "SELECT typeof(printf('')), length(printf('%.30000c', 'x'))"] {
            let answers = pair.answers(sql, [])
            #expect(answers[0] == answers[1], "\(sql)")
        }
    }

    @Test(
        "own functions: letters that are repeated without end are refused, wherever the format comes from",
        .enabled(if: BoundedFunction.boundsLetters, "SQLite 3.41 and later need no such limit"),
        arguments: [
            "printf('%.2000000000c', 'x')", "format('%.*c', ?1, 'x')", "printf('%d %-*.*lc', 1, 2, ?1, 'x')",
            "printf('%%%s%.' || ?1 || 'c', 'a', 'x')", "printf(replace(hex(zeroblob(1000000)), '00', '%!.99f'), 1.1)",
            "printf(f, 'x', 'x', 'x') FROM (SELECT '%.30000000c%.30000000c' f)", "printf('%.*c', -?1, 'x')",
        ])
    func letters(call: String) throws {
        let pair = try Pair()
        let answer = pair.answer("SELECT \(call)", call.contains("?1") ? [.integer(2_000_000_000)] : [], pair.own)
        #expect(answer.contains("takes too long"), "\(answer)")
    }

    @Test("own functions: none begins once its statement is to end")
    func ended() throws {
        let pair = try Pair()
        let isOver = { true }
        let answer = pair.own.interrupter.watching(until: isOver) { pair.answer("SELECT json_patch('{}', '{}')", [], pair.own) }
        #expect(answer == "error: \(StoreError.interrupted)")
    }
}
